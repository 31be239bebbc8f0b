/**
 * Checks the live records again just before they are restored. The daemon updates some records itself, such as a
 * schedule on every tick. Such a record is evaluated again at its current revision. A record that a user has changed is
 * a conflict.
 */
import type { KeyValue } from '@quorate/etcd/api';
import { pathToKey } from '../../../platform/store/walk-records';
import type { EvaluationContext } from './evaluation';
import type { RestoreUnit } from './plan-restore';
import { evaluateRecord, getEditFingerprint } from './restorable-records';
import type { RecordRestoresStore } from './store';

export type RefreshResult = {
  /** The units to write, with current revisions. */
  readonly units: readonly RestoreUnit[];
  /** The paths of the records that a user has changed since they were evaluated. */
  readonly changed: readonly string[];
};

export type RefreshDeps = {
  readonly store: Pick<RecordRestoresStore, 'read'>;
  readonly context: Pick<EvaluationContext, 'nowMs' | 'mark'>;
};

/** Reads the live records of the units, and separates the units that can still be written from the conflicts. */
export const refreshUnits = async (
  { store, context }: RefreshDeps,
  units: readonly RestoreUnit[],
  signal: AbortSignal,
): Promise<RefreshResult> => {
  const keys = units.flatMap(({ evaluation }) => evaluation.writes.map(({ key }) => key));
  const liveRecords = await store.read(keys, signal);
  const fresh: RestoreUnit[] = [];
  const changed: string[] = [];
  for (const unit of units) {
    const updated = await refresh(unit, liveRecords, context);
    if (updated === null) changed.push(unit.path);
    else fresh.push(updated);
  }
  return { units: fresh, changed };
};

/** Returns the unit for the record's current revision, or null if a user has changed the record. */
const refresh = async (
  unit: RestoreUnit,
  liveRecords: ReadonlyMap<string, KeyValue>,
  context: RefreshDeps['context'],
): Promise<RestoreUnit | null> => {
  const { snapshot, live, evaluation } = unit;
  const outdatedWrites = evaluation.writes.filter(
    ({ key, expected }) => (liveRecords.get(key)?.modRevision ?? 0n) !== expected,
  );
  if (outdatedWrites.length === 0) return unit;
  const current = liveRecords.get(pathToKey(unit.path));
  if (
    outdatedWrites.some(({ key }) => key !== pathToKey(unit.path)) ||
    live === null ||
    current === undefined ||
    getEditFingerprint(current) !== getEditFingerprint(live)
  )
    return null;
  const readNothing = async () => null;
  const updated = await evaluateRecord(
    { snapshot, live: current },
    { ...context, inSnapshot: readNothing, inLive: readNothing },
  );
  return updated.action === 'change' ? { ...unit, live: current, evaluation: updated } : null;
};
