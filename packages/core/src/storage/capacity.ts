/** Estimates how much data fits into a Ceph pool that keeps three copies on different hosts. */

import { type CephState, COPIES, DEFAULT_RATIOS } from './ceph';
import type { StorageCapacity } from './schemas';

export type HostDisk = { readonly host: string; readonly sizeBytes: number };

/**
 * Computes the capacity in bytes of one copy. Both values are 0 with fewer than three hosts.
 *
 * `safeBytes` keeps every disk below the warning level after the failure of any one disk or host whose data Ceph can
 * copy elsewhere. With three hosts, that is only a disk whose host has another one. The estimate ignores Ceph's metadata
 * and the random imbalance between disks, so the health checks also look at the fullest disk.
 */
export const computeCapacity = (
  disks: readonly HostDisk[],
  ratios: CephState['ratios'] = DEFAULT_RATIOS,
): StorageCapacity => {
  const sizes = sumByHost(disks);
  const estimateWithout = ({ host, sizeBytes }: HostDisk): number =>
    estimateLimit([...sizes].map(([name, total]) => (name === host ? total - sizeBytes : total)));
  const failures = [...disks, ...[...sizes].map(([host, sizeBytes]) => ({ host, sizeBytes }))];
  // Equal failures of equal hosts have the same result.
  const distinct = new Map(failures.map((failure) => [`${sizes.get(failure.host)} ${failure.sizeBytes}`, failure]));
  const limit = estimateLimit([...sizes.values()]);
  const afterFailures = [...distinct.values()].map(estimateWithout).filter((bytes) => bytes > 0);
  return {
    usableBytes: Math.round(limit * ratios.full),
    safeBytes: Math.round(Math.min(limit, ...afterFailures) * ratios.nearFull),
  };
};

/** Returns the total size of each host's disks. */
export const sumByHost = (disks: readonly HostDisk[]): Map<string, number> => {
  const sizes = new Map<string, number>();
  for (const { host, sizeBytes } of disks) sizes.set(host, (sizes.get(host) ?? 0) + sizeBytes);
  return sizes;
};

/**
 * Returns the amount of data at which the first host is full. CRUSH draws three hosts by size, without replacement. A
 * small host is thus drawn more often than its size suggests, and no balancer corrects that.
 */
export const estimateLimit = (hostSizes: readonly number[]): number => {
  const hosts = hostSizes.filter((size) => size > 0).map((size) => ({ size, early: 0, excluded: 0 }));
  if (hosts.length < COPIES) return 0;
  if (hosts.length === COPIES) return Math.min(...hosts.map(({ size }) => size));
  const total = hosts.reduce((sum, { size }) => sum + size, 0);
  // `early` is the chance of being one of the first two hosts. The chance of being the third is the host's size times
  // the sum of `third` over all pairs that do not contain the host.
  let allThirds = 0;
  for (const first of hosts)
    for (const second of hosts) {
      if (first === second) continue;
      const chance = (first.size / total) * (second.size / (total - first.size));
      const third = chance / (total - first.size - second.size);
      allThirds += third;
      for (const host of [first, second]) {
        host.early += chance;
        host.excluded += third;
      }
    }
  return Math.min(...hosts.map(({ size, early, excluded }) => size / (early + size * (allThirds - excluded))));
};
