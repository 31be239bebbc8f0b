/**
 * The state of a Ceph cluster. The monitors share one database instead of running Paxos, and daemons exchange no
 * packets: once a second, the model looks at which processes run and which hosts reach each other.
 *
 * `pool.ts` has the objects and images. Each placement group records which OSDs have a current copy, and clients are assumed to
 * write all the time, so an OSD that misses a moment of an active group must be recovered.
 */
import { TIMER_SECONDS } from '@quorate/host/service/ceph/tuning';
import type { Host, Process } from '../../kernel/host';
import { canConnect, getPathQuality } from '../../kernel/network';
import { schedule, world } from '../../kernel/world';
import { note } from '../../timeline';
import { isLinked } from './connections';

/** `storeId` identifies the monitor's database, because a removed monitor never joins again with the same one. */
export type Monitor = { readonly name: string; readonly address: string; readonly storeId: string };

export type Osd = {
  readonly id: number;
  readonly uuid: string;
  /** The OSD's straw for each placement group, as in CRUSH's `straw2`. */
  readonly straws: readonly number[];
  process?: Process;
  /** The host's CRUSH bucket and address, from the OSD's first start. */
  location?: { readonly bucket: string; readonly address: string };
  weight: number;
  primaryAffinity: number;
  /** How long the disk takes for a write. It is infinite if the disk hangs. */
  latencyMs: number;
  isUp: boolean;
  isIn: boolean;
  isDestroyed: boolean;
  seenAtMs: number;
  downAtMs: number;
};

/** `up` has the OSDs that should store the group, and `acting` those that serve it. */
type GroupReport = { readonly state: string; readonly up: readonly Osd[]; readonly acting: readonly Osd[] };

export const CEPH_VERSION = '18.2.7';
export const DISK_BYTES = 2 ** 40;
export const MAX_GROUPS = 256;
export const SIZE = 3;
export const MIN_SIZE = 2;
const TICK_MS = 1_000;
/** How many copies of placement groups are recovered in each tick. */
const COPIES_PER_TICK = 2;
const ELECTION_MS = (TIMER_SECONDS.mon_lease + TIMER_SECONDS.mon_election_timeout) * 1_000;
/**
 * With this delay after an OSD is marked as down, requests wait for about eight seconds after the loss of a host. A real
 * Ceph takes that long with its default `paxos_propose_interval`, and about 6.5 seconds with Quorate's.
 */
const PEERING_MS = 2_250;
/** The defaults of `mon_osd_down_out_interval` and `mgr_stats_period`. */
const DOWN_OUT_MS = 600_000;
const STATS_PERIOD_MS = 5_000;

/** All Ceph clusters, by their ID. */
export const cephClusters = new Map<string, CephCluster>();

export const isRunning = (process: Process | undefined): process is Process =>
  process?.exit === null && process.freezeCount === 0;

/** TCP moves almost no data from this share of lost packets on. */
const STALLING_LOSS_RATE = 0.2;

/** Returns true if requests and their data pass between two hosts. The monitors' messages need only a connection. */
export const carriesData = (a: Host, b: Host): boolean =>
  [getPathQuality(a, b, 'storage'), getPathQuality(b, a, 'storage')].every(
    ({ lossRate, dropsLargeFrames }) => lossRate < STALLING_LOSS_RATE && !dropsLargeFrames,
  );

export class CephCluster {
  readonly fsid: string;
  monitors: Monitor[];
  epoch = 1;
  /** The election strategy. */
  strategy: 'classic' | 'connectivity' = 'classic';
  quorum: Monitor[] = [];
  /** The latest process of each monitor's database. */
  readonly monitorProcesses = new Map<string, Process>();
  /** The monitors that run but have never been in the map. */
  readonly joining = new Set<Monitor>();
  readonly managers = new Map<Host, Process>();
  osds: Osd[] = [];
  /** The flags `noout` and `noup`, by the name of a CRUSH bucket or an OSD. */
  readonly flags = new Map<string, string>();
  readonly keys = new Map<string, string>();
  /** The key of each user, by a name such as `client.quorate`. */
  readonly users = new Map<string, string>();
  readonly ratios = { nearfull: 0.85, backfillfull: 0.9, full: 0.95 };
  pool: { readonly name: string; isInitialized: boolean } | null = null;
  /** For each placement group, the OSDs that have a current copy. */
  copies: Osd[][] = [];
  /** What the manager knows about the placement groups. It is some seconds old. */
  report: readonly GroupReport[] = [];
  #reportedAtMs = 0;
  #peeredAtMs = 0;
  #candidates: Monitor[] = [];
  #leader: Monitor | undefined;
  #electedAtMs = 0;
  #manager: { readonly process: Process; seenAtMs: number } | undefined;

