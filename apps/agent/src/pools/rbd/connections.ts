/**
 * Keeps one Ceph configuration file for each RBD pool of this node. The file contains the pool's key, so that the key
 * is on no command line, and so that VMs can start after a reboot while no replica is reachable.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { type CephConnection, cephConnectionRequest } from '@quorate/core/storage/rbd';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';
import type { AgentContext } from '../../context';

/** `conf` is the path of the configuration file. */
export type CephLogin = { readonly conf: string; readonly user: string };

/** How long a Ceph client tries to reach a monitor. Ceph's default is five minutes. */
export const CONNECT_TIMEOUT_SECONDS = 8;
const REQUEST_TIMEOUT_MS = 2_000;
/** After a failed request, the stored settings are used for this long, so that not every operation waits. */
const RETRY_DELAY_MS = 15_000;

const writeConfig = async (path: string, { monitors, user, secret }: CephConnection): Promise<void> => {
  const text = `[client.${user}]
mon_host = ${monitors.join(',')}
key = ${secret}
keyring = /dev/null
auth_client_required = cephx
client_mount_timeout = ${CONNECT_TIMEOUT_SECONDS}
admin_socket =
log_file =
`;
  if ((await readFileIfExists(path)) === text) return;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeFileAtomic(path, text, { mode: 0o600 });
};

const noKeyError = (pool: PoolLocation, reason: string | undefined): AppError =>
  new AppError('POOL_UNUSABLE', {
    message: `this node does not have the Ceph key of storage pool ${pool.name}: ${reason}`,
    hint: `Check that the node is listed in "quorate pool show ${pool.name}" and can reach a replica.`,
  });

/** Creates the store of the configuration files. Its methods throw `POOL_UNUSABLE` if this node has no key. */
export const createCephConnections = (context: Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'signal'>) => {
  const { callReplica, clock, dir, signal } = context;
  const testDir = join(dir, 'ceph', 'tests');
  // An agent that was killed during a test has left a key behind.
  rmSync(testDir, { recursive: true, force: true });
  const getConfigPath = ({ name }: PoolLocation): string => join(dir, 'ceph', `${name}.conf`);
  const retryAtMs = new Map<string, number>();
  return {
    /** Returns the stored settings. */
    getLogin: (pool: PoolLocation): CephLogin => {
      const conf = getConfigPath(pool);
      const user = existsSync(conf) ? /^\[client\.(.+)\]/.exec(readFileSync(conf, 'utf8'))?.[1] : undefined;
      if (user === undefined) throw noKeyError(pool, 'no replica has sent it yet');
      return { conf, user };
    },
    /** Fetches the current settings from a replica. If that fails, the stored settings remain in use. */
    refresh: async (pool: PoolLocation): Promise<void> => {
      const path = getConfigPath(pool);
      if (existsSync(path) && clock.monotonic() < (retryAtMs.get(pool.name) ?? 0)) return;
      try {
        const requestSignal = withTimeout(signal, REQUEST_TIMEOUT_MS);
        await writeConfig(path, await callReplica(cephConnectionRequest, { pool: pool.name }, requestSignal));
      } catch (error) {
        if (!existsSync(path)) throw noKeyError(pool, errorChain(error)[0]);
        retryAtMs.set(pool.name, clock.monotonic() + RETRY_DELAY_MS);
      }
    },
    forget: (pool: PoolLocation): Promise<void> => rm(getConfigPath(pool), { force: true }),
    /** Provides a login for settings that are not saved yet, while `use` runs. */
    withTemporaryLogin: async <T>(connection: CephConnection, use: (login: CephLogin) => Promise<T>): Promise<T> => {
      const conf = join(testDir, randomHex(8));
      await writeConfig(conf, connection);
      return use({ conf, user: connection.user }).finally(() => rm(conf, { force: true }));
    },
  };
};
export type CephConnections = ReturnType<typeof createCephConnections>;
