/** How the models of Ceph's clients reach the monitors. */
import { readFile } from 'node:fs/promises';
import { CONNECT_TIMEOUT_SECONDS } from '@quorate/host/rados/client';
import { getCurrentProcess } from '../../kernel/host';
import { sleep, world } from '../../kernel/world';
import { type CephCluster, cephClusters } from './cluster';
import { CephError, type Client, getPool } from './pool';

const POLL_MS = 500;

/** Returns true for an error of Ceph or of a system call, and false for a bug of a model. */
export const isFailure = (error: unknown): boolean =>
  error instanceof CephError || (error as NodeJS.ErrnoException).syscall !== undefined;

const findSetting = (text: string, name: string): string => new RegExp(`^${name} = (.*)`, 'm').exec(text)?.[1] ?? '';

export const readSetting = async (conf: string, name: string): Promise<string> =>
  findSetting(await readFile(conf, 'utf8'), name);

/** Returns the first truthy result, or undefined after the timeout. */
export const poll = async <T>(timeoutMs: number, find: () => T | undefined): Promise<T | undefined> => {
  await sleep(world.random.between(1, 10));
  for (const endMs = world.nowMs + timeoutMs; world.nowMs < endMs; await sleep(POLL_MS)) {
    const found = find();
    if (found) return found;
  }
  return undefined;
};

export const isAuthorized = ({ users }: CephCluster, login: Client['login']): boolean =>
  login === null || users.get(`client.${login.user}`) === login.key;

/** Connects the current process to one of the monitors that a configuration file lists. Throws a `CephError`. */
export const connect = async (conf: string): Promise<Client> => {
  const { host } = getCurrentProcess();
  const text = await readFile(conf, 'utf8');
  const user = /^\[client\.(.+)]/.exec(text)?.[1];
  const login = user === undefined ? null : { user, key: findSetting(text, 'key') };
  const addresses: string[] = findSetting(text, 'mon_host').match(/\d+(\.\d+){3}/g) ?? [];
  const responds = (ceph: CephCluster) =>
    !ceph.trapsClients(host) &&
    ceph.listReachable(host, { isRead: true }).some(({ address }) => addresses.includes(address));
  const ceph = await poll(CONNECT_TIMEOUT_SECONDS * 1_000, () => [...cephClusters.values()].find(responds));
  if (ceph === undefined) {
    // A monitor whose disk hangs accepts the login, so the client fails only when it looks up its pool.
    const isLoggedIn = [...cephClusters.values()].some((other) => other.trapsClients(host));
    throw new CephError('ETIMEDOUT', isLoggedIn ? 'error opening pool' : 'error connecting');
  }
  if (!isAuthorized(ceph, login)) throw new CephError('EACCES', 'handle_auth_bad_method');
  return getPool(ceph).createClient(login);
};
