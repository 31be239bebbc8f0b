// Detects TCP connections that were orphaned by a change of this host's IP address.

import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { isAssignedAddress } from './bindable';
import { parseProcAddress } from './open-connections';

const ESTABLISHED = '01';

/**
 * Creates a function that checks whether a connection from or to a TCP port uses a local address that this host no
 * longer has. The kernel keeps such connections, and their users notice only after minutes.
 *
 * The check returns false if /proc is not available. After a check finds only current addresses, the connection tables
 * are not read again until the host's addresses change.
 */
export const createDeadConnectionDetector = () => {
  let lastCleanAddresses = '';
  return async (port: number): Promise<boolean> => {
    const present = new Set(
      Object.values(networkInterfaces()).flatMap((entries) => (entries ?? []).map(({ address }) => address)),
    );
    const addresses = [...present].join(' ');
    if (addresses === lastCleanAddresses) return false;
    const tables = await Promise.all(
      ['/proc/net/tcp', '/proc/net/tcp6'].map((file) => readFile(file, 'utf8').catch(() => '')),
    );
    const suspects = new Set(
      tables
        .flatMap((table) => parseLocalAddresses(table, port))
        .filter((address) => !present.has(address) && !address.startsWith('127.')),
    );
    lastCleanAddresses = suspects.size === 0 ? addresses : '';
    for (const address of suspects) if (!(await isAssignedAddress(address))) return true;
    return false;
  };
};

/**
 * Returns the local addresses of the established connections from or to a port. `table` is the text of /proc/net/tcp or
 * tcp6, whose first columns are the slot, local address, remote address and state.
 */
export const parseLocalAddresses = (table: string, port: number): string[] =>
  table.split('\n').flatMap((line) => {
    const [, local = '', remote = '', state] = line.trim().split(/\s+/);
    const usesPort = [local, remote].some((endpoint) => Number.parseInt(endpoint.split(':')[1] ?? '', 16) === port);
    return state === ESTABLISHED && usesPort ? [parseProcAddress(local)] : [];
  });
