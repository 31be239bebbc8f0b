import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { isOwnAddress } from './bindable';
import { parseProcAddress } from './open-connections';

const ESTABLISHED = '01';

/**
 * Each call: whether a connection from or to this TCP port is held by an address that this host has no more. The kernel keeps it, and whoever waits at it
 * notices after minutes. False where the system does not tell. While the addresses stay as they were when all connections had one of them, none is looked at.
 */
export const createDeadConnections = () => {
  let sound = '';
  return async (port: number): Promise<boolean> => {
    const present = new Set(
      Object.values(networkInterfaces()).flatMap((entries) => (entries ?? []).map(({ address }) => address)),
    );
    const addresses = [...present].join(' ');
    if (addresses === sound) return false;
    const tables = await Promise.all(
      ['/proc/net/tcp', '/proc/net/tcp6'].map((file) => readFile(file, 'utf8').catch(() => '')),
    );
    const doubtful = new Set(
      tables
        .flatMap((table) => localAddresses(table, port))
        .filter((address) => !present.has(address) && !address.startsWith('127.')),
    );
    sound = doubtful.size === 0 ? addresses : '';
    for (const address of doubtful) if (!(await isOwnAddress(address))) return true;
    return false;
  };
};

/** Local addresses of established connections, from the text of /proc/net/tcp or tcp6: number, local address, remote address, state … */
export const localAddresses = (table: string, port: number): string[] =>
  table.split('\n').flatMap((line) => {
    const [, local = '', remote = '', state] = line.trim().split(/\s+/);
    const isOurs = [local, remote].some((end) => Number.parseInt(end.split(':')[1] ?? '', 16) === port);
    return state === ESTABLISHED && isOurs ? [parseProcAddress(local)] : [];
  });
