import type { CatalogRecord } from './catalog';
import { listDatedEntries } from './order';
import type { Lineage } from './protected-snapshots';
import { isFromFuture } from './snapshot-name';
import { isVerified } from './verification';

/**
 * Returns the latest time at which a verified snapshot that this replica created passed verification or was found to be
 * still current, or null if there is none. Copies are ignored, because their creator sends the success ping.
 */
export const newestSuccessMs = (
  localRecords: readonly (CatalogRecord | null)[],
  nowMs: number,
  current?: Lineage,
): number | null => {
  const created = localRecords.flatMap((record) =>
    record === null || record.copiedFrom !== null || record.manifest.origin === 'imported' ? [] : [{ record }],
  );
  const times = listDatedEntries(created, nowMs, current).flatMap(({ record }) => {
    const { verification, currentAtMs } = record;
    return verification !== null && isVerified(verification)
      ? [verification.atMs, currentAtMs].filter((ms) => !isFromFuture(ms, nowMs))
      : [];
  });
  return times.length === 0 ? null : Math.max(...times);
};
