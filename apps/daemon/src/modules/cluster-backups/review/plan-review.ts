/**
 * Compares the data that a restore or an undo replaces with the data that it switches to. The plan that a user sees and
 * the review that is stored afterward both come from `planReview`, which is pure.
 */
import type { StoredKind } from '@quorate/core/browse/kinds';
import type { ChangeSummary } from '@quorate/core/cluster-backups/restore/review';
import { maxRevision } from '@quorate/core/cluster-backups/restore/revision-bump';
import type { KeyValue } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys, keysForResource } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { adminsCodec } from '../../access/definitions/user';
import { countChanges, type ListedChange, type RecordChange, sortChanges } from './change-list';
import { type DataSet, type DataSets, isUnchanged, pairRecords, parseRecord } from './data-sets';
import { type HeldFilters, toHeldRecords } from './held-filters';
import { isInGap, keepRevocations, type RecordWrite, type RevisionGap } from './keep-revocations';
import { describeUnverifiedSettings, keepSettings } from './keep-settings';
import { describeResources } from './resource-changes';
import { reviewCodec } from './store';
import { describeVms, hasOtherFilterInputs, keepNodesRemoved } from './vm-changes';

export type ReviewInput = {
  /** The data that is replaced, or null if it is lost. */
  readonly current: DataSet | null;
  readonly target: DataSet;
  /** The revision of the backup, or null if it is unknown. */
  readonly targetRevision?: bigint | null;
  /** True if `current` comes from one replica that may have missed the latest writes. */
  readonly isPartial?: boolean;
  /** If `current` is lost or partial, the revisions that are unknown from now on. Later restores read them. */
  readonly lostRevisions?: RevisionGap | null;
  /** The revisions of writes to `target` that are newer than `current`. Their records stay as they are. */
  readonly newerRevisions?: readonly RevisionGap[];
  /** Limits the comparison to these keys. */
  readonly only?: ReadonlySet<string> | null;
};
export type ReviewPlan = {
  readonly summary: ChangeSummary;
  readonly changes: readonly ListedChange[];
  readonly writes: readonly RecordWrite[];
  /** The filters that stay in force if the review is pending. */
  readonly held: HeldFilters['records'];
};

const RevisionSchema = z.string().regex(/^\d+$/);
// @stored etcd/restore-review/gap
export const gapCodec = createCodec(z.object({ v: z.literal(1), from: RevisionSchema, to: RevisionSchema }));
const IdSchema = z.object({ id: z.string() });
const FILTER_KINDS = ['compute/security-groups', 'compute/networks', 'compute/load-balancers'] as const;
const NEWER_STATES = ['known', 'partial', 'lost'] as const;

/** Returns the changes of a switch between two data sets, and the writes that keep revocations in force. */
export const planReview = (input: ReviewInput): ReviewPlan => {
  const { current, target, only = null, lostRevisions = null } = input;
  if (current === null) return planWithoutNewerState(target, lostRevisions);
  const isSelected = (key: string): boolean => only?.has(key) ?? true;
  const { gap, remainingGap } = readGap(current, input);
  const gaps = [...(gap === null ? [] : [gap]), ...(input.newerRevisions ?? [])];
  const credentials = keepRevocations({ current, target, gaps, isSelected });
  const nodes = keepNodesRemoved({ current, target, gaps, isSelected });
  const settings = keepSettings({ current, target, gaps, isSelected });
  const pending = readPendingReview(current);
  const earlier: HeldFilters['records'] = pending === null ? new Map() : toHeldRecords(pending.id, current.values());
  const inForce = pending === null ? current : overlay(current, earlier);
  const held = [...listFiltersInForce({ current: inForce, target }), ...listOwners({ current, target }, earlier)];
  const resources = describeWithFiltersInForce({ current, target }, inForce).filter(({ key }) => isSelected(key));
  const changes = sortChanges([...credentials.changes, ...nodes.changes, ...settings.changes, ...resources]);
  const states = [pending?.newerState, input.isPartial && 'partial', remainingGap?.from !== gap?.from && 'lost'];
  return {
    summary: {
      newerState: NEWER_STATES.findLast((state) => states.includes(state)) ?? 'known',
      counts: countChanges(changes.map(({ change }) => change)),
      hasAdministrator: credentials.hasAdministrator,
    },
    changes,
    writes: [
      ...credentials.writes,
      ...nodes.writes,
      ...settings.writes,
      ...(only ? [] : planGapWrite(target, remainingGap ?? lostRevisions)),
    ],
    held: new Map(held.filter(([key]) => isSelected(key))),
  };
};

