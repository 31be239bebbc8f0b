import type { CatalogRecord } from './catalog';
import { isFromFuture } from './snapshot-name';
import { isVerified } from './verification';

/**
 * Returns the latest time at which a verified snapshot that this replica created passed verification or was found to be
 * still current, or null if there is none. Copies are ignored, because their creator sends the success ping.
 */
export const newestSuccessMs = (localRecords: readonly (CatalogRecord | null)[], nowMs: number): number | null => {
  const times = localRecords.flatMap((record) => {
    if (record === null || record.copiedFrom !== null || record.manifest.origin === 'imported') return [];
    const { verification, currentAtMs } = record;
    return verification !== null && isVerified(verification)
      ? [verification.atMs, currentAtMs].filter((ms) => !isFromFuture(ms, nowMs))
      : [];
  });
  return times.length === 0 ? null : Math.max(...times);
};