  constructor(fsid: string, founder: Monitor) {
    this.fsid = fsid;
    this.monitors = [founder];
    cephClusters.set(fsid, this);
    this.#tick();
  }

  /** The active manager, if it responds. */
  get manager(): Process | undefined {
    const process = this.#manager?.process;
    return this.#isConnected(process) ? process : undefined;
  }

  /** Returns the hosts of the active manager and the standbys. Unlike in Ceph, a silent one has no grace period. */
  listManagers(): string[] {
    return [...this.managers].flatMap(([{ name }, process]) => (this.#isConnected(process) ? name : []));
  }

  /** Returns the monitors that respond to a client on this host. Reads continue until the next tick ends the quorum. */
  listReachable(host: Host, { isRead = false } = {}): Monitor[] {
    const running = this.quorum.filter((monitor) => this.#findHost(monitor) !== undefined);
    if (!isRead && running.length <= this.monitors.length / 2) return [];
    return running.filter((monitor) => canConnect(host, this.#findHost(monitor) as Host, 'storage'));
  }

  /** Returns true if enough monitors and copies run to serve all data, also if a host stops. */
  isAvailable(without?: Host): boolean {
    const monitors = this.monitors.filter((monitor) => ![undefined, without].includes(this.#findHost(monitor)));
    const serves = ({ process }: Osd): boolean => isRunning(process) && process.host !== without;
    return monitors.length > this.monitors.length / 2 && this.copies.every((c) => c.filter(serves).length >= MIN_SIZE);
  }

  /**
   * Returns the OSD process to which clients send the requests for an object, whether it can complete them now, and how
   * long its slowest disk takes.
   */
  locate(name: string): {
    readonly primary?: Process | undefined;
    readonly isActive: boolean;
    /** The running OSDs to which the primary cannot send its copies of a write. */
    readonly unreachable: readonly Osd[];
    readonly latencyMs: number;
  } {
    const hash = [...name].reduce((sum, character) => (sum * 31 + character.charCodeAt(0)) % 65_521, 0);
    const acting = this.copies[hash % this.copies.length]?.filter(({ isUp }) => isUp) ?? [];
    const primary = (acting.find(({ primaryAffinity }) => primaryAffinity > 0) ?? acting[0])?.process;
    const responds = ({ process }: Osd): boolean =>
      isRunning(process) &&
      primary !== undefined &&
      isLinked(primary.host, process.host) &&
      carriesData(primary.host, process.host);
    return {
      primary,
      isActive: acting.length >= MIN_SIZE && world.nowMs >= this.#peeredAtMs && acting.every(responds),
      unreachable: acting.filter((osd) => isRunning(osd.process) && !responds(osd)),
      latencyMs: Math.max(0, ...acting.map(({ latencyMs }) => latencyMs)),
    };
  }

  /** A monitor whose disk hangs still accepts new clients, and then never serves them. */
  trapsClients(host: Host): boolean {
    return [...this.monitorProcesses.values()].some(
      (process) => isRunning(process) && process.host.disk.isHung && canConnect(host, process.host, 'storage'),
    );
  }

  /** Returns the OSDs that should store a placement group, even if they are down. Each is on another host. */
  place(group: number): Osd[] {
    const draw = ({ straws, weight }: Osd): number => (straws[group] ?? 0) / weight;
    const ranked = this.osds.filter(({ isIn, weight }) => isIn && weight > 0).sort((a, b) => draw(b) - draw(a));
    return ranked
      .filter((osd) => osd === ranked.find(({ location }) => location?.bucket === osd.location?.bucket))
      .slice(0, SIZE);
  }

  markDown(osd: Osd): void {
    if (!osd.isUp) return;
    Object.assign(osd, { isUp: false, downAtMs: world.nowMs });
    this.startPeering();
    note(`osd.${osd.id} is down`, 'ceph');
  }

  startPeering(): void {
    this.#peeredAtMs = world.nowMs + PEERING_MS;
  }

  /** Returns the host of a monitor that runs and can write to its database. */
  #findHost({ storeId }: Monitor): Host | undefined {
    const process = this.monitorProcesses.get(storeId);
    return isRunning(process) && !process.host.disk.isHung && !process.host.disk.isFull ? process.host : undefined;
  }

  #isConnected(process: Process | undefined): process is Process {
    return isRunning(process) && this.listReachable(process.host).length > 0;
  }

  #tick(): void {
    schedule(TICK_MS, () => this.#tick(), world.root);
    this.#elect();
    if (this.quorum.length === 0) return;
    for (const monitor of this.joining) {
      if (!this.#isConnected(this.monitorProcesses.get(monitor.storeId))) continue;
      if (this.monitors.some(({ name }) => name === monitor.name)) continue;
      this.joining.delete(monitor);
      Object.assign(this, { monitors: [...this.monitors, monitor], epoch: this.epoch + 1 });
    }
    this.#chooseManager();
    for (const osd of this.osds) this.#watchOsd(osd);
    const report = this.#peer();
    if (this.manager === undefined || world.nowMs - this.#reportedAtMs < STATS_PERIOD_MS) return;
    this.report = report;
    this.#reportedAtMs = world.nowMs;
  }

  /**
   * The monitor that reaches the most others leads. A new leader or the loss of a monitor interrupts the quorum for an
   * election. Classic elections never end while two monitors reach a third but not each other.
   */
  #elect(): void {
    const listPeers = (leader: Monitor): Monitor[] => {
      const from = this.#findHost(leader);
      return this.monitors.filter((monitor) => {
        const to = this.#findHost(monitor);
        return from !== undefined && to !== undefined && isLinked(from, to);
      });
    };
    const [leader] = this.monitors.toSorted((a, b) => listPeers(b).length - listPeers(a).length);
    const peers = leader === undefined ? [] : listPeers(leader);
    const isDisputed = this.strategy === 'classic' && peers.some((peer) => listPeers(peer).length < peers.length);
    const candidates = peers.length > this.monitors.length / 2 && !isDisputed ? peers : [];
    const isDeposed = leader !== this.#leader && this.#candidates.includes(leader as Monitor);
    if (isDeposed || this.#candidates.some((monitor) => !candidates.includes(monitor)))
      this.#electedAtMs = world.nowMs + ELECTION_MS;
    this.#leader = leader;
    this.#candidates = candidates;
    this.quorum = world.nowMs < this.#electedAtMs ? [] : candidates;
  }

  #chooseManager(): void {
    const active = this.#manager;
    if (active !== undefined && this.manager !== undefined) active.seenAtMs = world.nowMs;
    const isInGrace = active && world.nowMs - active.seenAtMs <= TIMER_SECONDS.mon_mgr_beacon_grace * 1_000;
    if (isInGrace && this.managers.get(active.process.host) === active.process) return;
    const process = [...this.managers.values()].find((candidate) => this.#isConnected(candidate));
    this.#manager = process && { process, seenAtMs: world.nowMs };
  }

  #watchOsd(osd: Osd): void {
    if (!this.#isConnected(osd.process) || osd.isDestroyed) {
      if (world.nowMs - osd.seenAtMs > TIMER_SECONDS.osd_heartbeat_grace * 1_000) this.markDown(osd);
      const mayLeave = !osd.isUp && this.flags.get(osd.location?.bucket ?? '') !== 'noout';
      if (mayLeave && world.nowMs - osd.downAtMs > DOWN_OUT_MS) osd.isIn = false;
      return;
    }
    osd.seenAtMs = world.nowMs;
    if (osd.isUp || this.flags.get(`osd.${osd.id}`) === 'noup') return;
    const { name, storageAddress: address } = osd.process.host;
    if (osd.location === undefined) osd.weight = DISK_BYTES / 2 ** 40;
    Object.assign(osd, { isUp: true, isIn: true, location: { bucket: `host-${name}`, address } });
    note(`osd.${osd.id} is up on ${name}`, 'ceph');
  }

  #peer(): GroupReport[] {
    let budget = COPIES_PER_TICK;
    return this.copies.map((copies, group) => {
      const up = this.place(group).filter(({ isUp }) => isUp);
      const current = copies.filter(({ isUp }) => isUp);
      const acting = [...new Set([...up.filter((osd) => current.includes(osd)), ...current])].slice(0, SIZE);
      const missing = acting.length === 0 ? undefined : up.find((osd) => !current.includes(osd));
      // A write needs all acting OSDs, so nothing changes until a silent one is marked as down.
      const isWorking = acting.every(({ process }) => isRunning(process));
      const kept = isWorking && acting.length >= MIN_SIZE ? acting : copies;
      const isCopied = isWorking && budget > 0 && missing !== undefined && isRunning(missing.process);
      if (isCopied) budget -= 1;
      this.copies[group] = isCopied ? [...kept, missing] : kept;
      return { up, acting, state: describeGroup({ up, acting }, missing !== undefined) };
    });
  }
}

const describeGroup = ({ up, acting }: Omit<GroupReport, 'state'>, isRecovering: boolean): string => {
  if (acting.length === 0) return 'down';
  const parts = {
    active: acting.length >= MIN_SIZE,
    clean: acting.length === SIZE && !isRecovering,
    'undersized+degraded': acting.length < SIZE,
    remapped: acting.some((osd) => !up.includes(osd)),
    backfilling: isRecovering,
    peered: acting.length < MIN_SIZE,
  };
  return Object.entries(parts)
    .flatMap(([part, applies]) => (applies ? part : []))
    .join('+');
};
