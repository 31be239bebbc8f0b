/** Decides which link, host or disk replicated storage stops using. See apps/daemon/src/modules/storage/replicated/DESIGN.md. */
import type { NetworkFault } from '../nodes/network-faults';
import type { Bypass, CephState, Osd } from './ceph';

export type BypassView = {
  readonly state: CephState;
  /** The faults of the storage network that trusted nodes and storage hosts report. */
  readonly faults: readonly NetworkFault[];
  readonly areGuestsStalled: boolean;
  /** The time of one write in milliseconds, by OSD, for those of `listOsdsToProbe` that have responded. */
  readonly probes: ReadonlyMap<number, number>;
  /** How long the fault of the current bypass has been absent, according to `isFaulty`. */
  readonly stableForMs: number;
  /** Unix milliseconds. */
  readonly nowMs: number;
};

/**
 * A bypass ends when its fault has been absent for this long. TCP retransmits at intervals of up to two minutes, so
 * Ceph's connections can stay silent for that long after a repair.
 */
export const STABLE_MS = 300_000;
/** A working hard disk under heavy load commits a write within a few hundred milliseconds. */
export const SLOW_DISK_MS = 1_000;
const STALLING_DISK_MS = 5_000;
/** If all disks are overloaded, none of them is at fault. */
const SLOWER_THAN_OTHERS = 10;

/** Returns the disk that is very slow, and much slower than all disks of the other hosts, or null. */
export const findSlowDisk = ({ osds }: Pick<CephState, 'osds'>): Osd | null => {
  const getLatency = ({ latencyMs }: Osd): number => latencyMs ?? 0;
  const working = osds.filter(({ isUp }) => isUp).toSorted((a, b) => getLatency(b) - getLatency(a));
  const [slowest] = working;
  const next = working.find(({ host }) => host !== slowest?.host);
  if (slowest === undefined || next === undefined) return null;
  return getLatency(slowest) >= Math.max(SLOW_DISK_MS, SLOWER_THAN_OTHERS * getLatency(next)) ? slowest : null;
};

/** Returns true if the bypass affects this OSD. */
export const isBypassed = (bypass: Bypass | null, { id, host }: Pick<Osd, 'id' | 'host'>): boolean => {
  if (bypass?.kind === 'link') return host !== null && bypass.hosts.includes(host);
  return bypass?.kind === 'host' ? bypass.host === host : bypass?.osd === id;
};

/** Names what is bypassed, such as "the link between n1 and n2". */
export const describeBypass = (bypass: Bypass, { osds }: Pick<CephState, 'osds'>): string => {
  if (bypass.kind === 'link') return `the link between ${bypass.hosts.join(' and ')}`;
  if (bypass.kind === 'host') return `the disks of ${bypass.host}`;
  const osd = osds.find(({ id }) => id === bypass.osd);
  return osd?.diskId ? `disk ${osd.diskId} of ${osd.host}` : `OSD ${bypass.osd}`;
};

/** Returns true if a disk is so slow that a guest waits for ten seconds for one write and one flush. */
export const hasStallingDisk = (state: CephState): boolean => (findSlowDisk(state)?.latencyMs ?? 0) >= STALLING_DISK_MS;

/** Ceph's own latencies count only finished writes, so they miss a disk that hangs or is kept down. */
export const listOsdsToProbe = ({ bypass, osds }: CephState, areGuestsStalled: boolean): Osd[] =>
  osds.filter((osd) => (osd.isUp ? areGuestsStalled : bypass?.kind === 'disk' && isBypassed(bypass, osd)));

/** Returns true while the fault that has caused a bypass is present. A disk that does not respond counts as faulty. */
export const isFaulty = (bypass: Bypass, { faults, probes }: Pick<BypassView, 'faults' | 'probes'>): boolean => {
  if (bypass.kind === 'disk') return (probes.get(bypass.osd) ?? SLOW_DISK_MS) >= SLOW_DISK_MS;
  const ends: readonly string[] = bypass.kind === 'link' ? bypass.hosts : [bypass.host];
  return faults.some(({ hosts }) => hosts.join() === ends.join());
};

/**
 * Returns the bypass that should be in effect, which is the current object if nothing changes. There is at most one.
 *
 * A link is bypassed at once, because that costs no copy of the data. A host or a disk is bypassed only while guests stall,
 * and returns as soon as another host loses a disk, because slow data is better than none.
 */
export const planBypass = (view: BypassView): Bypass | null => {
  const { state, stableForMs } = view;
  const { bypass: current, osds } = state;
  const link = findBrokenLink(view);
  const isKept = current !== null && stableForMs < STABLE_MS && osds.some((osd) => isBypassed(current, osd));
  if (isKept && current.kind !== 'link') {
    const needsCopies = link !== null || lacksOtherDisk(state, current);
    const hasNewFault = !isFaulty(current, view) && findStallCause(view) !== null;
    return needsCopies || hasNewFault ? link : current;
  }
  if (isKept && isFaulty(current, view)) return current;
  return link ?? findStallCause(view) ?? (isKept ? current : null);
};

const hasDisks = ({ osds }: CephState, name: string): boolean => osds.some(({ host }) => host === name);

/** A link between two storage hosts comes first, because it stalls all guests. */
const findBrokenLink = ({ state, faults, nowMs }: BypassView): Bypass | null => {
  const links = faults.flatMap(({ hosts }) => (hosts.length === 2 ? [hosts] : []));
  const hasDisksAt = (host: string): boolean => hasDisks(state, host);
  const hosts = links.find((ends) => ends.every(hasDisksAt)) ?? links.find((ends) => ends.some(hasDisksAt));
  return hosts === undefined ? null : { kind: 'link', hosts: [...hosts], sinceMs: nowMs };
};

/** Ceph itself gives up a host whose link is down. If several hosts are at fault, the cause is their switch. */
const findStallCause = (view: BypassView): Bypass | null => {
  const { state, faults, probes, nowMs: sinceMs } = view;
  if (!view.areGuestsStalled) return null;
  const [first, second] = faults.filter(({ hosts }) => hosts.length === 1 && hasDisks(state, hosts[0]));
  const osds = state.osds.map((osd) => ({ ...osd, latencyMs: probes.get(osd.id) ?? osd.latencyMs }));
  const disk = findSlowDisk({ osds });
  const diskCause = disk && ({ kind: 'disk', osd: disk.id, sinceMs } as const);
  const isHostAtFault = first !== undefined && second === undefined && first.fault !== 'down';
  const hostCause = isHostAtFault ? ({ kind: 'host', host: first.hosts[0], sinceMs } as const) : null;
  // A bad link also raises the latency that Ceph reports for a disk.
  const cause = first === undefined ? diskCause : hostCause;
  return cause === null || lacksOtherDisk(state, cause) ? null : cause;
};

/** Returns true if Ceph waits for a disk on a host that the bypass does not affect. */
const lacksOtherDisk = ({ osds }: CephState, bypass: Bypass): boolean => {
  const bypassedHost = osds.find((osd) => isBypassed(bypass, osd))?.host;
  return osds.some(({ host, hasStarted, isIn, isUp }) => host !== bypassedHost && hasStarted && isIn && !isUp);
};
