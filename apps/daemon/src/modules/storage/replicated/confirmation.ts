import type { ReplicatedStorageFacts } from '@quorate/core/health/checks/replicated-storage';

/** Longer than the peering after a disk was added. */
const CONFIRM_MS = 15_000;

/**
 * Creates a function that says whether the facts of one read of Ceph may be published. Ceph can report inactive data for
 * a moment whenever a disk starts. Unless disks of two hosts are down, that report counts only if a later read repeats it.
 */
export const createConfirmation = () => {
  let sinceMs: number | null = null;
  /** `nowMs` is from a monotonic clock. */
  return ({ STORAGE_DATA_UNAVAILABLE: reports }: ReplicatedStorageFacts, nowMs: number): boolean => {
    sinceMs = reports.some(({ hosts }) => hosts.length < 2) ? (sinceMs ?? nowMs) : null;
    return sinceMs === null || nowMs - sinceMs >= CONFIRM_MS;
  };
};
