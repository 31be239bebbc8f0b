import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';

/**
 * Estimates how long a backup takes to open, from the duration of its latest test restore. Returns null if there has
 * been none.
 */
export const estimateOpenTimeMs = (snapshot: Pick<Snapshot, 'copies'> | undefined): number | null => {
  const verifications = (snapshot?.copies ?? [])
    .map(({ verification }) => verification)
    .filter(({ restoreMs }) => restoreMs !== null);
  return verifications.toSorted((a, b) => (b.at ?? '').localeCompare(a.at ?? ''))[0]?.restoreMs ?? null;
};
