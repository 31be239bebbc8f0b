/** Enables replicated storage, adds, replaces and removes its disks, and updates its hosts. */
import type { StorageStatus } from '@quorate/core/storage/schemas';
import type { Cluster } from '../cluster/cluster';
import { installVms } from '../cluster/vms';
import { STORAGE_NETWORK } from '../kernel/host';
import { cephClusters } from '../models/ceph/cluster';
import { installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, until } from '../scenario';
import { watchHostSafety } from './host-safety';
import { createUpdater, untilInService } from './host-updates';
import { attempt, type Workload } from './workload';

const SETTINGS = { network: STORAGE_NETWORK, acceptWarnings: true };

/** Lists the unused disks of all nodes, in the form in which a request selects them. */
export const listSpareDisks = async ({ api }: Cluster) =>
  (await api.storage.plan.query({ disks: [] })).candidates.map(({ host, id, fingerprint }) => ({
    host,
    id,
    fingerprint,
  }));

/** Waits until every host offers its disks, and returns the first disk of each. */
const selectFirstDisks = (cluster: Cluster) =>
  until('all hosts offer a disk', async () => {
    const disks = (await listSpareDisks(cluster)).filter(({ id }) => id === 'disk-1');
    return disks.length === cluster.hosts.length && disks;
  });

/** Waits until all data has three copies, all daemons run, and no disk is being removed. */
export const untilStorageIsHealthy = ({ api }: Cluster, withinMs = 5 * MINUTE): Promise<StorageStatus> => {
  const requireHealthy = async (): Promise<StorageStatus> => {
    const status = await api.storage.status.query();
    const { state, health, hosts } = status;
    const isSettled = hosts.every(({ disks }) => disks.every((disk) => ['up', 'incomplete'].includes(disk.state)));
    const hasMonitors = hosts.filter(({ monitor }) => monitor === 'up').length === 3;
    if (state === 'enabled' && health === 'healthy' && isSettled && hasMonitors) return status;
    throw new Error(JSON.stringify({ state, health, hosts }));
  };
  return until('replicated storage is healthy', requireHealthy, withinMs);
};

/** Sets up replicated storage with one disk on each host. */
export const enableStorage = async (cluster: Cluster): Promise<void> => {
  await cluster.api.storage.enable.mutate({ disks: await selectFirstDisks(cluster), ...SETTINGS });
  await untilStorageIsHealthy(cluster);
};

/** Cancels the removal of a host's last disks. A disk that was down could be marked without a replacement. */
const keepLastDisks = async ({ api }: Cluster): Promise<true> => {
  for (const { disks } of (await api.storage.status.query()).hosts) {
    const last = disks.every(({ state }) => state === 'removing' || state === 'incomplete') ? disks : [];
    for (const { osd } of last.filter(({ state }) => state === 'removing'))
      await attempt(`keep osd.${osd}`, () => api.storage.keepDisk.mutate({ osd }));
  }
  return true;
};

export const storage: Workload = {
  name: 'replicated storage',
  everyMs: 10 * SECOND,
  install: [installVms, installHostService],
  start: async (cluster, random) => {
    const { api } = cluster;
    watchHostSafety(cluster);
    const updater = createUpdater(cluster);
    const firstDisks = await selectFirstDisks(cluster);
    // The other runs set the storage up during the faults.
    if (random.next() < 0.6) await enableStorage(cluster);
    /** Starts or resumes the set-up. Returns the status once it has finished. */
    const enable = async (): Promise<StorageStatus | null> => {
      const status = await attempt(null, () => api.storage.status.query());
      if (status === null || status.state === 'enabled') return status;
      await attempt('enable storage', () => api.storage.enable.mutate({ disks: firstDisks, ...SETTINGS }));
      return null;
    };
    const add = async (replaces?: number): Promise<unknown> => {
      const spares = await listSpareDisks(cluster);
      if (spares.length === 0) return null;
      return api.storage.addDisks.mutate({ disks: [random.pick(spares)], replaces, acceptWarnings: true });
    };
    const changes: readonly ((osd: number) => Promise<unknown>)[] = [
      () => attempt('add a disk', add),
      (osd) => attempt(`replace osd.${osd}`, () => add(osd)),
      (osd) => attempt(`remove osd.${osd}`, () => api.storage.removeDisk.mutate({ osd })),
      (osd) => attempt(`keep osd.${osd}`, () => api.storage.keepDisk.mutate({ osd })),
      () => (random.next() < 0.5 ? updater.update() : updater.attend()),
    ];
    return {
      step: async () => {
        const disks = (await enable())?.hosts.flatMap((host) => host.disks) ?? [];
        if (disks.length > 0) await random.pick(changes)(random.pick(disks).osd);
      },
      finish: async () => {
        await until('replicated storage is enabled', enable, 15 * MINUTE);
        await until('Ceph responds', async () => (await api.storage.status.query()).capacity);
        await until('each host keeps a disk', () => keepLastDisks(cluster));
        await updater.finish();
      },
      verify: async () => {
        await untilInService(cluster);
        await untilStorageIsHealthy(cluster, 10 * MINUTE);
        await until('Ceph has no flags left', () => [...cephClusters.values()].every(({ flags }) => flags.size === 0));
      },
    };
  },
};
