/**
 * Makes a loopback port of one network namespace available at the same address in another. Two socat processes carry
 * the traffic over a Unix socket. pasta cannot do this, because it listens on all of the host's addresses when it
 * forwards ports that were not known at its start.
 */
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Child, type ProcessGroup, sendSignal } from './processes';

type Port = { readonly protocol: 'tcp' | 'udp'; readonly address: string; readonly port: number };
type RelayOptions = {
  readonly group: ProcessGroup;
  /** The directory for the Unix sockets and the log. */
  readonly dir: string;
  /** The command prefixes that enter the namespaces of the clients and of the server. */
  readonly clientSide: readonly string[];
  readonly serverSide: readonly string[];
};

const POLL_MS = 250;
/** The states of a listening TCP socket and of an unconnected UDP socket in /proc/net. */
const LISTENING_STATES = { tcp: '0A', udp: '07' } as const;
/** `-t` keeps a half-closed connection open, and `-T` ends an idle UDP flow. Type 5 preserves datagram boundaries. */
const SOCAT_OPTIONS = {
  tcp: { flags: ['-t', '3600'], listen: ',backlog=1024,nodelay', connect: ',nodelay', unix: '' },
  udp: { flags: ['-T', '30', '-b', '65535'], listen: '', connect: '', unix: ',type=5' },
} as const;

/** Starts the relay for one port. Stopping the returned processes leaves established TCP connections open. */
export const startRelay = ({ protocol, address, port }: Port, options: RelayOptions): readonly Child[] => {
  const { flags, listen, connect, unix } = SOCAT_OPTIONS[protocol];
  const socket = `${protocol}-${address}-${port}.sock${unix}`;
  const start = (enter: readonly string[], from: string, to: string) =>
    options.group.start({
      command: [...enter, 'env', '-C', options.dir, 'socat', ...flags, from, to],
      env: process.env,
      logFile: path.join(options.dir, 'relays.log'),
      deathSignal: 'SIGKILL',
    });
  const children = [
    start(
      options.serverSide,
      `unix-listen:${socket},fork,unlink-early,backlog=1024`,
      `${protocol}4:${address}:${port}${connect}`,
    ),
    start(
      options.clientSide,
      `${protocol}4-listen:${port},bind=${address},fork,reuseaddr${listen}`,
      `unix-connect:${socket},retry=20,interval=0.1`,
    ),
  ];
  // socat forks for each client, and nothing closes a UDP flow.
  if (protocol === 'udp')
    for (const { pid, exited } of children) if (pid > 0) void exited.then(() => sendSignal(-pid, 'SIGKILL'));
  return children;
};

/** Relays every port that is bound to `address` in the network namespace of the process `pid`, until `signal` aborts. */
export const relayBoundPorts = async (
  { pid, address }: { readonly pid: number; readonly address: string },
  options: RelayOptions,
  signal: AbortSignal,
): Promise<void> => {
  const relays = new Map<string, readonly Child[]>();
  while (!signal.aborted) {
    const ports = await readBoundPorts(pid, address);
    if (signal.aborted) return;
    for (const [key, children] of relays) {
      if (ports.has(key) && children.every((child) => child.exit() === null)) continue;
      for (const child of children) child.signal('SIGKILL');
      relays.delete(key);
    }
    for (const [key, port] of ports) if (!relays.has(key)) relays.set(key, startRelay(port, options));
    await sleep(POLL_MS, undefined, { ref: false });
  }
};

const readBoundPorts = async (pid: number, address: string): Promise<ReadonlyMap<string, Port>> => {
  const hexAddress = Buffer.from(address.split('.').map(Number)).reverse().toString('hex').toUpperCase();
  const ports = new Map<string, Port>();
  for (const protocol of ['tcp', 'udp'] as const) {
    const table = await readFile(`/proc/${pid}/net/${protocol}`, 'utf8').catch(() => '');
    const pattern = new RegExp(`: ${hexAddress}:(\\w{4}) 0{8}:0{4} ${LISTENING_STATES[protocol]} `, 'g');
    for (const [, hexPort = ''] of table.matchAll(pattern))
      ports.set(protocol + hexPort, { protocol, address, port: Number.parseInt(hexPort, 16) });
  }
  return ports;
};
