/**
 * Lets a live migration carry the dirty bitmaps of backups without a long pause.
 *
 * QEMU pauses the guest when the remaining bytes are fewer than the measured bandwidth times `downtime-limit`. It
 * counts each bit of a bitmap as a byte, and sends bitmaps only during the pause. With little memory left to send, the
 * measured bandwidth is low, so the bitmaps of large disks can keep a migration from ever finishing.
 */
import { type BlockNode, GRANULARITY_BYTES } from './backup/bitmaps';

/** QEMU's migration parameters, in milliseconds and bytes per second. */
type Limits = { readonly 'downtime-limit': number; readonly 'max-bandwidth': number };

/** One bitmap for 2 TiB. */
const MAX_BITS = 2 ** 23;
const SLACK_BYTES = 2 ** 20;
const STALL_MS = 1_000;
/** QEMU rejects a higher `downtime-limit`. */
const MAX_DOWNTIME_MS = 2_000_000;

/** Returns the total number of bits in a process's bitmaps, or 0 if a migration must leave the bitmaps behind. */
export const countMigratedBits = (nodes: readonly BlockNode[]): number => {
  let bits = 0;
  for (const node of nodes)
    for (const { name, busy, persistent } of node['dirty-bitmaps']) {
      // A mirror's own bitmap has no name, and is not sent.
      if (name === '') continue;
      // QEMU sends all bitmaps or none. It fails the migration if one is busy, or is read-only or corrupt in its file.
      if (busy || persistent) return 0;
      bits += Math.ceil(node.image['virtual-size'] / GRANULARITY_BYTES);
    }
  return bits <= MAX_BITS ? bits : 0;
};

/**
 * Returns a function that observes a migration, and returns new limits or null. During a stall, it raises the downtime
 * and lowers the bandwidth together. Their product, which bounds the bytes that QEMU leaves for the pause, is at most
 * 18 MiB. The normal limits return when more memory has to be sent.
 */
export const createStallResolver = (bits: number, normal: Limits) => {
  const pauseBytes = 2 * (bits + SLACK_BYTES);
  let current = normal;
  let stalledSinceMs: number | null = null;
  return (remainingBytes: number, nowMs: number): Limits | null => {
    if (remainingBytes > bits + SLACK_BYTES) {
      stalledSinceMs = null;
      if (current === normal) return null;
      current = normal;
      return current;
    }
    stalledSinceMs ??= nowMs;
    const downtimeMs = 4 * current['downtime-limit'];
    if (nowMs - stalledSinceMs < STALL_MS || downtimeMs > MAX_DOWNTIME_MS) return null;
    stalledSinceMs = nowMs;
    const bytesPerSecond = Math.min(normal['max-bandwidth'], Math.floor((1_000 * pauseBytes) / downtimeMs));
    current = { 'downtime-limit': downtimeMs, 'max-bandwidth': bytesPerSecond };
    return current;
  };
};
