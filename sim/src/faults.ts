/** The faults of a simulation. Each one starts when it is called, and returns the function that ends it. */
import type { Server } from './cluster/server';
import type { Host, Process } from './kernel/host';
import { addNetworkFault, type Network, type NetworkFault } from './kernel/network';
import { cancel, schedule, type Task, world } from './kernel/world';
import { cephClusters } from './models/ceph/cluster';
import { note, record } from './timeline';

export type Repair = () => void;

/** Records the start and the end of a fault in the timeline. Without `repair`, the fault needs no repair. */
export const inject = (host: Host | null, description: string, repair?: Repair): Repair => {
  const subject = host?.name ?? 'all';
  record.faultCount += 1;
  note(`FAULT: ${description}`, subject);
  return () => {
    if (repair !== undefined) note(`repaired: ${description}`, subject);
    repair?.();
  };
};

export const cutPower = (...hosts: readonly Host[]): Repair => {
  const repair = inject(hosts.length === 1 ? (hosts[0] ?? null) : null, 'power cut', () => {
    for (const host of hosts) host.powerOn();
  });
  for (const host of hosts) host.powerOff();
  return repair;
};

export const freezeHost = (host: Host): Repair => inject(host, 'the host freezes', host.freeze());

/** A service or its supervisor restarts the process. */
export const killProcess = (process: Process): Repair => {
  const repair = inject(process.host, `${process.name} is killed`);
  process.kill();
  return repair;
};

export const freezeProcess = (process: Process): Repair =>
  inject(process.host, `${process.name} freezes`, process.freeze());

/** Drops the packets that a host sends, receives or both. With `network`, its link to the other network keeps working. */
export const isolate = (
  host: Host,
  direction: 'both' | 'outgoing' | 'incoming' = 'both',
  { network }: { readonly network?: Network } = {},
): Repair => {
  const matches = (from: Host, to: Host) =>
    (from === host && direction !== 'incoming') || (to === host && direction !== 'outgoing');
  const description = `${direction === 'both' ? 'all' : direction} ${network ? `${network} ` : ''}packets are lost`;
  return inject(host, description, addNetworkFault({ isCut: true, matches, network }));
};

/** By default, a fault of a link affects both networks and both directions. `isOneWay` affects only what `a` sends. */
type LinkOptions = { readonly network?: Network | undefined; readonly isOneWay?: boolean };
type LinkEffect = Pick<NetworkFault, 'isCut' | 'sparesPings' | 'lossRate' | 'dropsLargeFrames'> & {
  readonly share: string;
};

/** Without `b`, the fault affects all links of `a`. */
const breakLink = (
  a: Host,
  b: Host | null,
  { network, isOneWay, share, ...effect }: LinkOptions & LinkEffect,
): Repair => {
  const isOutgoing = (from: Host, to: Host) => from === a && to === (b ?? to);
  const matches = (from: Host, to: Host) => isOutgoing(from, to) || (!isOneWay && isOutgoing(to, from));
  const path = `${isOneWay ? 'to' : 'to and from'} ${b?.name ?? 'all hosts'}`;
  const description = `${share} ${network ? `${network} ` : ''}packets ${path} are lost`;
  return inject(a, description, addNetworkFault({ ...effect, matches, network }));
};

export const cutLink = (a: Host, b: Host, options: LinkOptions = {}): Repair =>
  breakLink(a, b, { ...options, isCut: true, share: 'all' });

/** Drops the traffic of Ceph between two hosts, but not their pings. */
export const blockCeph = (a: Host, b: Host): Repair =>
  breakLink(a, b, { network: 'storage', isCut: true, sparesPings: true, share: 'all TCP' });

/** Drops a share of the packets between two hosts. If `b` is null, all links of `a` are affected. */
export const losePackets = (a: Host, b: Host | null, options: LinkOptions & { readonly lossRate: number }): Repair =>
  breakLink(a, b, { ...options, share: `${100 * options.lossRate}% of the` });

/** Drops full-size packets between two hosts. If `b` is null, all links of `a` are affected. */
export const dropLargeFrames = (a: Host, b: Host | null, options: LinkOptions = {}): Repair =>
  breakLink(a, b, { ...options, dropsLargeFrames: true, share: 'large' });

export const cutAllLinks = (): Repair =>
  inject(null, 'all switches are down', addNetworkFault({ isCut: true, matches: () => true }));

/** Delays the packets that a host sends to other hosts. With `isLocal`, delays those between Quorate and etcd instead. */
export const delayPackets = (host: Host, delayMs: number, { isLocal = false } = {}): Repair => {
  const matches = (from: Host, to: Host) => from === host && (to === host) === isLocal;
  return inject(
    host,
    `${isLocal ? 'local' : 'outgoing'} packets are up to ${delayMs} ms late`,
    addNetworkFault({ delayMs, matches, network: isLocal ? 'management' : undefined }),
  );
};

