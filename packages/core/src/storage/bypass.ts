/** Decides which link, host or disk replicated storage stops using. See apps/daemon/src/modules/storage/replicated/DESIGN.md. */
import type { Bypass, CephState, Osd } from './ceph';

/** A working hard disk under heavy load commits a write within a few hundred milliseconds. */
export const SLOW_DISK_MS = 1_000;
/** If all disks are overloaded, none of them is at fault. */
const SLOWER_THAN_OTHERS = 10;

type MeasuredOsd = Osd & { readonly latencyMs?: number | null };

/** Returns the disk that is very slow, and much slower than all disks of the other hosts, or null. */
export const findSlowDisk = <T extends MeasuredOsd>({ osds }: { readonly osds: readonly T[] }): T | null => {
  const getLatency = ({ latencyMs }: T): number => latencyMs ?? 0;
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
