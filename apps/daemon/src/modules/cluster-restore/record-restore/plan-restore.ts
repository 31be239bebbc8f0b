/**
 * Plans a restore of individual records by comparing the backup with the live store, each at a fixed revision. Nothing
 * is written.
 */

import type { PlannedRecord, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { getRecordKind } from '@quorate/core/browse/kinds';
import { mergeSorted } from '@quorate/core/browse/merge';
import { getUnrestorableReason, isKindUnderPrefix, restorablePrefixes } from '@quorate/core/browse/restorable';
import { AppError } from '@quorate/core/errors/app-error';
import { stepsOf } from '@quorate/core/steps/advice';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { countKinds } from '../../../platform/store/key-families';
import { migrateRecord } from '../../../platform/store/migrations';
import { keyToPath, pathToKey, walkRecords } from '../../../platform/store/walk-records';
import type { EvaluationContext, RecordEvaluation, WriteEvaluation } from './evaluation';
import { evaluateRecord } from './restorable-records';

/** A source of records (a backup or the live store), and the revision at which it is read. */
export type ReadSide = { readonly name: string; readonly etcd: Pick<EtcdClient, 'range'>; readonly revision: bigint };
export type Sides = { readonly snapshot: ReadSide; readonly live: ReadSide };
export type Selection = { readonly paths?: readonly string[] | undefined; readonly prefix?: string | undefined };

/** One record to write, with its value in the backup, its live value and the resulting writes. */
export type RestoreUnit = {
  readonly path: string;
  readonly snapshot: KeyValue;
  readonly live: KeyValue | null;
  readonly evaluation: WriteEvaluation;
};
/** The plan for the user, and the units that applying it writes. */
export type PlannedRestore = { readonly plan: RecordRestorePlan; readonly units: readonly RestoreUnit[] };

export type PlanOptions = Pick<EvaluationContext, 'nowMs' | 'mark'> & {
  /** The maximum number of records of each kind that the cluster may have. */
  readonly limits: Readonly<Record<string, number>>;
  readonly signal: AbortSignal;
};

/** The maximum number of records in one plan. For more, use a restore of the whole cluster. */
export const MAX_UNITS = 2_000;
const MAX_UNIT_BYTES = 32 * 1024 * 1024;
/** The maximum number of rejected records that the plan lists individually. */
const MAX_LISTED_REJECTIONS = 200;

/**
 * Evaluates every selected record and returns the plan.
 *
 * @throws AppError `INVALID_INPUT` if the selection has too many records or bytes.
 */
export const planRecordRestore = async (
  sides: Sides,
  selection: Selection,
  options: PlanOptions,
): Promise<PlannedRestore> => {
  const { snapshot, live } = sides;
  const { prefix } = selection;
  const reader = (side: ReadSide) => (key: string) => readKey(side, key, options.signal);
  const context: EvaluationContext = {
    nowMs: options.nowMs,
    mark: options.mark,
    inSnapshot: reader(snapshot),
    inLive: reader(live),
  };
  const tally = createTally(prefix === undefined);
  const limitCheck = createLimitCheck(live, options);
  let onlyLive = 0;
  for await (const pair of prefix === undefined
    ? readPairsByPath(sides, selection.paths ?? [], options.signal)
    : readPairsByPrefix(sides, prefix, options.signal)) {
    if (pair.snapshot === null && pair.isNamed) tally.add(pair, { action: 'refused', reason: 'is not in the backup' });
    else if (pair.snapshot === null) onlyLive += 1;
    else
      tally.add(
        pair,
        await limitCheck.check(pair.path, await evaluateRecord({ snapshot: pair.snapshot, live: pair.live }, context)),
      );
  }
  const rejectedKinds = prefix === undefined ? [] : await listRejectedKinds(snapshot, prefix, options.signal);
  const describeSide = ({ name, revision }: ReadSide) => ({ name, revision: String(revision) });
  return {
    plan: { snapshot: describeSide(snapshot), live: describeSide(live), ...tally.summary(), rejectedKinds, onlyLive },
    units: tally.units,
  };
};

type SelectedPair = {
  readonly path: string;
  readonly snapshot: KeyValue | null;
  readonly live: KeyValue | null;
  readonly isNamed: boolean;
};

async function* readPairsByPath(
  { snapshot, live }: Sides,
  paths: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<SelectedPair, void, void> {
  for (const path of new Set(paths)) {
    const key = pathToKey(path);
    const [snapshotRecord, liveRecord] = await Promise.all([
      readKey(snapshot, key, signal),
      readKey(live, key, signal),
    ]);
    yield { path, snapshot: snapshotRecord, live: liveRecord, isNamed: true };
  }
}

async function* readPairsByPrefix(
  { snapshot, live }: Sides,
  prefix: string,
  signal: AbortSignal,
): AsyncGenerator<SelectedPair, void, void> {
  for (const subPrefix of restorablePrefixes(prefix)) {
    const walk = ({ etcd, revision }: ReadSide) => walkRecords(etcd, { prefix: subPrefix, revision }, signal);
    for await (const pairs of mergeSorted(walk(snapshot), walk(live)))
      for (const { key, before, after } of pairs)
        yield { path: keyToPath(key), snapshot: before, live: after, isNamed: false };
  }
}

const readKey = async ({ etcd, revision }: ReadSide, key: string, signal: AbortSignal): Promise<KeyValue | null> => {
  const { kvs } = await etcd.range({ prefix: key, limit: 1, revision, serializable: true }, { signal });
  return kvs[0]?.key === key ? migrateRecord(kvs[0]) : null;
};

/**
 * Collects the counts, the listed records and the units of a plan. Unless `listsAll` is set, equal records are not
 * listed.
 */
const createTally = (listsAll: boolean) => {
  const counts = { create: 0, change: 0, equal: 0, refused: 0 };
  const records: PlannedRecord[] = [];
  const units: RestoreUnit[] = [];
  let bytes = 0;
  const addUnit = ({ path, snapshot, live }: SelectedPair, evaluation: WriteEvaluation): void => {
    if (snapshot !== null) units.push({ path, snapshot, live, evaluation });
    bytes += evaluation.writes.reduce(
      (sum, { value, before }) => sum + (value?.length ?? 0) + (before?.length ?? 0),
      0,
    );
    if (units.length > MAX_UNITS || bytes > MAX_UNIT_BYTES)
      throw new AppError('INVALID_INPUT', {
        message: `the selection exceeds the limit of ${MAX_UNITS} records or ${MAX_UNIT_BYTES / 1024 / 1024} MiB for one restore`,
        hint: 'Use a more specific prefix, and restore the records in several steps.',
      });
  };
  return {
    units,
    summary: () => ({ counts, records }),
    add: (pair: SelectedPair, evaluation: RecordEvaluation): void => {
      counts[evaluation.action] += 1;
      if (evaluation.action === 'create' || evaluation.action === 'change') addUnit(pair, evaluation);
      const isListed =
        listsAll ||
        (evaluation.action !== 'equal' && (evaluation.action !== 'refused' || counts.refused <= MAX_LISTED_REJECTIONS));
      if (isListed) records.push(toPlannedRecord(pair, evaluation));
    },
  };
};

const toPlannedRecord = ({ path, snapshot, live }: SelectedPair, evaluation: RecordEvaluation): PlannedRecord => ({
  path,
  kind: getRecordKind(path),
  action: evaluation.action,
  reason: evaluation.action === 'refused' ? String(evaluation.reason) : null,
  ...(evaluation.action === 'refused' && stepsOf(evaluation.reason)),
  ...('warning' in evaluation ? { warning: evaluation.warning } : {}),
  fields: 'fields' in evaluation ? [...evaluation.fields] : [],
  snapshotRevision: snapshot && String(snapshot.modRevision),
  liveRevision: live && String(live.modRevision),
});

/** Creates a check that rejects a new record if it would exceed the limit for its kind. */
const createLimitCheck = (live: ReadSide, { limits, signal }: PlanOptions) => {
  const capacityByKind = new Map<string, number>();
  const readCapacity = async (kind: string, max: number): Promise<number> => {
    const { count } = await live.etcd.range(
      { prefix: pathToKey(`${kind}/`), limit: 1, keysOnly: true, revision: live.revision, serializable: true },
      { signal },
    );
    return max - Number(count);
  };
  return {
    check: async (path: string, evaluation: RecordEvaluation): Promise<RecordEvaluation> => {
      const kind = getRecordKind(path);
      const max = limits[kind];
      if (evaluation.action !== 'create' || max === undefined) return evaluation;
      const remaining = capacityByKind.get(kind) ?? (await readCapacity(kind, max));
      capacityByKind.set(kind, remaining - 1);
      return remaining > 0
        ? evaluation
        : { action: 'refused', reason: `would exceed the limit of ${max} records of this type` };
    },
  };
};

/** Lists the kinds under the prefix that can never be restored, with their record counts. */
const listRejectedKinds = async (
  { etcd, revision }: ReadSide,
  prefix: string,
  signal: AbortSignal,
): Promise<RecordRestorePlan['rejectedKinds']> => {
  const rejected: RecordRestorePlan['rejectedKinds'] = [];
  for (const [kind, total] of await countKinds(etcd, revision, signal)) {
    const reason = getUnrestorableReason(kind);
    if (reason === null || !isKindUnderPrefix(kind, prefix)) continue;
    const isPartial = kind === 'other' || !`${kind}/`.startsWith(prefix);
    const records = isPartial ? await countWithPrefix({ etcd, revision }, prefix, signal) : total;
    if (records > 0) rejected.push({ kind, records, reason: String(reason), ...stepsOf(reason) });
  }
  return rejected;
};

const countWithPrefix = async (
  { etcd, revision }: Pick<ReadSide, 'etcd' | 'revision'>,
  prefix: string,
  signal: AbortSignal,
): Promise<number> =>
  Number(
    (
      await etcd.range(
        { prefix: pathToKey(prefix), limit: 1, keysOnly: true, revision, serializable: true },
        { signal },
      )
    ).count,
  );
