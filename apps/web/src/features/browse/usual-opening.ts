import type { Snapshot } from '@quorate/core/api/backups';

/** How long it took to restore it and start an etcd with it, when that was measured last; null: never. Pure. */
export const usualOpeningMs = (snapshot: Pick<Snapshot, 'copies'> | undefined): number | null => {
  const verifications = (snapshot?.copies ?? [])
    .map(({ verification }) => verification)
    .filter(({ restoreMs }) => restoreMs !== null);
  return verifications.toSorted((one, other) => (other.at ?? '').localeCompare(one.at ?? ''))[0]?.restoreMs ?? null;
};