/** Resets a share of the connections to a host's servers, including etcd, after the server has handled a request. */
export const loseReplies = (host: Host, lostReplies: number): Repair =>
  inject(
    host,
    `${100 * lostReplies}% of the replies are lost`,
    addNetworkFault({ lostReplies, matches: (from) => from === host }),
  );

export const jumpClock = (host: Host, offsetMs: number): Repair => {
  host.clockOffsetMs += offsetMs;
  return inject(host, `the clock jumps by ${offsetMs / 1_000} s`, () => {
    host.clockOffsetMs -= offsetMs;
  });
};

export const hangDisk = (host: Host): Repair => inject(host, 'the system disk hangs', host.disk.hang());

export const fillDisk = (host: Host): Repair => {
  host.disk.isFull = true;
  return inject(host, 'the system disk is full', () => {
    host.disk.isFull = false;
  });
};

/**
 * Injects a fault when a daemon first reaches a failpoint. By default, the daemon is killed.
 *
 * @param point - The failpoint's name, or a test of the name.
 * @returns `hasFired` reports whether that has happened. `repair` ends the fault, or prevents it.
 */
export const atFailpoint = (
  servers: readonly Server[],
  point: string | ((name: string) => boolean),
  fault: (daemon: Process) => Repair = killProcess,
) => {
  let repairFault: Repair | undefined;
  const disarm = (): void => {
    for (const { failpointHandlers } of servers) failpointHandlers.delete(onFailpoint);
  };
  const onFailpoint = (name: string, daemon: Process): void => {
    if (daemon.exit !== null || (typeof point === 'string' ? name !== point : !point(name))) return;
    disarm();
    note(`reaches the failpoint ${name}`);
    repairFault = fault(daemon);
  };
  for (const { failpointHandlers } of servers) failpointHandlers.add(onFailpoint);
  return { hasFired: () => repairFault !== undefined, repair: () => (repairFault ?? disarm)() };
};

/** Makes each write to the host's disks of replicated storage take this long. With an infinite time, they hang. */
export const slowDataDisk = (host: Host, latencyMs: number): Repair => {
  const osds = [...cephClusters.values()].flatMap((ceph) => ceph.osds.filter(({ process }) => process?.host === host));
  const setLatency = (ms: number): void => {
    for (const osd of osds) osd.latencyMs = ms;
  };
  setLatency(latencyMs);
  return inject(host, `the data disk takes ${latencyMs} ms for a write`, () => setLatency(0));
};

/** A list of times is used in turn, for an irregular rhythm. */
type Rhythm = Readonly<Record<'downMs' | 'upMs', number | readonly number[]>>;

/** Cuts a link and connects it again, over and over. If `b` is null, all links of `a` are affected. */
export const flapLink = (a: Host, b: Host | null, { downMs, upMs, ...options }: LinkOptions & Rhythm): Repair => {
  let connect: Repair | undefined;
  let next: Task | undefined;
  const pick = (times: Rhythm['upMs'], cycle: number): number =>
    typeof times === 'number' ? times : (times[cycle % times.length] as number);
  const cut = (cycle: number): void => {
    connect = breakLink(a, b, { ...options, isCut: true, share: 'all' });
    const recover = (): void => {
      connect?.();
      connect = undefined;
      next = schedule(pick(upMs, cycle), () => cut(cycle + 1), world.root);
    };
    next = schedule(pick(downMs, cycle), recover, world.root);
  };
  cut(0);
  return () => {
    cancel(next);
    connect?.();
  };
};

/**
 * Drops the packets of the open TCP connections between a host and all others, as a firewall does that has lost its
 * state. New connections work.
 */
export const silenceConnections = (host: Host): Repair => {
  const matches = (from: Host, to: Host) => from !== to && (from === host || to === host);
  const repair = addNetworkFault({ cutsConnectionsBeforeMs: world.nowMs, matches });
  return inject(host, 'the open connections are silent', repair);
};

/** Drops the packets of the TCP connections to one port of a host. Its own connections to other hosts keep working. */
export const blockPort = (host: Host, port: number): Repair =>
  inject(host, `port ${port} is blocked`, addNetworkFault({ cutsPort: port, matches: (_from, to) => to === host }));

/**
 * Sends SIGSTOP, after which Quorate restarts the process. `freezeProcess` instead models a process that gets no CPU
 * time or waits in the kernel, which nothing restarts.
 */
export const stopProcess = (process: Process): Repair => {
  process.kill('SIGSTOP');
  return inject(process.host, `${process.name} is stopped`, () => process.kill('SIGCONT'));
};
