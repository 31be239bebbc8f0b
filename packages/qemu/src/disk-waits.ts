/**
 * Measures the share of time that a guest waits for its disks. QEMU reports no age of a request, and its statistics
 * cover only completed requests. Open requests are visible in a virtio queue, or in the registers of a SATA controller.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import * as z from 'zod';
import { diskDeviceId, locateSataDisk, scsiDiskId } from './hardware/devices';
import type { Qmp } from './qmp';

/** The counters cover the requests that have completed since QEMU started. */
export type DiskActivity = {
  readonly slot: number;
  readonly hasOpenRequests: boolean;
  readonly requests: number;
  readonly bytes: number;
  readonly totalMs: number;
};

type Observation = DiskActivity & { readonly atMs: number };
type Limits = { readonly bytesPerSecond?: number | undefined; readonly iops?: number | undefined };
/** A time in which a request was open and the disk made almost no progress. */
type Wait = { readonly fromMs: number; readonly toMs: number };

/** The latest observation of a disk. The times are monotonic milliseconds. */
export type DiskWait = Observation & {
  /** The observation that first saw the open request, or null if no request is open. */
  readonly openSinceMs: number | null;
  /** No request that is open now, or that comes later, has begun to wait before this time. */
  readonly earliestMs: number;
  /** True if the disk has completed more than one request a second since the previous observation. */
  readonly isActive: boolean;
  /** Until then, the disk's limits can hold back requests. */
  readonly throttledUntilMs: number;
  /** The waits that have ended in the last minute or continue, oldest first. */
  readonly waits: readonly Wait[];
  /** The start of the waits that make the guest stalled, or null if it is not stalled. */
  readonly stalledSinceMs: number | null;
};

/** A guest that waits for this share of `SHARE_WINDOW_MS` is stalled. */
const STALLED_SHARE = 0.2;
/** If a guest waits for a fifth of a minute, it does so in one half too, which leaves time for the remedy. */
const SHARE_WINDOW_MS = 30_000;
const HISTORY_MS = 60_000;
/** The waits must have begun this long ago, because Ceph needs up to eight seconds to get over the loss of a host. */
const GRACE_MS = 10_000;
/** A working hard disk under heavy load completes a request within a few hundred milliseconds. */
const MIN_WAIT_MS = 1_000;
/**
 * If completed requests account for less than this share of the time, an open request is probably still the same one.
 * The chance that three observations in a row each hit another request is below 0.1^3.
 */
const BUSY_SHARE = 0.1;
/** Not round numbers, so that the polls do not keep hitting the writes of a guest that writes once a second. */
const POLL_MS = { waiting: 618, active: 1_618 };
/** The first two queues of a SCSI controller carry control requests and events. */
const FIRST_SCSI_QUEUE = 2;
/** The PCI class of a SATA controller, its register region, and the offsets of the ports' registers (AHCI 1.3.1, 3.3). */
const AHCI = { class: 0x106, bar: 5, firstPort: 0x100, portBytes: 0x80, activeAndIssued: 0x34 };
const REQUEST_KINDS = ['rd', 'wr', 'flush', 'unmap'];

const BlockStatsSchema = z.array(z.object({ qdev: z.string().optional(), stats: z.record(z.string(), z.unknown()) }));
const PciDeviceSchema = z.object({
  slot: z.number(),
  class_info: z.object({ class: z.number() }),
  regions: z.array(z.object({ bar: z.number(), address: z.number() })),
});
const PciBusesSchema = z.array(z.object({ devices: z.array(PciDeviceSchema) }));
const QueueSchema = z.object({ inuse: z.number() });

