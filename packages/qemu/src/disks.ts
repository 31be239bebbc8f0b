/**
 * Queries, resizes and snapshots a VM's disks, through QMP while the VM is running and with qemu-img while it is
 * stopped.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';
import { withoutBackupPrefix } from './arguments';
import { type DiskLocation, toImageOptions } from './disk-location';
import type { Qmp } from './qmp';

const ImageSchema = z.object({
  'virtual-size': z.number(),
  snapshots: z.array(z.object({ name: z.string(), 'date-sec': z.number(), 'vm-state-size': z.number() })).default([]),
});
type Image = z.infer<typeof ImageSchema>;
const BlocksSchema = z.array(
  z.object({
    'io-status': z.string().optional(),
    inserted: z.object({ 'node-name': z.string(), image: ImageSchema }).optional(),
  }),
);
const JobsSchema = z.array(z.object({ id: z.string(), status: z.string(), error: z.string().optional() }));
const DiskStatsSchema = z.object({
  rd_bytes: z.number(),
  wr_bytes: z.number(),
  rd_operations: z.number(),
  wr_operations: z.number(),
  flush_operations: z.number(),
  rd_total_time_ns: z.number(),
  wr_total_time_ns: z.number(),
  flush_total_time_ns: z.number(),
});
const StatsSchema = z.array(z.object({ stats: DiskStatsSchema }));

/**
 * Operations on all disks of a VM. Changes cannot be aborted, because that could leave a partially written snapshot
 * table.
 */
export type Disks = {
  readonly query: () => Promise<readonly Image[]>;
  readonly resize: (index: number, sizeBytes: number) => Promise<void>;
  /** Creates a snapshot of all disks at one instant. */
  readonly snapshot: (name: string) => Promise<void>;
  /** Deletes the snapshot from every disk that has it. */
  readonly deleteSnapshot: (name: string) => Promise<void>;
};

/** Only disks that no process has open can be reverted. */
export type OfflineDisks = Disks & { readonly revert: (name: string) => Promise<void> };

/** Operations on one disk that no process has open. Like those of `Disks`, changes cannot be aborted. */
export type OfflineDisk = {
  readonly query: () => Promise<Image>;
  readonly resize: (sizeBytes: number) => Promise<void>;
  readonly snapshot: (name: string) => Promise<void>;
  /** Deletes a snapshot, which must exist. */
  readonly deleteSnapshot: (name: string) => Promise<void>;
  /** Restores the content and the size that the disk had in a snapshot. */
  readonly revert: (name: string) => Promise<void>;
};

/**
 * `img` is the path of qemu-img. `signal` aborts when the agent stops. After that, no command starts and read-only
 * commands are killed. A command that is changing a disk may finish.
 */
export type OfflineTools = { readonly img: string; readonly signal: AbortSignal };

/** Returns the disk's snapshot with this name, or undefined. */
export const findSnapshot = ({ snapshots }: Image, name: string) => snapshots.find((entry) => entry.name === name);

/**
 * Throws QEMU's error if a disk is read-only, locked or marked as corrupt. The test is a resize to the current size,
 * which changes nothing.
 */
export const requireWritable = async (disks: Disks): Promise<void> => {
  for (const [index, image] of (await disks.query()).entries()) await disks.resize(index, image['virtual-size']);
};

/** Converts a QEMU error message about a disk to POOL_FULL or QEMU_FAILED. */
export const toDiskError = (message: string): AppError =>
  /No space left|quota exceeded/i.test(message) ? new AppError('POOL_FULL', { message }) : toQemuError(message);

/** Implements `OfflineDisk` with qemu-img. */
export const openOfflineDisk = (disk: DiskLocation, { img, signal: stopping }: OfflineTools): OfflineDisk => {
  const run = async (...args: string[]): Promise<string> => {
    stopping.throwIfAborted();
    const abortable = args[0] === 'info' ? { signal: stopping } : {};
    const { code, stdout, stderr } = await exec(img, args, {
      timeoutMs: 3_600_000,
      maxBytes: 4 * 2 ** 20,
      ...abortable,
    });
    if (code !== 0) throw toDiskError(stderr.trim().replaceAll('\n', ' ') || `qemu-img ${args[0]} failed`);
    return stdout;
  };
  // `--image-opts` is the only way to specify the format for `qemu-img snapshot`.
  const file = ['--image-opts', toImageOptions(disk)];
  return {
    query: async () => ImageSchema.parse(JSON.parse(await run('info', '--output=json', ...file))),
    resize: async (sizeBytes) => void (await run('resize', ...file, String(sizeBytes))),
    snapshot: async (name) => void (await run('snapshot', '-c', name, ...file)),
    deleteSnapshot: async (name) => void (await run('snapshot', '-d', name, ...file)),
    revert: async (name) => void (await run('snapshot', '-a', name, ...file)),
  };
};

