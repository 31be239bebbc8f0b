// The thresholds of health checks that the dashboard or the daemon also needs. The others are next to their checks.
import { GIB } from '../units';

/**
 * Quorate renews a certificate after two thirds of its lifetime (one year by default). If it is this close to expiring,
 * the renewal has been failing for months.
 */
export const CERTIFICATE_WARN_MS = 30 * 86_400_000;
/**
 * External tools typically renew a 90-day certificate 30 days before it expires, so a certificate with this little time
 * left has missed its renewal.
 */
export const CUSTOM_CERTIFICATE_WARN_MS = 14 * 86_400_000;
/** A certificate that expires within this time is critical, because the replica is about to become unreachable. */
export const CERTIFICATE_CRITICAL_MS = 7 * 86_400_000;
/** Preparing a large backup takes minutes. A restore that takes longer than this needs an operator's attention. */
export const RESTORE_OVERDUE_MS = 900_000;
/** A scheduled backup has this long to wait in the queue and to finish. */
export const VM_BACKUP_GRACE_MS = 6 * 3_600_000;

/** The limits in bytes keep a very large pool from failing the check while it still has ample space. */
const NEARLY_FULL = { freeRatio: 0.1, maxBytes: 100 * GIB };
const FULL = { freeRatio: 0.02, maxBytes: 2 * GIB };

/** Classifies the directory of a storage pool by its free space. */
export const evaluatePoolSpace = (space: {
  readonly freeBytes: number;
  readonly totalBytes: number;
}): 'fine' | 'nearly-full' | 'full' => {
  const isBelow = ({ freeRatio, maxBytes }: typeof FULL) =>
    space.freeBytes < Math.min(freeRatio * space.totalBytes, maxBytes);
  if (isBelow(FULL)) return 'full';
  return isBelow(NEARLY_FULL) ? 'nearly-full' : 'fine';
};
