/**
 * Keeps one Ceph configuration file for each RBD pool of this node. The file contains the pool's key, so that the key
 * is on no command line, and so that VMs can start after a reboot while no replica is reachable. Each file has one
 * long-lived client.
 */

import { existsSync, readFileSync, rmSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { type CephConnection, cephConnectionRequest } from '@quorate/core/storage/rbd';
import { isTransientError } from '@quorate/core/vms/transient-error';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { CONNECT_TIMEOUT_SECONDS, createRadosClient, type RadosClient } from '@quorate/host/rados/client';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';
import type { AgentContext } from '../../context';

/** `conf` is the path of the configuration file. */
export type CephLogin = { readonly conf: string; readonly user: string; readonly client: RadosClient };

/** Ceph may have to create the node's key for the first request, which has no stored settings to fall back on. */
const REQUEST_TIMEOUT_MS = { first: 10_000, later: 2_000 };
/** After a failed request, the stored settings are used for this long, so that not every operation waits. */
const RETRY_DELAY_MS = 15_000;

export const getConfigPath = (agentDir: string, { name }: PoolLocation): string =>
  join(agentDir, 'ceph', `${name}.conf`);

/** Returns true if the file has changed. QEMU gets the same timeouts as the RADOS client, which explains them. */
const writeConfig = async (path: string, { monitors, user, secret }: CephConnection): Promise<boolean> => {
  const text = `[client.${user}]
mon_host = ${monitors.join(',')}
key = ${secret}
keyring = /dev/null
auth_client_required = cephx
client_mount_timeout = ${CONNECT_TIMEOUT_SECONDS}
ms_connection_idle_timeout = 10
mon_client_ping_interval = 1
admin_socket =
log_file =
`;
  if ((await readFileIfExists(path)) === text) return false;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeFileAtomic(path, text, { mode: 0o600 });
  return true;
};

const noKeyError = (pool: PoolLocation, reason: string | undefined, isFinal = true): AppError =>
  new AppError('POOL_UNUSABLE', {
    message: `this host does not have the Ceph key of storage pool ${pool.name}: ${reason}`,
    hint: advice`Check that the host is listed in ${step('show-pool', pool.name)} and can reach the control plane.`,
    data: { isFinal },
  });

/** Creates the store of the configuration files. Its methods throw `POOL_UNUSABLE` if this node has no key. */
export const createCephConnections = (context: Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'signal'>) => {
  const { callReplica, clock, dir, signal } = context;
  const testDir = join(dir, 'ceph', 'tests');
  // An agent that was killed during a test has left a key behind.
  rmSync(testDir, { recursive: true, force: true });
  const clients = new Map<string, RadosClient>();
  const retryAtMs = new Map<string, number>();
  return {
    /** Returns the stored settings. */
    getLogin: (pool: PoolLocation): CephLogin => {
      const conf = getConfigPath(dir, pool);
      const user = existsSync(conf) ? /^\[client\.(.+)\]/.exec(readFileSync(conf, 'utf8'))?.[1] : undefined;
      if (user === undefined) throw noKeyError(pool, 'no control plane host has sent it yet');
      const client = clients.get(pool.name) ?? createRadosClient(conf, signal);
      clients.set(pool.name, client);
      return { conf, user, client };
    },
    /** Fetches the current settings from a replica. If that fails, the stored settings remain in use. */
    refresh: async (pool: PoolLocation): Promise<void> => {
      const path = getConfigPath(dir, pool);
      if (existsSync(path) && clock.monotonic() < (retryAtMs.get(pool.name) ?? 0)) return;
      try {
        const requestSignal = withTimeout(signal, REQUEST_TIMEOUT_MS[existsSync(path) ? 'later' : 'first']);
        const connection = await callReplica(cephConnectionRequest, { pool: pool.name }, requestSignal);
        if (await writeConfig(path, connection)) clients.get(pool.name)?.disconnect();
      } catch (error) {
        if (!existsSync(path)) throw noKeyError(pool, errorChain(error)[0], !isTransientError(toAppError(error)));
        retryAtMs.set(pool.name, clock.monotonic() + RETRY_DELAY_MS);
      }
    },
    forget: async (pool: PoolLocation): Promise<void> => {
      await rm(getConfigPath(dir, pool), { force: true });
      clients.get(pool.name)?.disconnect();
    },
    /** Provides a login for settings that are not saved yet, while `use` runs. */
    withTemporaryLogin: async <T>(connection: CephConnection, use: (login: CephLogin) => Promise<T>): Promise<T> => {
      const conf = join(testDir, randomHex(8));
      await writeConfig(conf, connection);
      const client = createRadosClient(conf, signal);
      return use({ conf, user: connection.user, client }).finally(() => {
        client.disconnect();
        return rm(conf, { force: true });
      });
    },
  };
};
export type CephConnections = ReturnType<typeof createCephConnections>;
