/**
 * Compares the data that a restore or an undo replaces with the data that it switches to. The plan that a user sees and
 * the review that is stored afterward both come from `planReview`, which is pure.
 */
import type { ChangeSummary } from '@quorate/core/cluster-restore/restore/review';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import type { KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { type ReviewRecord, reviewCodec } from '../../../platform/restore-hold';
import { keys } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { adminsCodec } from '../../access/definitions/user';
import { countChanges, type ListedChange, sortChanges } from './change-list';
import { type Comparison, compareRecords, listUnverifiedRecords } from './compare-records';
import type { DataSet } from './data-sets';
import { isInGap, keepRevocations, type RecordWrite, type RevisionGap } from './keep-revocations';

export type ReviewInput = {
  /** The data that is replaced, or null if it is lost. */
  readonly current: DataSet | null;
  readonly target: DataSet;
  /** If `current` is lost, its credentials at some time after the backup, from the object store. */
  readonly newerCredentials?: DataSet | null;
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
  /** Returns false for a record that this version cannot decode. Default: every record is readable. */
  readonly isReadable?: (kv: KeyValue) => boolean;
};
export type ReviewPlan = {
  readonly summary: ChangeSummary;
  readonly changes: readonly ListedChange[];
  /** The writes that keep revocations in force. Each one requires that its record is still that of `target`. */
  readonly writes: readonly RecordWrite[];
  /** The writes that keep the newer records, and the writes that would roll them back. */
  readonly kept: Omit<Comparison, 'changes'>;
};

const RevisionSchema = z.string().regex(/^\d+$/);
// @stored etcd/restore-review/gap
export const gapCodec = createCodec(z.object({ v: z.literal(1), from: RevisionSchema, to: RevisionSchema }));
const NEWER_STATES = ['known', 'partial', 'lost'] as const;

/** Returns the changes of a switch between two data sets, and the writes that keep revocations and newer records in force. */
export const planReview = (input: ReviewInput): ReviewPlan => {
  const { current, target, only = null, lostRevisions = null } = input;
  if (current === null) return planWithoutNewerState(input);
  const isSelected = (key: string): boolean => only?.has(key) ?? true;
  const { gap, remainingGap } = readGap(current, input);
  const gaps = [...(gap === null ? [] : [gap]), ...(input.newerRevisions ?? [])];
  const credentials = keepRevocations({ current, target, gaps, isSelected });
  const kept = compareRecords({ current, target, gaps, isSelected, isReadable: input.isReadable ?? (() => true) });
  const changes = sortChanges([...credentials.changes, ...kept.changes]);
  // Data whose own review is pending is no more complete than that review says.
  const earlier = readReview(current);
  const pending = earlier?.state === 'pending' || earlier?.isProvisional ? earlier : null;
  const isLost = remainingGap?.from !== gap?.from || (earlier?.isProvisional && current !== target);
  const states = [pending?.newerState, input.isPartial && 'partial', isLost && 'lost'];
  return {
    summary: {
      newerState: NEWER_STATES.findLast((state) => states.includes(state)) ?? 'known',
      counts: countChanges(changes.map(({ change }) => change)),
      hasAdministrator: credentials.hasAdministrator,
    },
    changes,
    writes: [...credentials.writes, ...(only ? [] : planGapWrite(target, remainingGap ?? lostRevisions))],
    kept,
  };
};

const planWithoutNewerState = ({
  target,
  newerCredentials: current,
  lostRevisions = null,
}: ReviewInput): ReviewPlan => {
  const credentials = current && keepRevocations({ current, target, gaps: [], isSelected: () => true });
  const admins = target.get(keys.admins);
  const hasAdministrator =
    credentials?.hasAdministrator ?? (admins !== undefined && tryDecode(adminsCodec, admins) !== null);
  const changes = sortChanges([...(credentials?.changes ?? []), ...listUnverifiedRecords(target)]);
  return {
    summary: { newerState: 'lost', counts: countChanges(changes.map(({ change }) => change)), hasAdministrator },
    changes,
    writes: [...(credentials?.writes ?? []), ...planGapWrite(target, lostRevisions)],
    kept: { writes: [], offers: [] },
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

/** Returns the review that a data set has stored, or null. */
export const readReview = (data: DataSet): ReviewRecord | null => {
  const kv = data.get(keys.reviewState);
  return kv === undefined ? null : tryDecode(reviewCodec, kv);
};
