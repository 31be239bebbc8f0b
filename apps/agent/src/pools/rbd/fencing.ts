/**
 * Records the Ceph clients of each QEMU process in Ceph itself, and blocklists the clients of a VM's earlier processes
 * before the VM starts again. QEMU has one client for each open image. See "Fencing" in DESIGN.md.
 */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { listOpenedVolumes } from '@quorate/core/placement/devices';
import { getOwnedVolumes, type PoolLocation, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import type { AgentContext } from '../../context';
import type { Run } from '../driver';
import { isFull, requireNotFull } from './ceph-status';
import { type CephTools, createCephTools } from './ceph-tools';
import type { CephConnections } from './connections';
import { EXITED_CLIENT_SECONDS } from './images';

/** A recorded client. `key` is its omap key in a RADOS object. */
type Client = {
  readonly ceph: CephTools;
  readonly key: string;
  readonly run: string;
  readonly volume: string;
  readonly address: string;
};
type FencingContext = Pick<AgentContext, 'clock' | 'logger' | 'searchPath' | 'signal'>;

/** A frozen process can continue at any time, so Ceph's default of one hour is not enough. */
const FENCE_SECONDS = 5 * 365 * 86_400;
const IDENTIFY = { attempts: 10, intervalMs: 300 };

/** The records are spread over 256 objects by the VM's ID. */
const getObjectName = ({ id }: VmSpec): string => `quorate.clients.${id.slice(0, 2)}`;

const isRbdVolume = ({ pool }: Volume): boolean => pool.type === 'rbd';

const listPools = (spec: VmSpec): PoolLocation[] => {
  const volumes = [...getOwnedVolumes(spec), ...listOpenedVolumes(spec)].filter(isRbdVolume);
  return [...new Map(volumes.map(({ pool }) => [pool.name, pool])).values()];
};

const readClients = async (ceph: CephTools, spec: VmSpec): Promise<Client[]> =>
  (await ceph.listKeys(getObjectName(spec), `${spec.id} `)).map((key) => {
    const [, run = '', volume = '', address = ''] = key.split(' ');
    return { ceph, key, run, volume, address };
  });

const forgetClient = ({ ceph, key }: Client, spec: VmSpec) => ceph.removeKey(getObjectName(spec), key);

const isConnected = async ({ ceph, volume, address }: Client): Promise<boolean> =>
  (await ceph.listWatchers(volume)).includes(address);

const inUseError = ({ volume, address }: Pick<Client, 'volume' | 'address'>): AppError =>
  new AppError('IN_USE', {
    message: `volume ${volume} is in use by the Ceph client ${address}`,
    hint: 'Stop the process on that host. If the process has already exited, retry after 30 seconds.',
    data: { isFinal: false },
  });

/**
 * The next client would break the lock itself, but it would first wait for the owner and blocklist it a second time. A
 * full pool would block this write, and with it the deletion of the VM.
 */
const evictClient = async ({ ceph, volume, address }: Client, seconds: number): Promise<void> => {
  await ceph.blocklist(address, seconds);
  if (!(await isFull(ceph))) await ceph.breakLock(volume, address);
};

const fenceClient = async (client: Client, spec: VmSpec): Promise<void> => {
  await evictClient(client, FENCE_SECONDS).catch((error: unknown) => {
    const { code, message, hint, steps, data } = toAppError(error);
    const failure = `failed to blocklist the previous Ceph client ${client.address} of VM ${spec.name}`;
    throw new AppError(code, { message: `${failure}: ${message}`, hint, steps, data });
  });
  await forgetClient(client, spec);
};

/** Implements `PoolActivation` and `PoolFencing` for RBD volumes. The methods throw `POOL_UNUSABLE` or `POOL_FULL`. */
export const createRbdFencing = (
  { clock, logger, searchPath, signal }: FencingContext,
  connections: CephConnections,
) => {
  const releases = new Map<string, { readonly spec: VmSpec; readonly done: Promise<unknown> }>();
  const connect = async (pool: PoolLocation): Promise<CephTools> => {
    await connections.refresh(pool);
    return createCephTools(pool, searchPath, () => connections.getLogin(pool));
  };
  const listClients = async (spec: VmSpec): Promise<Client[]> =>
    (await Promise.all(listPools(spec).map(async (pool) => readClients(await connect(pool), spec)))).flat();
  const requireWritablePools = async (spec: VmSpec): Promise<void> => {
    for (const pool of listPools(spec)) await requireNotFull(await connect(pool));
  };

  /** QEMU does not report its address, so its client is identified as the only new watcher of the image. */
  const watchVolume = async ({ name: run, spec }: Run, { pool, name: volume }: Volume) => {
    const ceph = await connect(pool);
    const before = await ceph.listWatchers(volume);
    return async (): Promise<unknown> => {
      for (let attempt = 0; attempt < IDENTIFY.attempts; attempt += 1) {
        const added = (await ceph.listWatchers(volume)).filter((address) => !before.includes(address));
        if (added.length === 1) return ceph.addKey(getObjectName(spec), [spec.id, run, volume, ...added].join(' '));
        await clock.sleep(IDENTIFY.intervalMs, signal);
      }
      throw new AppError('IN_USE', {
        message: `another Ceph client opened volume ${volume} at the same time as VM ${spec.name}`,
        data: { isFinal: false },
      });
    };
  };

  return {
    /** Fetches the current keys of the VM's pools, and checks that Ceph responds and is not full. */
    activate: async (spec: VmSpec): Promise<void> =>
      void (await Promise.all([listClients(spec), requireWritablePools(spec)])),
    requireNotFull: requireWritablePools,
    fence: async (spec: VmSpec, confirm: () => Promise<void>): Promise<void> => {
      await releases.get(spec.id)?.done;
      const [clients] = await Promise.all([listClients(spec), requireWritablePools(spec)]);
      if (clients.length === 0) return;
      // The list is read first, so that a node that is delayed here cannot blocklist a later process.
      if (spec.ha) await confirm();
      else for (const client of clients) if (await isConnected(client)) throw inUseError(client);
      await Promise.all(clients.map((client) => fenceClient(client, spec)));
      const addresses = clients.map(({ address }) => address);
      logger.info({ vm: spec.name, addresses }, 'blocklisted the previous Ceph clients of a VM');
    },
    record: async <T>(run: Run, volumes: readonly Volume[], open: () => Promise<T>): Promise<T> => {
      const recorders = await Promise.all(volumes.filter(isRbdVolume).map((volume) => watchVolume(run, volume)));
      const result = await open();
      await Promise.all(recorders.map((record) => record()));
      return result;
    },
    requireNoOtherRun: async ({ name, spec }: Run): Promise<void> => {
      const other = (await listClients(spec)).find(({ run }) => run !== name);
      if (other !== undefined) throw inUseError(other);
    },
    release: ({ name, spec }: Run): void => {
      const releaseClient = async (client: Client): Promise<void> => {
        // A killed process would keep its lock and its watch for 30 seconds.
        if (await isConnected(client)) await evictClient(client, EXITED_CLIENT_SECONDS);
        await forgetClient(client, spec);
      };
      const done: Promise<unknown> = listClients(spec)
        .then((clients) => Promise.all(clients.filter(({ run }) => run === name).map(releaseClient)))
        .catch((err: unknown) => logger.warn({ vm: spec.name, err }, 'failed to release the Ceph clients of a VM'))
        .finally(() => releases.get(spec.id)?.done === done && releases.delete(spec.id));
      releases.set(spec.id, { spec, done });
    },
    /** Resolves when the calls of `release` so far have finished for the VMs in a pool. */
    waitForReleases: (pool: PoolLocation): Promise<unknown> =>
      Promise.all(
        [...releases.values()]
          .filter(({ spec }) => listPools(spec).some(({ name }) => name === pool.name))
          .map(({ done }) => done),
      ),
  };
};
export type RbdFencing = ReturnType<typeof createRbdFencing>;
