/**
 * Asks the storage about a VM's disks. Unlike the records and the nodes, the storage also knows about hosts that are
 * disconnected, or that a restored cluster has forgotten.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { Volume } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { QUERY_TIMEOUT_MS } from './queries';

type DiskCheck = {
  readonly record: VmRecord;
  /** Default: all disks of the VM. */
  readonly disks?: readonly { readonly volume: Volume }[];
  /** Also rejects a disk that exists in a directory whose locks are not known to work between hosts. */
  readonly requiresLocks?: boolean;
  /** Only checks that the pools respond, for a VM whose own process has the disks open. */
  readonly acceptsOpenDisks?: boolean;
};

/**
 * Checks, before the first disk is deleted, that no host has one of the disks in a shared pool open.
 *
 * @throws AppError `IN_USE`, or the error of the VM's node if a disk cannot be checked.
 */
export const requireClosedDisks = async (
  deps: VmsDeps,
  { record: { node, spec }, disks = getAllDisks(spec), requiresLocks = false, acceptsOpenDisks = false }: DiskCheck,
  signal: AbortSignal,
): Promise<void> => {
  const pools = await deps.pools.known(signal);
  for (const { volume } of disks) {
    const pool = pools.find(({ place }) => place.name === volume.pool.name);
    if (!pool?.isShared) continue;
    const { use } = await deps.links.call({ node, call: volumeCalls.checkUse }, { volume }, { signal });
    const usesFileLocks = getPoolCapabilities(volume.pool).fencing === 'file-locks';
    const subject = `volume ${volume.name} in storage pool ${volume.pool.name}`;
    if (use === 'open' && !acceptsOpenDisks)
      throw new AppError('IN_USE', {
        message: `no disk of VM ${spec.name} was deleted, because a process has ${subject} open`,
        hint: advice`The VM may be running on a host that is disconnected, or that ${step('list-nodes')} does not show. Reconnect that host, or stop the process there. If the host has failed, retry in two minutes.`,
        // The storage keeps the lock of a dead client for a while: 30 s in Ceph, and by default 90 s in NFS 4.
        data: { isFinal: !spec.ha && usesFileLocks },
      });
    if (use === 'closed' && requiresLocks && usesFileLocks && pool.supportsLocks !== true)
      throw new AppError('IN_USE', {
        message: `VM ${spec.name} was not deleted, because ${subject} still exists, and the pool's file locks cannot show whether another host uses it`,
        hint: `Add the hosts that joined after the cluster backup. If no host runs the VM, move its disks out of ${volume.pool.path}, and delete the VM again.`,
      });
  }
};

/** Returns true only if a live node confirms that the first disk of an HA VM does not exist. */
export const isBootDiskMissing = async (deps: VmsDeps, record: VmRecord, signal: AbortSignal): Promise<boolean> => {
  const volume = record.spec.disks[0]?.volume;
  const pool = (await deps.pools.known(signal)).find(({ place }) => place.name === volume?.pool.name);
  const node = (await deps.nodes(signal)).find(({ name, isAlive }) => isAlive && pool?.nodes.includes(name))?.name;
  if (volume === undefined || node === undefined) return false;
  const options = { signal: withTimeout(signal, QUERY_TIMEOUT_MS) };
  const response = await deps.links.call({ node, call: volumeCalls.checkUse }, { volume }, options).catch(() => null);
  return response?.use === 'missing';
};
