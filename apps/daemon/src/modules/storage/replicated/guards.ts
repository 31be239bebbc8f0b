/** Keeps other features from taking a host away that replicated storage needs. */

import type { WipeDisksInput } from '@quorate/core/api/host-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, shellCommand, step } from '@quorate/core/steps/advice';
import { listRunningHosts } from '@quorate/core/storage/reconcile';
import { findStopBlockers } from '@quorate/core/storage/stop';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostRecord } from '../../nodes/host-service/reports';
import type { StorageReader } from './store';

type GuardsDeps = {
  readonly storage: StorageReader;
  readonly listHosts: ListClusterHosts;
  readonly readRecords: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
};

const isOnline = async ({ listHosts }: GuardsDeps, name: string, signal: AbortSignal): Promise<boolean> =>
  (await listHosts(signal)).some((host) => host.name === name && (host.isOnline || host.node?.isAlive === true));

const reportsCeph = async ({ readRecords }: GuardsDeps, name: string, signal: AbortSignal): Promise<boolean> =>
  (await readRecords(signal)).get(name)?.report?.ceph !== undefined;

/** Creates the checks. They ask Ceph for its current state, and throw the errors of etcd reads. */
export const createStorageGuards = (deps: GuardsDeps) => ({
  /**
   * Returns one sentence for each reason why a host must not go down now. An unknown state blocks a running host, unless
   * `isInUse` is false because no VM runs in a Ceph pool. A reboot may be what Ceph needs.
   */
  findBlockers: async (name: string, signal: AbortSignal, { isInUse = true } = {}): Promise<string[]> => {
    const found = await deps.storage.read(signal);
    if (!isInUse && found !== null && found.state?.data == null) return [];
    if (found?.state == null) {
      const runsCeph = found?.record.hosts.includes(name) || (await reportsCeph(deps, name, signal));
      if (!runsCeph || !(await isOnline(deps, name, signal))) return [];
      // A Ceph that responds can serve VMs that the cluster has no record of. Otherwise, it cannot be attached.
      if (found === null && (await deps.storage.probeDetached(name, signal)))
        return [
          `${name} runs replicated storage that the cluster has no record of. Run ${shellCommand('storage enable --attach')} first.`,
        ];
      if (!isInUse) return [];
      return [
        `Replicated storage does not respond, so Quorate cannot confirm that it works without ${name}. To reboot the host anyway, stop all VMs in Ceph pools first.`,
      ];
    }
    const { state } = found;
    const blockers = findStopBlockers(state, name);
    const hasData = state.pool !== null && state.osds.some(({ host, isUp }) => host === name && isUp);
    if (blockers.length > 0 || !hasData || (await deps.storage.checkStop(name, signal))) return blockers;
    return [`Ceph does not confirm that all data in replicated storage stays available without ${name}.`];
  },

  /**
   * Guards the removal of a host from the cluster, after which the host cannot reach Ceph's ports. A host that is
   * offline can go once its disks are marked for removal, or with `isForced`, unless Ceph still runs on it.
   *
   * @throws AppError `STORAGE_AT_RISK`.
   */
  requireNoStorage: async (name: string, signal: AbortSignal, { isForced = false } = {}): Promise<void> => {
    const isUp = await isOnline(deps, name, signal);
    const found = await deps.storage.read(signal);
    if (found === null && isUp && (await deps.storage.probeDetached(name, signal)))
      throw new AppError('STORAGE_AT_RISK', {
        message: `${name} runs replicated storage that the cluster has no record of`,
        hint: advice`First run ${step('enable-storage', null, '--attach')}, and then ${step('remove-storage-host', name)}.`,
      });
    if (found === null) return;
    const { record, state } = found;
    const runsCeph = state !== null && listRunningHosts(state).includes(name);
    if (runsCeph && !isUp)
      throw new AppError('STORAGE_AT_RISK', {
        message: `${name} is offline, but Ceph still runs on it, so it would keep its access to replicated storage`,
        hint: advice`Power the host off, or run ${step('remove-storage-host', name)}. Then try again.`,
      });
    const hasDisks =
      state === null ? record.hosts.includes(name) : state.osds.some((osd) => osd.host === name && !osd.isRemoving);
    if (!runsCeph && (!hasDisks || (isForced && !isUp))) return;
    const next = isUp
      ? advice`, and wait until ${step('show-storage')} no longer lists the host`
      : advice`. To put a new host in its place, run ${step('replace-host', name)} instead`;
    throw new AppError('STORAGE_AT_RISK', {
      message: `${name} is still part of replicated storage`,
      hint: advice`First run ${step('remove-storage-host', name)}${next}.`,
    });
  },

  /**
   * Guards a wipe. The disk of a reinstalled host can have the only current copy of some data.
   *
   * @throws AppError `STORAGE_AT_RISK`.
   */
  requireUnneededDisks: async ({ name, disks, destroy }: WipeDisksInput, signal: AbortSignal): Promise<void> => {
    const found = destroy.includes('ceph') ? await deps.storage.read(signal) : null;
    if (found === null || found.record.setUp !== null) return;
    const { record, state } = found;
    const isListed = state
      ? state.osds.some(({ diskId, hasStarted }) => hasStarted && disks.some(({ id }) => id === diskId))
      : record.hosts.includes(name);
    const isActive = state?.data?.inactive === 0 && state.data.unknown === 0;
    if (!isListed || (isActive && !state.checks.some(({ code }) => code === 'OBJECT_UNFOUND'))) return;
    throw new AppError('STORAGE_AT_RISK', {
      message: 'a disk may have data of replicated storage that is not available on the other disks',
      hint: advice`Nothing was changed. Fix the problems that ${step('show-storage')} shows first, or use another disk.`,
    });
  },

  /** Says what is left to do after a storage host has been replaced. */
  listReplacementWarnings: async (name: string, signal: AbortSignal): Promise<string[]> => {
    const found = await deps.storage.read(signal);
    const hasLostDisks = found?.state
      ? found.state.osds.some(({ host, isUp }) => host === name && !isUp)
      : found?.record.hosts.includes(name);
    return hasLostDisks
      ? [
          `The old host had disks of replicated storage, and the replacement does not restore them. Afterward, add the new host's disks on the Storage page, or with ${shellCommand('storage add-disk')}.`,
        ]
      : [];
  },
});
export type StorageGuards = ReturnType<typeof createStorageGuards>;
