/** Manages the disks of hosts and their NFS mounts. See packages/host/src/service/disks/DESIGN.md. */
import type { ListHostDisksOutput } from '@quorate/core/api/host-disks';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { getMountPoint } from '@quorate/core/hosts/disks';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import { renderUpdateMetrics } from '../../nodes/host-service/update-metrics';
import { toJobMutation } from '../../resources/api/writer';
import type { WipeDeps } from './deps';
import { checkDiskPoolDeletion, createDiskPool, deleteDiskPool, replaceDisk, wipeDisks } from './local-pools';
import { renderDiskMetrics } from './metrics';
import { extendPool, findMissingMounts, listNfsPools, mountNfs, unmountNfs } from './nfs';

type DisksContext = Pick<
  ServiceContext,
  'clock' | 'events' | 'gate' | 'logger' | 'observer' | 'signal' | 'untilServing'
>;
type ServiceDeps = WipeDeps & { readonly publishProblems: (problems: Partial<PublishedFacts>) => void };

const TICK_MS = 10_000;
const RETRY_MOUNT_MS = 60_000;
const METRICS_TIMEOUT_MS = 2_000;

/** Starts the loop that mounts NFS exports on new nodes. */
export const startHostDisks = (context: DisksContext, deps: ServiceDeps) => {
  startMounting(context, deps);
  const localDeps = { ...deps, events: context.events };
  return {
    /** Returns the metrics of the hosts with a current report, or an empty text if etcd cannot be read in time. */
    metricsText: async (): Promise<string> => {
      const signal = AbortSignal.timeout(METRICS_TIMEOUT_MS);
      const read = async () => {
        const records = await deps.readRecords(signal);
        const online = records.size === 0 ? [] : (await deps.listHosts(signal)).filter(({ isOnline }) => isOnline);
        return online.flatMap(({ name }) => records.get(name) ?? []).filter(({ problem }) => problem === null);
      };
      return read().then(
        async (records) =>
          records.length === 0 ? '' : (await renderDiskMetrics(records)) + (await renderUpdateMetrics(records)),
        () => '',
      );
    },
    api: {
      /** Asks the host for its disks. Throws `NOT_FOUND`, and the errors of the call. */
      list: async (name: string, signal: AbortSignal): Promise<ListHostDisksOutput> => {
        findHost(await deps.listHosts(signal), name);
        const { mounts, ...disks } = await deps.calls(name).call('listDisks', {}, signal);
        const paths = (await deps.pools.known(signal)).flatMap(({ place, nodes }) =>
          nodes.includes(name) ? [place.path] : [],
        );
        const withPool = mounts.map((mount) => ({ ...mount, isRegistered: paths.includes(getMountPoint(mount.pool)) }));
        return { name, ...disks, mounts: withPool };
      },
      createPool: createDiskPool.bind(null, localDeps),
      replace: replaceDisk.bind(null, localDeps),
      wipe: wipeDisks.bind(null, localDeps),
      checkDeletePool: checkDiskPoolDeletion.bind(null, localDeps),
      deletePool: deleteDiskPool.bind(null, localDeps),
      mountNfs: mountNfs.bind(null, deps),
      unmountNfs: unmountNfs.bind(null, deps),
    },
  };
};
export type HostDisksService = ReturnType<typeof startHostDisks>;

/** Every replica reports the missing mounts, and the leader creates them. */
const startMounting = (context: DisksContext, deps: ServiceDeps): void => {
  const { clock, gate, logger, observer } = context;
  const retryAt = new Map<string, number>();
  const run = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    const hasHosts = (await deps.readRecords(signal)).size > 0;
    const missing = hasHosts ? await findMissingMounts(deps, signal) : [];
    deps.publishProblems({ HOST_NFS_NOT_MOUNTED: missing });
    if (missing.length === 0) return retryAt.clear();
    if (!gate.isOpen() || !observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    for (const pool of await listNfsPools(deps, signal)) {
      const { name } = pool.place;
      const nodes = missing.flatMap((entry) => (entry.pool === name ? [entry.host] : []));
      if (nodes.length === 0 || (retryAt.get(name) ?? 0) > clock.monotonic()) continue;
      const skipped = await extendPool(deps, { pool, nodes }, toJobMutation('quorate', signal));
      if (skipped.length === 0) continue;
      logger.warn({ pool: name, skipped }, 'an NFS export could not be added to some nodes');
      retryAt.set(name, clock.monotonic() + RETRY_MOUNT_MS);
    }
  };
  const pause = { until: observer.changes, unless: () => retryAt.size > 0 };
  runLoop({ name: 'nfs-mounts', everyMs: TICK_MS, pause, signal: context.signal, logger, run });
};
