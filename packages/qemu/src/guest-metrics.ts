/** Reads the metrics of a running guest that neither its disks nor its process as a whole provide. */
import { readFileSync } from 'node:fs';
import * as z from 'zod';
import type { Qmp } from './qmp';

const CpusSchema = z.array(z.object({ 'thread-id': z.number().int() }));
const GuestStatsSchema = z.object({ 'last-update': z.number(), stats: z.record(z.string(), z.number()) });

const BALLOON = '/machine/peripheral/balloon';
const POLL_SECONDS = 10;
/** A guest that is paused or has crashed no longer updates its statistics. */
const MAX_AGE_SECONDS = 3 * POLL_SECONDS;
/** QEMU can be busy for a long time, for example while it saves the guest's memory. */
const WAIT = { timeoutMs: null };

/**
 * Returns the memory that a guest uses without its caches, from the balloon's property `guest-stats`. Returns undefined
 * if the guest has no balloon driver or its values are outdated.
 */
export const parseGuestMemory = (response: unknown, nowMs: number): number | undefined => {
  const { 'last-update': updatedAt, stats } = GuestStatsSchema.parse(response);
  // QEMU reports a value that the guest does not provide as -1 or as 2^64 - 1.
  const read = (name: string) => [stats[name]].find((value) => value !== undefined && value >= 0 && value < 2 ** 53);
  const totalBytes = read('stat-total-memory');
  const availableBytes = read('stat-available-memory') ?? read('stat-free-memory');
  if (totalBytes === undefined || availableBytes === undefined) return undefined;
  return nowMs / 1_000 - updatedAt > MAX_AGE_SECONDS ? undefined : Math.max(0, totalBytes - availableBytes);
};

/** Returns the mean time for which the threads have waited on a run queue. See the kernel's sched-stats.rst. */
const readWaitSeconds = (pid: number, threadIds: readonly number[]): number | undefined => {
  try {
    const waitsNs = threadIds.map((id) =>
      Number(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8').split(' ')[1]),
    );
    const seconds = waitsNs.reduce((sum, ns) => sum + ns, 0) / waitsNs.length / 1e9;
    return Number.isFinite(seconds) ? seconds : undefined;
  } catch {
    // The process has exited, or the kernel keeps no scheduler statistics.
    return undefined;
  }
};

/**
 * Creates the reader for one QEMU process. Its first call makes QEMU poll the guest's balloon driver. A metric that
 * cannot be read is undefined. `cpuWaitSeconds` is the total since the start, averaged over the vCPUs.
 */
export const createGuestMetricsReader = (pid: number) => {
  let threadIds: readonly number[] = [];
  let isPolling = false;
  const readMemory = async (qmp: Qmp): Promise<number | undefined> => {
    if (!isPolling)
      await qmp.run('qom-set', { path: BALLOON, property: 'guest-stats-polling-interval', value: POLL_SECONDS }, WAIT);
    isPolling = true;
    return parseGuestMemory(await qmp.run('qom-get', { path: BALLOON, property: 'guest-stats' }, WAIT), Date.now());
  };
  const readWait = async (qmp: Qmp, cpus: number): Promise<number | undefined> => {
    if (threadIds.length !== cpus)
      threadIds = CpusSchema.parse(await qmp.run('query-cpus-fast', {}, WAIT)).map((cpu) => cpu['thread-id']);
    return readWaitSeconds(pid, threadIds);
  };
  return async (qmp: Qmp, cpus: number) => ({
    guestMemoryBytes: await readMemory(qmp).catch(() => undefined),
    cpuWaitSeconds: await readWait(qmp, cpus).catch(() => undefined),
  });
};
export type GuestMetricsReader = ReturnType<typeof createGuestMetricsReader>;
