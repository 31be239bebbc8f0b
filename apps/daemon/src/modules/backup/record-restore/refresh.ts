/**
 * The live records right before they are written. The daemon itself moves some of them on (a schedule with each tick): such a record is judged anew, with
 * the revision it has now. One that a person changed is a conflict.
 */
import type { KeyValue } from '@quorate/etcd/api';
import { keyOfPath } from '../../../platform/store/walk-records';
import type { JudgeContext } from './judged-record';
import type { RestoreUnit } from './plan-restore';
import { judgeRecord, saidIn } from './restorable-records';
import type { RecordRestoresStore } from './store';

export type Refreshed = {
  /** As they are to be written now. */
  readonly units: readonly RestoreUnit[];
  /** Paths of those that somebody changed since they were judged. */
  readonly changed: readonly string[];
};

export type RefreshDeps = {
  readonly store: Pick<RecordRestoresStore, 'read'>;
  readonly context: Pick<JudgeContext, 'nowMs' | 'mark'>;
};

export const refreshUnits = async (
  { store, context }: RefreshDeps,
  units: readonly RestoreUnit[],
  signal: AbortSignal,
): Promise<Refreshed> => {
  const keys = units.flatMap(({ judged }) => judged.writes.map(({ key }) => key));
  const now = await store.read(keys, signal);
  const fresh: RestoreUnit[] = [];
  const changed: string[] = [];
  for (const unit of units) {
    const again = await refresh(unit, now, context);
    if (again === null) changed.push(unit.path);
    else fresh.push(again);
  }
  return { units: fresh, changed };
};

/** Null: somebody changed it. */
const refresh = async (
  unit: RestoreUnit,
  now: ReadonlyMap<string, KeyValue>,
  context: RefreshDeps['context'],
): Promise<RestoreUnit | null> => {
  const { snapshot, live, judged } = unit;
  const moved = judged.writes.filter(({ key, expected }) => (now.get(key)?.modRevision ?? 0n) !== expected);
  if (moved.length === 0) return unit;
  const current = now.get(keyOfPath(unit.path));
  if (
    moved.some(({ key }) => key !== keyOfPath(unit.path)) ||
    live === null ||
    current === undefined ||
    saidIn(current) !== saidIn(live)
  )
    return null;
  const none = async () => null;
  const again = await judgeRecord({ snapshot, live: current }, { ...context, inSnapshot: none, inLive: none });
  return again.action === 'change' ? { ...unit, live: current, judged: again } : null;
};
