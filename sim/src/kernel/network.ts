/** The simulated network: which hosts reach each other, how long packets take, and TCP on top of that. */
import type { Host, Process } from './host';
import { cancel, schedule, type Task, world } from './world';

/** Ceph uses the storage network, and everything else the management network. */
export type Network = 'management' | 'storage';

/** A fault of the network, which applies to every packet for which `matches` returns true. */
export type NetworkFault = {
  readonly matches: (from: Host, to: Host) => boolean;
  /** The only network that the fault affects. Default: both. */
  readonly network?: Network | undefined;
  /** The packets are dropped. */
  readonly isCut?: boolean;
  /** The packets of the TCP connections that were opened before this time are dropped. Later connections work. */
  readonly cutsConnectionsBeforeMs?: number;
  /** The packets of the TCP connections to this port are dropped. `matches` gets the client's host first. */
  readonly cutsPort?: number;
  /** Pings on this path always pass, as through a firewall. */
  readonly sparesPings?: boolean;
  /** The probability that a packet is dropped. */
  readonly lossRate?: number;
  /** Packets of more than `MAX_SMALL_PACKET_BYTES` are dropped. */
  readonly dropsLargeFrames?: boolean;
  /** The packets are delayed by up to this time. */
  readonly delayMs?: number;
  /** The probability that a server's response is lost, and its connection is reset. */
  readonly lostReplies?: number;
};

/** Bytes, a model's message, or the end of a connection. Messages must not be modified after they were sent. */
export type Packet = Buffer | { readonly message: unknown; readonly isLarge?: boolean } | 'end' | 'reset' | 'timeout';

export type TcpAddress = { readonly address: string; readonly port: number };

/** The limits of Linux's retransmission timeout, and the time after which the default `tcp_retries2` gives up. */
export const RETRANSMIT = { minMs: 200, maxMs: 120_000, giveUpMs: 924_000 };
/** Node.js sends ten keep-alive probes, one per second. */
const NODE_KEEP_ALIVE = { probes: 10, everyMs: 1_000 };

export const MAX_SMALL_PACKET_BYTES = 1_400;

const faults = new Set<NetworkFault>();
const endpointsByProcess = new WeakMap<Process, Set<Endpoint>>();

/** Returns the ends of connections that a process has not closed. */
export const listEndpoints = (process: Process): readonly Endpoint[] => [...(endpointsByProcess.get(process) ?? [])];

/** Called before a fault starts or ends, so that a model that draws its packets late can catch up. */
export const faultObservers = new Set<() => void>();

/** Applies a fault until the returned function is called. */
export const addNetworkFault = (fault: NetworkFault): (() => void) => {
  for (const observe of faultObservers) observe();
  faults.add(fault);
  return () => {
    for (const observe of faultObservers) observe();
    faults.delete(fault);
  };
};

const affects = (fault: NetworkFault, network: Network): boolean => (fault.network ?? network) === network;

/** Returns true if a packet from one host arrives at the other now. */
export const canSend = (from: Host, to: Host, network: Network = 'management'): boolean => {
  if (!from.isOn || !to.isOn || from.isFrozen || to.isFrozen) return false;
  for (const fault of faults)
    if (fault.isCut && from !== to && affects(fault, network) && fault.matches(from, to)) return false;
  return true;
};

/** Returns true if the hosts can exchange packets in both directions, as a new TCP connection requires. */
export const canConnect = (a: Host, b: Host, network?: Network): boolean =>
  canSend(a, b, network) && canSend(b, a, network);

/** Returns true if a firewall drops the connections from a client to a port of a server. */
export const isPortCut = (client: Host, server: Host, port: number | undefined): boolean => {
  for (const { cutsPort, matches } of faults)
    if (cutsPort !== undefined && cutsPort === port && matches(client, server)) return true;
  return false;
};

/**
 * Describes the path from one host to another, in that direction only.
 *
 * @returns `lossRate` is the share of small packets that are lost, which is 1 if `canSend` is false.
 */
export const getPathQuality = (from: Host, to: Host, network: Network = 'management') => {
  const quality = { lossRate: canSend(from, to, network) ? 0 : 1, dropsLargeFrames: false };
  for (const fault of faults) {
    if (from === to || !affects(fault, network) || !fault.matches(from, to)) continue;
    if (fault.lossRate) quality.lossRate += (1 - quality.lossRate) * fault.lossRate;
    if (fault.dropsLargeFrames) quality.dropsLargeFrames = true;
  }
  return quality;
};

/** Draws whether one packet is lost. */
export const isDropped = (
  from: Host,
  to: Host,
  { network, isLarge, isPing }: { network?: Network; isLarge?: boolean; isPing?: boolean } = {},
) => {
  if (isPing)
    for (const fault of faults)
      if (fault.sparesPings && fault.network === network && fault.matches(from, to)) return false;
  const { lossRate, dropsLargeFrames } = getPathQuality(from, to, network);
  return lossRate === 1 || (dropsLargeFrames && isLarge === true) || (lossRate > 0 && world.random.next() < lossRate);
};

export const drawLatencyMs = (from: Host, to: Host, network: Network = 'management'): number => {
  let latencyMs = from === to ? world.random.between(0.02, 0.1) : world.random.between(0.05, 0.4);
  for (const fault of faults)
    if (fault.delayMs && affects(fault, network) && fault.matches(from, to))
      latencyMs += world.random.next() * fault.delayMs;
  return latencyMs;
};

const isLargePacket = (packet: Packet): boolean =>
  Buffer.isBuffer(packet)
    ? packet.length > MAX_SMALL_PACKET_BYTES
    : typeof packet === 'object' && packet.isLarge === true;

