/** The health checks for VMs, storage pools and VM backups, and their thresholds. */
import type { ComputeFacts } from './compute-messages';
import type { HealthCheck } from './health-check';
import { buildHealthCheck } from './message-catalog';

type ComputeView = { readonly compute?: Partial<ComputeFacts> | undefined };

/** A scheduled backup has this long to wait in the queue and to finish. */
export const VM_BACKUP_GRACE_MS = 6 * 3_600_000;

const GIB = 2 ** 30;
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

/** Returns one failing check for each kind of problem. */
export const evaluateCompute = ({ compute = {} }: ComputeView): HealthCheck[] =>
  (Object.keys(compute) as (keyof ComputeFacts)[]).sort().flatMap((code) => {
    const facts = compute[code] ?? [];
    return facts.length === 0 ? [] : [buildHealthCheck(code, facts)];
  });
