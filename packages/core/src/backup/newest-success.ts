import type { CatalogueRecord } from './catalogue';
import { isFromFuture } from './snapshot-name';
import { isVerified } from './verification';

/**
 * When this replica last had a proven backup of its own: the newest time at which one that it took had been verified, or was found still current.
 * Copies of others are theirs to tell. Null: never.
 */
export const newestSuccessMs = (own: readonly (CatalogueRecord | null)[], nowMs: number): number | null => {
  const times = own.flatMap((record) => {
    if (record === null || record.copiedFrom !== null || record.manifest.origin === 'imported') return [];
    const { verification, currentAtMs } = record;
    return verification !== null && isVerified(verification)
      ? [verification.atMs, currentAtMs].filter((ms) => !isFromFuture(ms, nowMs))
      : [];
  });
  return times.length === 0 ? null : Math.max(...times);
};