const isReplyLost = (from: Host, to: Host): boolean => {
  for (const { lostReplies, matches } of faults)
    if (lostReplies && matches(from, to) && world.random.next() < lostReplies) return true;
  return false;
};

/**
 * One end of a TCP connection or Unix socket. It delivers packets in order, and retransmits them with backoff while
 * either direction is cut or they are lost. There is no flow control.
 */
export class Endpoint {
  readonly process: Process;
  peer: Endpoint | null = null;
  /** True for the end of a TCP connection that a server has accepted. */
  isTcpServer = false;
  /** The addresses and the inode number of an established TCP connection. */
  tcp: { readonly local: TcpAddress; readonly remote: TcpAddress; readonly inode: number } | null = null;
  /** The time of the next retransmission, or null if nothing was lost. */
  retransmitAtMs: number | null = null;
  readonly #createdAtMs = world.nowMs;
  #receive: ((packet: Packet) => void) | null;
  readonly #bootCount: number;
  #outbox: Packet[] = [];
  /** True if packets have arrived, but their acknowledgment was dropped. */
  #isUnacknowledged = false;
  #keepAlive: Task | undefined;
  readonly #onExit = (): void => this.close();

  constructor(process: Process, receive: (packet: Packet) => void) {
    this.process = process;
    this.#receive = receive;
    this.#bootCount = process.host.bootCount;
    process.exitHandlers.add(this.#onExit);
    endpointsByProcess.getOrInsertComputed(process, () => new Set()).add(this);
  }

  send(packet: Packet): void {
    const { peer } = this;
    if (peer === null || this.#receive === null || this.#outbox.push(packet) > 1) return;
    const sinceMs = world.nowMs;
    const delayMs = drawLatencyMs(this.process.host, peer.process.host);
    schedule(delayMs, () => this.#transmit(peer, sinceMs, RETRANSMIT.minMs), world.root);
  }

  /** Sends the remaining packets and the end of the connection. Later packets of the peer cause a reset. */
  close(packet: 'end' | 'reset' = 'end'): void {
    this.send(packet);
    this.#receive = null;
    this.process.exitHandlers.delete(this.#onExit);
    endpointsByProcess.get(this.process)?.delete(this);
    cancel(this.#keepAlive);
  }

  /**
   * Detects a lost peer while the connection is idle. A delay of 0 stops that. Like Linux, it sends no probe while data
   * is unacknowledged, so only the retransmission backoff applies then.
   */
  setKeepAlive(delayMs: number, { probes, everyMs } = NODE_KEEP_ALIVE): void {
    cancel(this.#keepAlive);
    const probe = (failures: number): void => {
      const peer = this.retransmitAtMs === null ? this.peer : null;
      const isReachable = peer === null || (canConnect(this.process.host, peer.process.host) && !this.#isCut(peer));
      if (isReachable && peer !== null && !peer.#isBooted()) this.#deliver(['reset']);
      else if (failures === probes) this.#deliver(['timeout']);
      else
        this.#keepAlive = schedule(
          isReachable ? delayMs : everyMs,
          () => probe(isReachable ? 0 : failures + 1),
          world.root,
        );
    };
    if (delayMs > 0 && this.#receive !== null) this.#keepAlive = schedule(delayMs, () => probe(0), world.root);
  }

  /** Returns false if the host has lost the connection's state by a power cut. */
  #isBooted(): boolean {
    return this.process.host.isOn && this.process.host.bootCount === this.#bootCount;
  }

  /** Returns true if a fault drops the packets of this connection, although its hosts reach each other. */
  #isCut(peer: Endpoint): boolean {
    for (const { cutsConnectionsBeforeMs = Number.NEGATIVE_INFINITY, matches } of faults)
      if (this.#createdAtMs < cutsConnectionsBeforeMs && matches(this.process.host, peer.process.host)) return true;
    const [client, server] = this.isTcpServer ? [peer, this] : [this, peer];
    return isPortCut(client.process.host, server.process.host, server.tcp?.local.port);
  }

  #transmit(peer: Endpoint, sinceMs: number, retryMs: number): void {
    const from = this.process.host;
    const to = peer.process.host;
    if (!this.#isBooted()) return;
    const isLarge = this.#outbox.some(isLargePacket);
    if (isDropped(from, to, { isLarge }) || this.#isCut(peer) || (this.#isUnacknowledged && !canSend(to, from))) {
      this.retransmitAtMs = world.nowMs + retryMs;
      const retry = () => this.#transmit(peer, sinceMs, Math.min(2 * retryMs, RETRANSMIT.maxMs));
      if (world.nowMs - sinceMs > RETRANSMIT.giveUpMs) this.#deliver(['timeout']);
      else schedule(retryMs, retry, world.root);
      return;
    }
    const packets = this.#outbox;
    this.#outbox = [];
    this.retransmitAtMs = null;
    this.#isUnacknowledged = !canSend(to, from);
    if (peer.#receive === null) {
      // A reset follows whatever the peer has still sent.
      const isDelivered = peer.#outbox.length === 0 || !peer.#isBooted();
      if (packets[0] === 'end' || this.#isUnacknowledged) return;
      if (isDelivered) this.#deliver(['reset']);
      else peer.#outbox.push('reset');
    } else if (this.isTcpServer && isReplyLost(from, to)) for (const end of [this, peer]) end.#deliver(['reset']);
    else peer.#deliver(packets);
  }

  #deliver(packets: readonly Packet[]): void {
    // Each packet is a task, because the receiver's promise callbacks must run between data and the end that follows it.
    for (const packet of packets) schedule(0, () => this.#receive?.(packet), this.process);
  }
}
