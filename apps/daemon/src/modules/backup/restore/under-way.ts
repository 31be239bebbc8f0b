import type { ConditionFacts } from '@quorate/core/health/catalogue';
import { isUnderWay, type RestoreRecord } from '@quorate/core/restore/operation';

type UnderWay = Omit<ConditionFacts['RESTORE_RUNNING'], 'agoMs'> & { readonly beganAtMs: number };

/** Since when the present data are served here, by the clock of this replica; 0: no restore, nor its undo, put them in place. Pure. */
export const dataSince = (record: RestoreRecord | null): number => {
  if (record?.phase !== 'switched' && record?.phase !== 'done') return 0;
  return record.steps.at(-1)?.atMs ?? 0;
};

/** This run ends because the data change places: nobody is there to hand leadership to. Pure. */
export const isChangingPlaces = (record: RestoreRecord | null): boolean =>
  record?.phase === 'committed' || record?.phase === 'returning';

/** What the picture of the cluster tells of an operation; null: it is over here, or there never was one. Pure. */
export const restoreUnderWay = (record: RestoreRecord | null): UnderWay | null => {
  if (record === null || !isUnderWay(record)) return null;
  const { id, source, coordinator, beganAtMs } = record.operation;
  return { id, name: source?.name ?? null, phase: record.phase, coordinator, beganAtMs };
};
