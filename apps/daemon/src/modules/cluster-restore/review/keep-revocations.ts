/** Decides which writes keep revoked credentials from returning with restored data. The functions are pure. */
import { hash } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import type { StoredKind } from '@quorate/core/browse/kinds';
import type { KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { keyToPath, pathToKey } from '../../../platform/store/walk-records';
import { adminsCodec, getIndexKeys, type UserRecord } from '../../access/definitions/user';
import { REVOCATION_TTL_MS } from '../../certificates/revocations-store';
import { getAction, type RecordChange } from './change-list';
import {
  apiTokenRule,
  type CredentialRule,
  type Grant,
  groupRule,
  joinTokenRule,
  signInRule,
  sshKeysRule,
  userRule,
} from './credential-rules';
import { type DataSet, type DataSets, isUnchanged, pairRecords, type RecordVersions } from './data-sets';

/** A write to the restored data. Null in `value` deletes the key. Without `ttlSeconds`, the key keeps its lease. */
export type RecordWrite = { readonly key: string; readonly value: Uint8Array | null; readonly ttlSeconds?: number };
/** The revisions after `from` and before `to`. The replaced data has never seen the writes with these revisions. */
export type RevisionGap = { readonly from: bigint; readonly to: bigint };
export type MergeInput = DataSets & {
  readonly gaps: readonly RevisionGap[];
  /** Returns false for a key that must stay as it is, because an earlier merge has already handled it. */
  readonly isSelected: (key: string) => boolean;
};
export type MergeResult = { readonly writes: readonly RecordWrite[]; readonly changes: readonly RecordChange[] };

const REVOKED_TOKEN_SECONDS = 7 * 86_400;
const USED_NONCE_SECONDS = 20 * 60;
// @stored etcd/restore-review/withheld
export const withheldCodec = createCodec(z.object({ v: z.literal(1), grants: z.array(z.string()) }));

const RULES = [userRule, signInRule, sshKeysRule, groupRule, joinTokenRule, apiTokenRule];
/** The kinds of the replaced data that show what was revoked. */
export const CREDENTIAL_KINDS: readonly StoredKind[] = [
  ...RULES.map((rule) => rule.storedKind),
  'revoked-certificates',
];

/** Returns a hash that changes with every revocation, but not with the mere use of a credential. */
export const hashGrants = (data: DataSet): string => {
  const list = <T>(rule: CredentialRule<T>) =>
    pairRecords({ current: data, target: data }, rule.storedKind).map(({ key, current }) => {
      const record = current && tryDecode(rule.codec, current);
      return [key, record && rule.listGrants(record).map(([id]) => id)];
    });
  const grants = RULES.map((rule) => list(rule as CredentialRule<unknown>));
  return hash('sha256', JSON.stringify([[...data.keys()].sort(), grants]));
};

export const isInGap = (gaps: readonly RevisionGap[], revision: bigint): boolean =>
  gaps.some(({ from, to }) => revision > from && revision < to);

/** Returns true if the restored record is newer than everything that the replaced data knows about it. */
export const isUnseen = (gaps: readonly RevisionGap[], { current, target }: RecordVersions): boolean => {
  if (target === undefined) return false;
  if (current === undefined) return isInGap(gaps, target.createRevision);
  return isInGap(gaps, target.modRevision) && current.modRevision < target.modRevision;
};

/**
 * Plans the writes that remove every revoked grant from the restored data. The writes can be interrupted after any one
 * of them and planned again.
 */
export const keepRevocations = (input: MergeInput): MergeResult & { readonly hasAdministrator: boolean } => {
  const users = mergeKind(input, userRule);
  const userById = new Map(users.map((user) => [user.versions.id, user]));
  const isDeletedUser = (id: string): boolean => userById.get(id)?.isDeleted === true;
  const merged = [
    ...mergeKind(input, signInRule, isDeletedUser),
    ...mergeKind(input, sshKeysRule, isDeletedUser),
    ...mergeKind(input, groupRule),
    ...mergeKind(input, joinTokenRule),
    ...mergeKind(input, apiTokenRule).map(withTokenRetention),
    ...users,
  ];
  const admins = planAdmins(input, users);
  const certificates = copyMissing(input, 'revoked-certificates', REVOCATION_TTL_MS / 1_000);
  const getOwnerName = (id: string): string => userById.get(id)?.name ?? id;
  return {
    // Index keys come before their user, from which they are derived. A marker comes after its record.
    writes: [
      ...users.flatMap(planIndexDeletions),
      ...merged.flatMap(({ write }) => write ?? []),
      ...admins.writes,
      ...merged.flatMap(({ marker }) => marker ?? []),
      ...deleteEnded(input, 'access/sessions'),
      ...deleteEnded(input, 'access/setup'),
      ...certificates,
      ...copyMissing(input, 'access/used-nonces', USED_NONCE_SECONDS),
    ],
    changes: [
      ...merged.flatMap(({ changes, name, versions }) =>
        changes.map((change) => ({ ...change, name: name ?? getOwnerName(versions.id) })),
      ),
      ...certificates.map(describeCertificate),
    ],
    hasAdministrator: admins.hasAdministrator,
  };
};

type MergedRecord<T> = {
  readonly versions: RecordVersions;
  /** Null for a record that is named after its user. */
  readonly name: string | null;
  readonly target: T | null;
  readonly result: T | null;
  readonly isDeleted: boolean;
  readonly write: RecordWrite | null;
  readonly marker: RecordWrite | null;
  readonly changes: readonly Omit<RecordChange, 'name'>[];
};

const mergeKind = <T>(
  input: MergeInput,
  rule: CredentialRule<T>,
  mustDelete: (id: string) => boolean = () => false,
): MergedRecord<T>[] => {
  const recorded = pairRecords(input, rule.storedKind);
  const prefix = pathToKey(`${rule.storedKind}/`);
  // A credential that an earlier restore withheld may be in neither data set. Its marker must still be carried over.
  const onlyWithheld = pairRecords(input, 'restore-review/withheld')
    .map(({ id }) => pathToKey(id))
    .filter((key) => key.startsWith(prefix) && !input.current.has(key) && !input.target.has(key))
    .map((key) => ({ key, id: key.slice(prefix.length), current: undefined, target: undefined }));
  return [...recorded, ...onlyWithheld].map((versions) =>
    mergeRecord(input, rule, { versions, mustDelete: mustDelete(versions.id) }),
  );
};

const mergeRecord = <T>(
  input: MergeInput,
  rule: CredentialRule<T>,
  { versions, mustDelete }: { readonly versions: RecordVersions; readonly mustDelete: boolean },
): MergedRecord<T> => {
  const { key } = versions;
  const decode = (kv: KeyValue | undefined): T | null => (kv === undefined ? null : tryDecode(rule.codec, kv));
  const listGrants = (record: T | null) => new Map(record === null ? [] : rule.listGrants(record));
  const target = decode(versions.target);
  const current = isUnchanged(versions) ? target : decode(versions.current);
  const markerKey = keys.withheldGrants(keyToPath(key));
  const allowed = new Set([
    ...listGrants(current).keys(),
    ...listWithheld(rule, { current, target, kv: versions.current, marker: input.current.get(markerKey) }),
  ]);
  const isSelected = input.isSelected(key);
  const isFinal = current !== null && target !== null && rule.hasFinalRevocation?.(current, target) === true;
  // An unreadable record says nothing about revocations, and a restore is the way to repair it.
  const isUnknown =
    (versions.current !== undefined && current === null) || (!isFinal && isUnseen(input.gaps, versions));
  const restricted =
    target === null || isUnknown || !isSelected
      ? target
      : rule.restrict(target, { allows: (grant) => allowed.has(grant), current });
  const result = mustDelete ? null : restricted;
  const grants = { current: listGrants(current), target: listGrants(target), result: listGrants(result) };
  const withheld = [...allowed].filter((grant) => !grants.result.has(grant));
  const named = current ?? target;
  const isSame = result === target || canonicalJson(result) === canonicalJson(target);
  const markerValue = withheld.length === 0 ? null : withheldCodec.encode({ v: 1, grants: withheld });
  return {
    versions,
    name: named === null ? null : (rule.getName?.(named) ?? null),
    target,
    result,
    isDeleted: target !== null && result === null,
    write: isSame ? null : { key, value: result === null ? null : rule.codec.encode(result) },
    marker:
      isSelected && (markerValue !== null || input.target.has(markerKey))
        ? { key: markerKey, value: markerValue }
        : null,
    changes: isSelected
      ? describeGrants(grants, { existed: current !== null, exists: result !== null }).map((change) => ({
          ...change,
          key,
          kind: rule.storedKind,
        }))
      : [],
  };
};

type WithheldInput<T> = {
  readonly current: T | null;
  readonly target: T | null;
  /** The record in the replaced data, and its marker of withheld grants. */
  readonly kv: KeyValue | undefined;
  readonly marker: KeyValue | undefined;
};

/** Returns the grants that the replaced data lacks only because of an earlier restore, and not of a revocation. */
const listWithheld = <T>(rule: CredentialRule<T>, { current, target, kv, marker }: WithheldInput<T>): string[] => {
  if (marker === undefined) return [];
  const isUntouched = kv === undefined || kv.modRevision <= marker.modRevision;
  const isValid = isUntouched || (current !== null && target !== null && rule.keepsWithheld?.(current, target));
  return isValid ? (tryDecode(withheldCodec, marker)?.grants ?? []) : [];
};

type GrantSets = Readonly<Record<'current' | 'target' | 'result', ReadonlyMap<Grant[0], Grant[1]>>>;

const describeGrants = (
  { current, target, result }: GrantSets,
  { existed, exists }: { readonly existed: boolean; readonly exists: boolean },
): Pick<RecordChange, 'action' | 'details'>[] => {
  const subtract = (grants: GrantSets['current'], others: GrantSets['current']): string[] => [
    ...new Set([...grants].flatMap(([id, label]) => (label === null || others.has(id) ? [] : [label]))),
  ];
  const gained = subtract(result, current).map((label) => `Valid again: ${label}.`);
  const lost = subtract(current, result).map((label) => `No longer valid: ${label}.`);
  const remaining = new Set(result.values());
  const revoked = subtract(target, result).map((label) =>
    remaining.has(label) ? `Stays replaced: ${label}. The newer one applies.` : `Stays revoked: ${label}.`,
  );
  const changes = [
    { action: getAction(existed, exists), details: [...gained, ...lost] },
    { action: 'revoked' as const, details: revoked },
  ];
  return changes.filter(({ details }) => details.length > 0);
};

/** A revoked token stays listed for a week, as it does after the revocation itself. */
const withTokenRetention = <T extends { readonly revokedAtMs: number | null }>(token: MergedRecord<T>) =>
  token.write !== null && token.result !== null && token.result.revokedAtMs !== null
    ? { ...token, write: { ...token.write, ttlSeconds: REVOKED_TOKEN_SECONDS } }
    : token;

const planIndexDeletions = ({ target, result }: MergedRecord<UserRecord>): RecordWrite[] => {
  if (target === null || target === result) return [];
  const remaining = result === null ? [] : getIndexKeys(result);
  return getIndexKeys(target).flatMap((key) => (remaining.includes(key) ? [] : [{ key, value: null }]));
};

/** Without an administrator, the list is deleted. The cluster then accepts `quorated init` and a new setup secret. */
const planAdmins = ({ target }: MergeInput, users: readonly MergedRecord<UserRecord>[]) => {
  const kv = target.get(keys.admins);
  const listed = (kv && tryDecode(adminsCodec, kv)?.ids) ?? [];
  const demoted = new Set(
    users
      .filter(({ target: user, result }) => user !== null && (result?.role !== 'admin' || result.isDisabled))
      .map(({ versions }) => versions.id),
  );
  // An interrupted attempt may already have deleted a user.
  const ids = listed.filter((id) => !demoted.has(id) && target.has(keys.user(id)));
  const value = ids.length === 0 ? null : adminsCodec.encode({ v: 1, ids });
  return {
    writes: ids.length === listed.length ? [] : [{ key: keys.admins, value }],
    hasAdministrator: ids.length > 0,
  };
};

/** Deletes the records that the replaced data no longer has. */
const deleteEnded = (input: MergeInput, kind: StoredKind): RecordWrite[] =>
  pairRecords(input, kind)
    .filter((versions) => input.isSelected(versions.key) && !isUnseen(input.gaps, versions))
    .flatMap(({ key, current }) => (current === undefined ? [{ key, value: null }] : []));

/** Copies the records that only the replaced data has. Each of them is a revocation. */
const copyMissing = (input: MergeInput, kind: StoredKind, ttlSeconds: number): RecordWrite[] =>
  pairRecords(input, kind).flatMap(({ key, current, target }) =>
    current !== undefined && target === undefined && input.isSelected(key)
      ? [{ key, value: current.value, ttlSeconds }]
      : [],
  );

const describeCertificate = ({ key }: RecordWrite): RecordChange => ({
  key,
  kind: 'revoked-certificates',
  name: key.slice(key.lastIndexOf('/') + 1),
  action: 'revoked',
  details: ['The certificate belongs to a host that was removed.'],
});