/** Reads the activity of the disks in `slots`. QEMU gives each disk one queue for each vCPU. */
export const readDiskActivity = async (
  qmp: Qmp,
  { slots, cpus }: { readonly slots: readonly number[]; readonly cpus: number },
): Promise<DiskActivity[]> => {
  const devices = BlockStatsSchema.parse(await qmp.run('query-blockstats', {}, { timeoutMs: null }));
  const disks: DiskActivity[] = [];
  for (const slot of slots) {
    const path = `/machine/peripheral/${diskDeviceId(slot)}/virtio-backend`;
    const device = devices.find(({ qdev = '' }) => [path, scsiDiskId(slot), diskDeviceId(slot)].includes(qdev));
    if (device === undefined) continue;
    const first = device.qdev === path ? 0 : FIRST_SCSI_QUEUE;
    const hasOpenRequests = await (device.qdev === diskDeviceId(slot)
      ? isSataPortBusy(qmp, slot)
      : isAnyQueueInUse(qmp, { path, first, count: cpus }));
    const sum = (name: string): number =>
      REQUEST_KINDS.reduce((total, kind) => total + Number(device.stats[`${kind}_${name}`] ?? 0), 0);
    const bytes = Number(device.stats['rd_bytes']) + Number(device.stats['wr_bytes']);
    disks.push({ slot, hasOpenRequests, requests: sum('operations'), bytes, totalMs: sum('total_time_ns') / 1e6 });
  }
  return disks;
};

/** Adds an observation. `getPollDelayMs` says when the next one is due. */
export const trackDiskWait = (previous: DiskWait | undefined, observed: Observation, limits: Limits = {}): DiskWait => {
  const { atMs, hasOpenRequests } = observed;
  const unknown = { openSinceMs: null, earliestMs: atMs, throttledUntilMs: 0, waits: [], stalledSinceMs: null };
  const before = previous ?? { ...observed, ...unknown, isActive: false };
  // QEMU lets a request pass, and then holds back the next one until the average is within the limits.
  const debtSeconds = Math.max(
    (observed.bytes - before.bytes) / (limits.bytesPerSecond ?? Number.POSITIVE_INFINITY),
    (observed.requests - before.requests) / (limits.iops ?? Number.POSITIVE_INFINITY),
  );
  const throttledUntilMs = debtSeconds > 0 ? atMs + 1_000 * debtSeconds : before.throttledUntilMs;
  const isBusy = observed.totalMs - before.totalMs > BUSY_SHARE * (atMs - before.atMs);
  const stuckSinceMs = hasOpenRequests && !isBusy && atMs >= throttledUntilMs ? before.openSinceMs : null;
  const isLimited = limits.iops !== undefined || limits.bytesPerSecond !== undefined;
  const startMs = stuckSinceMs ?? (isLimited ? null : findCompletedWaitStart(before, observed));
  const waits = addWait(before.waits, { fromMs: Math.max(startMs ?? atMs, throttledUntilMs), toMs: atMs });
  const next = {
    ...observed,
    openSinceMs: hasOpenRequests ? (stuckSinceMs ?? atMs) : null,
    earliestMs: stuckSinceMs === null ? (hasOpenRequests ? before.atMs : atMs) : before.earliestMs,
    isActive: 1_000 * (observed.requests - before.requests) > atMs - before.atMs,
    throttledUntilMs,
    waits,
  };
  return { ...next, stalledSinceMs: findStallStart({ ...next, stalledSinceMs: before.stalledSinceMs }) };
};

/** Returns the time until the next observation, or null if the disk is so quiet that its averages show every wait. */
export const getPollDelayMs = ({ atMs, openSinceMs, earliestMs, isActive, waits }: DiskWait): number | null => {
  const mayBeWaiting = openSinceMs !== null && (openSinceMs < atMs || atMs - earliestMs > MIN_WAIT_MS);
  if (mayBeWaiting || waits.length > 0) return POLL_MS.waiting;
  return isActive ? POLL_MS.active : null;
};