/** Returns the versions in force of the records that nodes filter by, where the restored data differs. */
const listFiltersInForce = (data: DataSets): HeldFilters['records'] => {
  const listDifferent = (kind: StoredKind) => pairRecords(data, kind).filter((versions) => !isUnchanged(versions));
  const different = [
    ...FILTER_KINDS.flatMap(listDifferent),
    ...listDifferent('compute/vms').filter(hasOtherFilterInputs),
  ];
  return new Map(different.map(({ key, current }) => [key, current ?? null]));
};

/**
 * Returns the projects that own the filters in force, where the restored data has another project with the same name,
 * or none. During a pending review, a held project owns the held filters, and the current project owns the others.
 */
const listOwners = (data: DataSets, earlier: HeldFilters['records']): HeldFilters['records'] => {
  const { prefix } = keysForResource('projects');
  const getId = (kv: KeyValue | null | undefined) => parseRecord(IdSchema, kv ?? undefined)?.id;
  const owners = new Map<string, KeyValue | null>();
  for (const key of new Set([...data.current.keys(), ...data.target.keys(), ...earlier.keys()])) {
    if (!key.startsWith(prefix)) continue;
    const held = earlier.get(key);
    const current = data.current.get(key);
    const candidates = held === undefined ? [current ?? null] : [held, ...(current ? [current] : [])];
    const owner = candidates.find((kv) => getId(kv) !== getId(data.target.get(key)));
    if (owner !== undefined) owners.set(key, owner);
  }
  return owners;
};

const planWithoutNewerState = (target: DataSet, lostRevisions: RevisionGap | null): ReviewPlan => {
  const admins = target.get(keys.admins);
  const hasAdministrator = admins !== undefined && tryDecode(adminsCodec, admins) !== null;
  const changes = sortChanges(describeUnverifiedSettings(target));
  return {
    summary: { newerState: 'lost', counts: countChanges(changes.map(({ change }) => change)), hasAdministrator },
    changes,
    writes: planGapWrite(target, lostRevisions),
    held: new Map(),
  };
};

/**
 * Returns the revisions that the replaced data has never seen, because it was itself restored after a loss. A backup
 * from that period fills the beginning of the gap, and `remainingGap` is the rest.
 */
const readGap = (current: DataSet, { target, targetRevision }: ReviewInput) => {
  const kv = current.get(keys.reviewGap);
  const stored = kv && tryDecode(gapCodec, kv);
  if (!stored) return { gap: null, remainingGap: null };
  const gap = { from: BigInt(stored.from), to: BigInt(stored.to) };
  const revisions = [targetRevision ?? 0n, ...[...target.values()].map(({ modRevision }) => modRevision)];
  const from = maxRevision([gap.from, ...revisions.filter((revision) => isInGap([gap], revision))]);
  return { gap, remainingGap: { ...gap, from } };
};

const planGapWrite = (target: DataSet, gap: RevisionGap | null): RecordWrite[] => {
  if (gap === null) return target.has(keys.reviewGap) ? [{ key: keys.reviewGap, value: null }] : [];
  return [{ key: keys.reviewGap, value: gapCodec.encode({ v: 1, from: String(gap.from), to: String(gap.to) }) }];
};

const readPendingReview = (data: DataSet) => {
  const kv = data.get(keys.reviewState);
  const review = kv && tryDecode(reviewCodec, kv);
  return review?.state === 'pending' || review?.isProvisional ? review : null;
};

const overlay = (data: DataSet, records: HeldFilters['records']): DataSet => {
  const result = new Map<string, KeyValue>(data);
  for (const [key, kv] of records) {
    // A held project only identifies the owner of the filters. Its limits are not in force.
    if (key.startsWith(keysForResource('projects').prefix)) continue;
    if (kv === null) result.delete(key);
    else result.set(key, kv);
  }
  return result;
};

/**
 * While a review is pending, the filters in force are older than the records. Only a difference from those filters can
 * open access. A record that returns to what is in force is listed too, but requires no acceptance.
 */
const describeWithFiltersInForce = ({ current, target }: DataSets, inForce: DataSet): RecordChange[] => {
  const describe = (data: DataSets) => [...describeResources(data), ...describeVms(data)];
  const effective = describe({ current: inForce, target });
  if (inForce === current) return effective;
  const listed = new Set(effective.map(({ key }) => key));
  const others = describe({ current, target }).filter(({ key }) => !listed.has(key));
  const isHeld = (key: string): boolean => inForce.get(key) !== current.get(key);
  return [
    ...effective,
    ...others.map((change) => ({
      ...change,
      details: [...change.details, ...(isHeld(change.key) ? ['Nodes already enforce this state.'] : [])],
      opensAccess: false,
      changesFilters: false,
    })),
  ];
};
