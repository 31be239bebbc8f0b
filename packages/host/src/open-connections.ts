// Lists TCP connections by reading the Linux kernel's tables in /proc.

import { readdir, readFile, readlink } from 'node:fs/promises';
import { isIP } from 'node:net';
import { ipv6FromHex } from '@quorate/core/text/address';
import type { Endpoint } from './addresses';

/** The address and port of one end of a TCP connection. */
export type OpenConnection = { readonly address: string; readonly port: number };

/** An established connection. Its `inode` identifies it for as long as it is open. */
export type TcpConnection = {
  readonly local: OpenConnection;
  readonly remote: OpenConnection;
  readonly inode: string;
  /** The time until the kernel sends unacknowledged data again, or 0 if no data is waiting. */
  readonly retransmitInMs: number;
};
export type ConnectionEnds = Pick<TcpConnection, 'local' | 'remote'>;

const ESTABLISHED = '01';
const SYN_SENT = '02';
/** After this many attempts without an answer, the delay of the next one starts to matter. */
const BACKOFF_ATTEMPTS = 2;
const TIMER_FIELD = 5;
/** The retransmission timer, and the probe timer, which replaces it if this host's own firewall drops the data. */
const RESEND_TIMERS = ['01', '04'];
const MS_PER_TICK = 10;
const INODE_FIELD = 9;

/** Returns the remote ends of the established connections to a local listener. The list is empty without /proc. */
export const listConnectionsTo = async (listener: Endpoint): Promise<readonly OpenConnection[]> =>
  (await readTables()).flatMap((table) => parseConnections(table, listener));

/**
 * Returns the established connections of a process in this network namespace. The list is empty if the process's file
 * descriptors cannot be read.
 */
export const listProcessConnections = async (pid: number): Promise<readonly TcpConnection[]> => {
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  const targets = new Set(
    await Promise.all(descriptors.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => ''))),
  );
  return (await listConnections()).filter(({ inode }) => targets.has(`socket:[${inode}]`));
};

/** Returns all established connections in this network namespace. */
export const listConnections = async () => (await readTables()).flatMap(parseTable);

/** Returns the IPv4 connections and connection attempts in this network namespace that are in TCP's backoff. */
export const listWaitingConnections = async (): Promise<ConnectionEnds[]> =>
  parseWaitingConnections(await readFile('/proc/self/net/tcp', 'utf8'));

/** The seventh column counts retransmissions. The ninth counts the probes of a socket that could not send at all. */
export const parseWaitingConnections = (table: string): ConnectionEnds[] =>
  table.split('\n').flatMap((line) => {
    const [, local = '', remote = '', state, , , retransmissions = '', , probes] = line.trim().split(/\s+/);
    const attempts = Number.parseInt(retransmissions, 16) + Number(probes);
    const isWaiting = (state === ESTABLISHED || state === SYN_SENT) && attempts >= BACKOFF_ATTEMPTS;
    return isWaiting ? { local: parseEnd(local), remote: parseEnd(remote) } : [];
  });

const readTables = (): Promise<string[]> =>
  Promise.all(['/proc/self/net/tcp', '/proc/self/net/tcp6'].map((file) => readFile(file, 'utf8').catch(() => '')));

/**
 * Returns the remote ends of the connections to a listener, from the text of /proc/net/tcp or tcp6. The columns are "sl
 * local_address rem_address st …".
 */
export const parseConnections = (table: string, { host, port }: Endpoint): readonly OpenConnection[] => {
  // Replicas that share a host can use the same port on different addresses.
  const isSpecificAddress = isIP(host) !== 0 && host !== '0.0.0.0' && host !== '::';
  return parseTable(table).flatMap(({ local, remote }) =>
    local.port === port && (!isSpecificAddress || local.address === host) ? [remote] : [],
  );
};

const parseTable = (table: string): TcpConnection[] =>
  table.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    const [, local = '', remote = '', state] = fields;
    if (state !== ESTABLISHED) return [];
    const [timer = '', ticks = ''] = String(fields[TIMER_FIELD]).split(':');
    return [
      {
        local: parseEnd(local),
        remote: parseEnd(remote),
        inode: String(fields[INODE_FIELD]),
        retransmitInMs: RESEND_TIMERS.includes(timer) ? Number.parseInt(ticks, 16) * MS_PER_TICK : 0,
      },
    ];
  });

const parseEnd = (field: string): OpenConnection => ({
  address: parseProcAddress(field),
  port: Number.parseInt(field.split(':')[1] ?? '', 16),
});

/** The first 12 bytes of an IPv4-mapped IPv6 address (RFC 4291, section 2.5.5.2). */
const IPV4_MAPPED_PREFIX = Buffer.from('00000000000000000000ffff', 'hex');

/**
 * Parses the address of an "ADDRESS:PORT" field in /proc/net/tcp or /proc/net/tcp6. The kernel prints the address as
 * little-endian 32-bit words in hexadecimal. An IPv4-mapped address is returned as an IPv4 address.
 */
export const parseProcAddress = (field: string): string => {
  const bytes = Buffer.from(field.split(':')[0] ?? '', 'hex').swap32();
  const isIpv4 = bytes.length === 4 || bytes.subarray(0, IPV4_MAPPED_PREFIX.length).equals(IPV4_MAPPED_PREFIX);
  return isIpv4 ? bytes.subarray(-4).join('.') : ipv6FromHex(bytes.toString('hex'));
};
