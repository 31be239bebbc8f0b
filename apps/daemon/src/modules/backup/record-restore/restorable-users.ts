/**
 * Users from a snapshot. One that is gone comes back as a whole, with what proves who it is; of one that is there, name and role. Whether and how somebody
 * may sign in is never set back: what was changed since was changed for a reason.
 */
import { compareFields } from '@quorate/core/browse/compare-fields';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import {
  type CredentialsRow,
  credentialsCodec,
  idCodec,
  pointersOf,
  type UserRow,
  userCodec,
} from '../../access/users/store';
import type { JudgeContext, Judged, KeyWrite, RecordPair } from './judged-record';

export const judgeUser = async ({ snapshot, live }: RecordPair, context: JudgeContext): Promise<Judged> => {
  const { value: wanted } = userCodec.decode(snapshot);
  if (keys.user(wanted.id) !== snapshot.key)
    return { action: 'refused', reason: 'contains a user ID that does not match its key' };
  return live === null ? comeBack(wanted, context) : change(wanted, live);
};

/** Whether it is disabled stays: whoever left since must not be let in again with the rest, and disabling ends sessions, which a record cannot. */
const saidOf = ({ displayName, role }: UserRow) => ({ displayName, role });

const change = (wanted: UserRow, live: KeyValue): Judged => {
  const { value: old } = userCodec.decode(live);
  if (old.userName !== wanted.userName || old.oidcSubject !== wanted.oidcSubject)
    return { action: 'refused', reason: `now has a different username or SSO identity (${old.userName})` };
  const fields = compareFields(saidOf(old), saidOf(wanted)).map(({ field }) => field);
  if (fields.length === 0) return { action: 'equal' };
  const row: UserRow = { ...old, ...saidOf(wanted) };
  return {
    action: 'change',
    fields,
    writes: [{ key: live.key, expected: live.modRevision, value: userCodec.encode(row), before: live.value }],
    admin: isAdmin(old) === isAdmin(row) ? null : { id: row.id, isAdmin: isAdmin(row) },
  };
};

const comeBack = async (wanted: UserRow, { inSnapshot, inLive }: JudgeContext): Promise<Judged> => {
  const credentials = await inSnapshot(keys.credentials(wanted.id));
  if (credentials === null) return { action: 'refused', reason: 'has no credentials in the backup' };
  const pointers = pointersOf(wanted);
  for (const key of [keys.credentials(wanted.id), ...pointers])
    if ((await inLive(key)) !== null)
      return {
        action: 'refused',
        reason: `has a username (${wanted.userName}) or SSO identity that now belongs to another user`,
      };
  const made = (key: string, value: Uint8Array): KeyWrite => ({ key, expected: 0n, value, before: null });
  return {
    action: 'create',
    fields: [],
    writes: [
      made(keys.user(wanted.id), userCodec.encode(wanted)),
      made(keys.credentials(wanted.id), credentialsCodec.encode(fresh(credentialsCodec.decode(credentials).value))),
      ...pointers.map((key) => made(key, idCodec.encode({ v: 1, id: wanted.id }))),
    ],
    admin: isAdmin(wanted) ? { id: wanted.id, isAdmin: true } : null,
  };
};

/** The old password lets its owner in once, to choose another; no session of then, no recovery code that may have been used since, no passkey that may have been lost. */
const fresh = (row: CredentialsRow): CredentialsRow => ({
  ...row,
  mustChangePassword: row.password !== null,
  epoch: row.epoch + 1,
  secondFactor: row.secondFactor && { ...row.secondFactor, recovery: [] },
  pending: null,
  resetTag: null,
  passkeys: undefined,
});

const isAdmin = ({ role, isDisabled }: UserRow): boolean => role === 'admin' && !isDisabled;
