import { readdir, readFile, readlink } from 'node:fs/promises';
import { isIP } from 'node:net';
import type { Endpoint } from './addresses';

/** Who holds a connection open, as the other end names itself. */
export type OpenConnection = { readonly address: string; readonly port: number };

const ESTABLISHED = '01';
const INODE_FIELD = 9;

/** The established connections to a listener on this host, as the Linux kernel lists them. None where it does not. */
export const connectionsTo = async (listener: Endpoint): Promise<readonly OpenConnection[]> =>
  (await readTables()).flatMap((table) => parseConnections(table, listener));

/** The established connections of a process in this network namespace. None if its descriptors cannot be read. */
export const connectionsOf = async (pid: number): Promise<readonly { readonly local: OpenConnection; readonly remote: OpenConnection }[]> => {
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  const targets = new Set(await Promise.all(descriptors.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => ''))));
  return (await readTables()).flatMap(parseTable).filter(({ inode }) => targets.has(`socket:[${inode}]`));
};

const readTables = (): Promise<string[]> => Promise.all(['/proc/self/net/tcp', '/proc/self/net/tcp6'].map((file) => readFile(file, 'utf8').catch(() => '')));

/** From the text of such a table: "sl local_address rem_address st …", addresses as 32-bit words in the order of the host, which is little-endian. */
export const parseConnections = (table: string, { host, port }: Endpoint): readonly OpenConnection[] => {
  // Replicas that share a host can use the same port on different addresses.
  const isOneAddress = isIP(host) !== 0 && host !== '0.0.0.0' && host !== '::';
  return parseTable(table).flatMap(({ local, remote }) => (local.port === port && (!isOneAddress || local.address === host) ? [remote] : []));
};

const parseTable = (table: string) =>
  table.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    const [, local = '', remote = '', state] = fields;
    if (state !== ESTABLISHED) return [];
    return [
      { local: { address: addressIn(local), port: portIn(local) }, remote: { address: addressIn(remote), port: portIn(remote) }, inode: fields[INODE_FIELD] },
    ];
  });

const portIn = (end: string): number => Number.parseInt(end.split(':')[1] ?? '', 16);

const addressIn = (end: string): string => {
  const words = (end.split(':')[0] ?? '').match(/.{8}/g) ?? [];
  const bytes = words.flatMap((word) => [...Buffer.from(word, 'hex')].reverse());
  if (bytes.length === 4) return bytes.join('.');
  const isMapped = bytes.slice(0, 10).every((byte) => byte === 0) && bytes[10] === 0xff && bytes[11] === 0xff;
  if (isMapped) return bytes.slice(12).join('.');
  const groups = Array.from({ length: 8 }, (_, at) => ((bytes[2 * at] ?? 0) * 256 + (bytes[2 * at + 1] ?? 0)).toString(16));
  // The URL parser writes IPv6 in its one short form.
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
};