/** Returns the disk operations for a stopped VM. They change one disk after the other, and stop at the first error. */
export const offlineDisks = (disks: readonly OfflineDisk[]): OfflineDisks => {
  const query = () => Promise.all(disks.map((disk) => disk.query()));
  return {
    query,
    resize: async (index, sizeBytes) => {
      const disk = disks[index];
      if (disk === undefined) throw new RangeError(`there is no disk at index ${index}`);
      await disk.resize(sizeBytes);
    },
    snapshot: async (name) => {
      for (const disk of disks) await disk.snapshot(name);
    },
    deleteSnapshot: async (name) => {
      const hasSnapshot = (await query()).map((image) => findSnapshot(image, name) !== undefined);
      for (const disk of disks.filter((_, index) => hasSnapshot[index])) await disk.deleteSnapshot(name);
    },
    revert: async (name) => {
      for (const disk of disks) await disk.revert(name);
    },
  };
};

/** Returns the disk operations for these block nodes of a running VM, which use QMP. */
export const onlineDisks = (qmp: Qmp, devices: readonly string[]): Disks => ({
  query: async () => {
    const blocks = BlocksSchema.parse(await qmp.run('query-block', {}, { timeoutMs: null }));
    return devices.flatMap(
      (node) => blocks.find(({ inserted }) => inserted?.['node-name'] === node)?.inserted?.image ?? [],
    );
  },
  resize: async (index, size) => void (await qmp.run('block_resize', { 'node-name': devices[index], size })),
  snapshot: async (name) => {
    // QEMU holds back the guest's requests to all disks until the transaction has finished.
    const actions = devices.map((device) => ({ type: 'blockdev-snapshot-internal-sync', data: { device, name } }));
    await qmp
      .run('transaction', { actions }, { timeoutMs: null })
      .catch((error: Error) => Promise.reject(toDiskError(error.message)));
  },
  deleteSnapshot: async (tag) => {
    // A previous agent may have died and left a job behind.
    await finishJob(qmp, 'snapshot');
    await qmp.run('snapshot-delete', { 'job-id': 'snapshot', tag, devices }, { timeoutMs: null });
    // The command succeeds even if the job fails.
    const error = await finishJob(qmp, 'snapshot');
    if (error !== null) throw toDiskError(`the QEMU command "snapshot-delete" failed: ${error}`);
  },
});

/** Waits for the job with this ID, if it exists, and dismisses it. Returns the job's error message, or null. */
export const finishJob = async (qmp: Qmp, id: string, signal?: AbortSignal): Promise<string | null> => {
  const { job } = await qmp.until(
    async () => {
      const found = JobsSchema.parse(await qmp.run('query-jobs', {}, { signal, timeoutMs: null })).find(
        (entry) => entry.id === id,
      );
      return found === undefined || found.status === 'concluded' ? { job: found } : null;
    },
    { signal, everyMs: 1_000 },
  );
  if (job !== undefined) await qmp.run('job-dismiss', { id });
  return job?.error ?? null;
};

/** Returns the disk whose I/O error paused the guest. `slot` is -1 if it is not one of the disks in the VM's spec. */
export const findFailedDisk = async (qmp: Qmp): Promise<{ readonly slot: number; readonly isFull: boolean }> => {
  const found = BlocksSchema.parse(await qmp.run('query-block')).find((block) => (block['io-status'] ?? 'ok') !== 'ok');
  return {
    slot: Number(/^disk(\d+)$/.exec(withoutBackupPrefix(found?.inserted?.['node-name'] ?? ''))?.[1] ?? -1),
    isFull: found?.['io-status'] === 'nospace',
  };
};

/** Returns the totals of all disks since QEMU started. `diskSeconds` is the duration of all reads, writes and flushes. */
export const readDiskCounters = async (qmp: Qmp) => {
  const blockStats = StatsSchema.parse(await qmp.run('query-blockstats', {}, { timeoutMs: null }));
  const sum = (key: keyof z.infer<typeof DiskStatsSchema>): number =>
    blockStats.reduce((total, { stats }) => total + stats[key], 0);
  return {
    diskReadBytes: sum('rd_bytes'),
    diskWrittenBytes: sum('wr_bytes'),
    diskOperations: sum('rd_operations') + sum('wr_operations') + sum('flush_operations'),
    diskSeconds: (sum('rd_total_time_ns') + sum('wr_total_time_ns') + sum('flush_total_time_ns')) / 1e9,
  };
};
