/** Decides whether disks may be removed from replicated storage. */

import { AppError } from '../errors/app-error';
import { formatBytes, pluralize } from '../text/format';
import { computeCapacity, type HostDisk, sumByHost } from './capacity';
import { type CephState, COPIES } from './ceph';

type Removal = {
  readonly uuids: readonly string[];
  /** The disks that are added before the removal starts. */
  readonly added?: readonly HostDisk[];
};

/**
 * Returns why the OSDs must stay, as a clause, or null if their removal may start.
 *
 * An OSD that is down may always be marked, because that only makes Ceph restore its copies. Ceph deletes no OSD whose
 * data it still needs. A working OSD requires that the other working disks can hold three copies below the warning level.
 */
export const findRemovalRisk = ({ osds, pool, ratios }: CephState, { uuids, added = [] }: Removal): string | null => {
  const working = osds.filter(({ isUp, isRemoving }) => isUp && !isRemoving);
  if (!working.some(({ uuid }) => uuids.includes(uuid))) return null;
  const others = working.flatMap(({ uuid, host, isIn, sizeBytes }) =>
    host === null || !isIn || uuids.includes(uuid) ? [] : [{ host, sizeBytes }],
  );
  const remaining = [...others, ...added];
  const hostCount = sumByHost(remaining).size;
  if (hostCount < COPIES)
    return `working disks would remain on ${pluralize(hostCount, 'host')}, and three copies require three hosts`;
  if (pool === null) return null;
  if (pool.storedBytes === null) return 'Ceph does not currently report how much data the pool has';
  const { usableBytes } = computeCapacity(remaining, { ...ratios, full: ratios.nearFull });
  if (pool.storedBytes <= usableBytes) return null;
  return `the pool has ${formatBytes(pool.storedBytes)} of data, and the other disks can hold only ${formatBytes(usableBytes)}`;
};

/** Like `findRemovalRisk` for all OSDs of a host. A working monitor also needs another host to move to. */
export const findHostRemovalRisk = (state: CephState, name: string): string | null => {
  const { monitors, osds } = state;
  const own = osds.filter(({ host }) => host === name);
  if (own.length > 0) return findRemovalRisk(state, { uuids: own.map(({ uuid }) => uuid) });
  const hosts = new Set(
    osds.flatMap(({ host, isUp, isRemoving }) => (host !== null && isUp && !isRemoving ? host : [])),
  );
  const hasWorkingMonitor = monitors.some((monitor) => monitor.name === name && monitor.isInQuorum);
  return hasWorkingMonitor && hosts.size < COPIES ? 'no other host with a disk can run its monitor' : null;
};

/** Throws `STORAGE_AT_RISK` unless `risk` is absent. */
export const requireNoRisk = (subject: string, risk: string | null | undefined): void => {
  if (risk) throw new AppError('STORAGE_AT_RISK', { message: `${subject} cannot be removed, because ${risk}` });
};
