/**
 * Finds out how long a guest has been waiting for its disks. QEMU reports no age of a request, and its statistics cover
 * only completed requests. Open requests are visible in a virtio queue, or in the registers of a SATA controller.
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

/** The latest observation of a disk. The times are monotonic milliseconds. */
export type DiskWait = DiskActivity & {
  readonly atMs: number;
  /** The start of the current wait. Null if no request is open. */
  readonly sinceMs: number | null;
  /** Until then, the disk's bandwidth limit can hold back requests. */
  readonly throttledUntilMs: number;
};

/** A guest is stalled when its disk requests have waited this long. */
export const STALLED_AFTER_MS = 10_000;
/**
 * If completed requests account for less than this share of the time, an open request is probably still the same one.
 * The chance that ten observations in a row each hit another request is below 0.1^10.
 */
const BUSY_SHARE = 0.1;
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

/** Adds an observation. The caller must observe at least once a second while `sinceMs` stays the same. */
export const trackDiskWait = (
  previous: DiskWait | undefined,
  observed: DiskActivity & { readonly atMs: number },
  limits: { readonly bytesPerSecond?: number | undefined; readonly iops?: number | undefined } = {},
): DiskWait => {
  const { atMs } = observed;
  const before = previous ?? { ...observed, sinceMs: null, throttledUntilMs: 0 };
  const spentMs = observed.totalMs - before.totalMs;
  // QEMU lets a large request pass, and then holds back the next one until the average is within the limit.
  const debtMs = (1_000 * (observed.bytes - before.bytes)) / (limits.bytesPerSecond ?? Number.POSITIVE_INFINITY);
  const throttledUntilMs = debtMs > 0 ? atMs + debtMs : before.throttledUntilMs;
  const result = (sinceMs: number | null): DiskWait => ({ ...observed, sinceMs, throttledUntilMs });
  if (!observed.hasOpenRequests) return result(null);
  if (atMs < throttledUntilMs) return result(atMs);
  if (spentMs <= BUSY_SHARE * (atMs - before.atMs)) return result(before.sinceMs ?? atMs);
  const isLimited = limits.iops !== undefined || limits.bytesPerSecond !== undefined;
  const isSlow = !isLimited && spentMs >= STALLED_AFTER_MS * (observed.requests - before.requests);
  return result(isSlow ? atMs - STALLED_AFTER_MS : atMs);
};

export const isStalled = ({ atMs, sinceMs }: DiskWait): boolean => atMs - (sinceMs ?? atMs) >= STALLED_AFTER_MS;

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