/** Returns since when the requests that have just completed had been waiting, or null if the disk was only busy. */
const findCompletedWaitStart = (before: DiskWait, { atMs, hasOpenRequests, requests, totalMs }: Observation) => {
  if (requests === before.requests) return null;
  const spentMs = totalMs - before.totalMs;
  const averageMs = spentMs / (requests - before.requests);
  if (hasOpenRequests && averageMs >= GRACE_MS) return atMs - GRACE_MS;
  const wasStuck = before.openSinceMs !== null && before.openSinceMs < before.atMs;
  // The times of concurrent requests add up, so a long queue of a healthy disk also has a high average.
  const isSequential = spentMs <= atMs - before.earliestMs;
  if (isSequential && (wasStuck || averageMs >= MIN_WAIT_MS / 2)) return atMs - spentMs;
  return wasStuck && before.waits.at(-1)?.toMs === before.atMs ? before.openSinceMs : null;
};

const addWait = (waits: readonly Wait[], added: Wait): Wait[] => {
  const recent = waits.filter(({ toMs }) => toMs > added.toMs - HISTORY_MS);
  if (added.toMs - added.fromMs < MIN_WAIT_MS) return recent;
  const overlapping = recent.find(({ toMs }) => toMs >= added.fromMs);
  const fromMs = Math.min(added.fromMs, overlapping?.fromMs ?? added.fromMs);
  return [...recent.filter(({ toMs }) => toMs < fromMs), { fromMs, toMs: added.toMs }];
};

const getWaitingShare = ({ atMs, waits }: DiskWait, windowMs: number): number =>
  waits.reduce((sum, { fromMs, toMs }) => sum + Math.max(0, toMs - Math.max(fromMs, atMs - windowMs)), 0) / windowMs;

/**
 * A stall ends with its only wait. After repeated waits, the disk must work for twice as long as it did between them,
 * so that a flapping link causes one stall.
 */
const findStallStart = (disk: DiskWait): number | null => {
  const { atMs, hasOpenRequests, stalledSinceMs, waits } = disk;
  const first = waits[0];
  const last = waits.at(-1);
  if (first === undefined || last === undefined) return null;
  const gapsMs = waits.map(({ fromMs }, index) => fromMs - (waits[index - 1]?.toMs ?? fromMs));
  const holdMs = Math.min(SHARE_WINDOW_MS, 2 * Math.max(hasOpenRequests ? MIN_WAIT_MS : 0, ...gapsMs));
  if (atMs - last.toMs >= holdMs) return null;
  if (stalledSinceMs !== null) return getWaitingShare(disk, HISTORY_MS) >= STALLED_SHARE / 2 ? stalledSinceMs : null;
  const isWaiting = last.toMs === atMs && atMs - first.fromMs >= GRACE_MS;
  return isWaiting && getWaitingShare(disk, SHARE_WINDOW_MS) >= STALLED_SHARE ? first.fromMs : null;
};

/** QEMU rejects the query if the disk has just been removed, or if the guest has not set up the queue. */
const isAnyQueueInUse = async (qmp: Qmp, { path, first, count }: { path: string; first: number; count: number }) => {
  for (let queue = first; queue < first + count; queue += 1) {
    const status = await qmp
      .run('x-query-virtio-queue-status', { path, queue }, { timeoutMs: null })
      .catch((error: unknown) => (isAppError(error, 'QEMU_FAILED') ? { inuse: 0 } : Promise.reject(error)));
    if (QueueSchema.parse(status).inuse > 0) return true;
  }
  return false;
};

/** Reads PxSACT and PxCI, which have a bit for each open command. The guest chooses their address. */
const isSataPortBusy = async (qmp: Qmp, slot: number): Promise<boolean> => {
  const { device, port } = locateSataDisk(slot);
  const [rootBus] = PciBusesSchema.parse(await qmp.run('query-pci', {}, { timeoutMs: null }));
  const controller = rootBus?.devices.find((found) => found.slot === device && found.class_info.class === AHCI.class);
  const base = controller?.regions.find(({ bar }) => bar === AHCI.bar)?.address ?? -1;
  if (base <= 0) return false;
  const address = base + AHCI.firstPort + port * AHCI.portBytes + AHCI.activeAndIssued;
  const output = await qmp.run('human-monitor-command', { 'command-line': `xp /2wx ${address}` }, { timeoutMs: null });
  return / 0x0*[1-9a-f]/.test(String(output));
};
