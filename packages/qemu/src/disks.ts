/** The disks of a machine: through its QEMU while that holds them, else with qemu-img. */
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { z } from 'zod';
import { diskNode } from './arguments';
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
const StatsSchema = z.array(z.object({ stats: z.object({ rd_bytes: z.number(), wr_bytes: z.number() }) }));

/** None of these is cut short: a table of snapshots that is half written is worse than a wait. */
export type Disks = {
  readonly look: () => Promise<readonly Image[]>;
  readonly resize: (index: number, sizeBytes: number) => Promise<void>;
  /** With the memory, where there is a process. */
  readonly snapshot: (name: string) => Promise<void>;
  /** From each disk that has it. */
  readonly deleteSnapshot: (name: string) => Promise<void>;
  readonly revert: (name: string) => Promise<void>;
};

/** The entry of a snapshot in a disk, if that has it. */
export const snapshotIn = ({ snapshots }: Image, name: string) => snapshots.find((one) => one.name === name);

/** What QEMU said of a disk, as an error. */
export const diskFailure = (words: string): AppError =>
  new AppError(/No space left|quota exceeded/i.test(words) ? 'POOL_FULL' : 'QEMU_FAILED', { message: words });

/**
 * While no process holds them.
 *
 * @param stopping - Aborts when the agent stops. After that no command starts, and a command that only reads is killed.
 * A command that is changing a disk may finish.
 */
export const restingDisks = (
  img: string,
  files: readonly { readonly path: string; readonly format: string }[],
  stopping: AbortSignal,
): Disks => {
  const run = async (...args: string[]): Promise<string> => {
    stopping.throwIfAborted();
    const abortable = args[0] === 'info' ? { signal: stopping } : {};
    const { code, stdout, stderr } = await exec(img, args, {
      timeoutMs: 3_600_000,
      maxBytes: 4 * 2 ** 20,
      ...abortable,
    });
    if (code !== 0) throw diskFailure(stderr.trim().replaceAll('\n', ' ') || `qemu-img ${args[0]} failed`);
    return stdout;
  };
  // "qemu-img snapshot" has no other way to be told the format.
  const named = files.map(({ path, format }) => [
    '--image-opts',
    `driver=${format},file.driver=file,file.filename=${path.replaceAll(',', ',,')}`,
  ]);
  const look = () =>
    Promise.all(named.map(async (file) => ImageSchema.parse(JSON.parse(await run('info', '--output=json', ...file)))));
  const each = async (option: string, name: string, of = named): Promise<void> => {
    for (const file of of) await run('snapshot', option, name, ...file);
  };
  return {
    look,
    resize: async (index, sizeBytes) => void (await run('resize', ...(named[index] ?? []), String(sizeBytes))),
    snapshot: (name) => each('-c', name),
    deleteSnapshot: async (name) => {
      const having = (await look()).map((image) => snapshotIn(image, name) !== undefined);
      const those = named.filter((_, index) => having[index]);
      await each('-d', name, those);
    },
    revert: (name) => each('-a', name),
  };
};

/** Of a process, which has `count` of them. */
export const heldDisks = (qmp: Qmp, count: number): Disks => {
  const devices = Array.from({ length: count }, (_, index) => diskNode(index));
  const job = (command: string, tag: string) =>
    runJob(qmp, command, { tag, devices, ...(command === 'snapshot-delete' ? {} : { vmstate: diskNode(0) }) });
  return {
    look: async () => {
      const blocks = BlocksSchema.parse(await qmp.run('query-block', {}, { timeoutMs: null }));
      return devices.flatMap(
        (node) => blocks.find(({ inserted }) => inserted?.['node-name'] === node)?.inserted?.image ?? [],
      );
    },
    resize: async (index, size) => void (await qmp.run('block_resize', { 'node-name': diskNode(index), size })),
    snapshot: (name) => job('snapshot-save', name),
    deleteSnapshot: (name) => job('snapshot-delete', name),
    revert: (name) => job('snapshot-load', name),
  };
};

/** The command itself succeeds whatever comes of it; why a job failed is told only until it is dismissed. */
const runJob = async (qmp: Qmp, command: string, args: Readonly<Record<string, unknown>>): Promise<void> => {
  // That of an agent which died, perhaps.
  await finishJob(qmp, 'snapshot');
  await qmp.run(command, { 'job-id': 'snapshot', ...args }, { timeoutMs: null });
  const error = await finishJob(qmp, 'snapshot');
  if (error !== null) throw diskFailure(`the QEMU command "${command}" failed: ${error}`);
};

/** Waits for the end of a job, if there is one of that name, and dismisses it. Resolves to why it failed; null when it did not. */
export const finishJob = async (qmp: Qmp, id: string, signal?: AbortSignal): Promise<string | null> => {
  const { job } = await qmp.until(
    async () => {
      const found = JobsSchema.parse(await qmp.run('query-jobs', {}, { signal, timeoutMs: null })).find(
        (one) => one.id === id,
      );
      return found === undefined || found.status === 'concluded' ? { job: found } : null;
    },
    { signal, everyMs: 1_000 },
  );
  if (job !== undefined) await qmp.run('job-dismiss', { id });
  return job?.error ?? null;
};

/** The disk for which QEMU holds the guest. `index` is -1 for one that is not the machine's own. */
export const failedDisk = async (qmp: Qmp): Promise<{ readonly index: number; readonly isFull: boolean }> => {
  const found = BlocksSchema.parse(await qmp.run('query-block')).find((block) => (block['io-status'] ?? 'ok') !== 'ok');
  return {
    index: Number(/^disk(\d+)$/.exec(found?.inserted?.['node-name'] ?? '')?.[1] ?? -1),
    isFull: found?.['io-status'] === 'nospace',
  };
};

/** Of all disks together, since the process began. */
export const diskCounters = async (
  qmp: Qmp,
): Promise<{ readonly diskReadBytes: number; readonly diskWrittenBytes: number }> => {
  const all = StatsSchema.parse(await qmp.run('query-blockstats', {}, { timeoutMs: null }));
  const sum = (key: 'rd_bytes' | 'wr_bytes'): number => all.reduce((bytes, { stats }) => bytes + stats[key], 0);
  return { diskReadBytes: sum('rd_bytes'), diskWrittenBytes: sum('wr_bytes') };
};
