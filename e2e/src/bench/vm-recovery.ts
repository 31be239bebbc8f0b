/**
 * The benchmarks of `npm run bench:vm-backups`, which measure verified backups, restores and snapshots with default
 * options. Each target is a ratio of two results of the same run.
 */

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { inspect } from 'node:util';
import { MIB } from '@quorate/core/units';
import { hasCeph, startTestCeph } from '@quorate/qemu/testing/ceph';
import { exitedChildrenCpuMs } from '../harness/cpu-time';
import { hasQemu } from '../harness/vm-processes';
import { type Benchmark, notMeasured, type ResultRow, rowWithLimit, rowWithoutTarget } from './benchmark';
import { formatMs } from './stats';
import { writeSyntheticIndex } from './synthetic-index';
import { formatMib, formatRatio, formatTimes } from './vm-backups';
import { type Steps, withSteps } from './vm-recovery-steps';
import { fillGuestMemory, measurePause } from './vm-snapshot-pause';

/** Yields each result as soon as it is known. `scale` converts a size in MiB to bytes, and applies `--share`. */
type Measure = (
  steps: Steps,
  options: { readonly scale: (mib: number) => number; readonly rounds: number },
) => AsyncIterable<ResultRow>;

const MAX_ROUNDS = 3;
const MIN_MIB = 16;
const AGE_IN_BACKUPS = 30;
/** For backups whose CPU time is not measured. Verification does not change what a backup stores. */
const UNVERIFIED = { verify: false };

const define = (name: string, measure: Measure): Benchmark => ({
  name,
  run: async (context) => {
    if (!hasQemu()) return [notMeasured(name, 'needs QEMU')];
    const scale = (mib: number): number => Math.max(MIN_MIB, Math.ceil(mib * (context.share ?? 1))) * MIB;
    const rounds = Math.min(MAX_ROUNDS, context.rounds);
    const rows: ResultRow[] = [];
    const collectRows = async (steps: Steps): Promise<void> => {
      for await (const row of measure(steps, { scale, rounds })) {
        rows.push(row);
        context.log(`${row.label}: ${row.measured}; ${row.comparison}; ${row.verdict}`);
      }
    };
    try {
      await withSteps(context, collectRows);
    } catch (error) {
      // Unlike the stack, this includes the cause of a timeout.
      context.log(`${name} failed: ${inspect(error)}`);
      rows.push({ ...notMeasured(name, 'the benchmark failed'), verdict: 'missed' });
    }
    return rows;
  },
});

const toRatioRow = (
  label: string,
  { value, base }: { readonly value: number; readonly base: number },
  { limit, format }: { readonly limit: number; readonly format: (value: number) => string },
): ResultRow =>
  rowWithLimit(label, value / base, { limit, format: formatRatio, note: `${format(value)} / ${format(base)}` });

const findMedian = async (rounds: number, measure: () => Promise<number>): Promise<number> => {
  const values: number[] = [];
  for (let round = 0; round < rounds; round += 1) values.push(await measure());
  return values.sort((a, b) => a - b)[Math.floor(rounds / 2)] ?? Number.NaN;
};

const measureRestoreStart: Measure = async function* (steps, { scale, rounds }) {
  const timeUntilRunning = (name: string, create: () => Promise<void>): Promise<number> =>
    findMedian(rounds, async () => {
      const startMs = performance.now();
      const running = steps.waitForGreeting(name).then(() => performance.now() - startMs);
      const [elapsedMs] = await Promise.all([running, create()]);
      await steps.deleteVm(name);
      return elapsedMs;
    });
  const ceph = hasCeph ? await startTestCeph() : null;
  try {
    if (ceph === null) yield notMeasured('Time until a VM that is restored into Ceph runs', 'needs Ceph');
    else await steps.addCephPool(ceph);
    for (const [index, dataBytes] of [scale(512), scale(8_192)].entries()) {
      await steps.createVmWithData(`vm${index}`, dataBytes);
      const { id } = await steps.backUp(`vm${index}`, UNVERIFIED);
      await steps.deleteVm(`vm${index}`);
      for (const pool of ceph === null ? ['local'] : ['local', 'ceph']) {
        const create = () => steps.createVm('created', { pool });
        // The first VM in a pool also copies its image.
        await create().then(() => steps.deleteVm('created'));
        const base = await timeUntilRunning('created', create);
        const value = await timeUntilRunning('restored', () => steps.startFromBackup(id, pool));
        const label = `Time until a restored VM with ${formatMib(dataBytes)} runs in the pool ${pool} / a new VM`;
        yield toRatioRow(label, { value, base }, { limit: 5, format: formatMs });
      }
    }
  } finally {
    await ceph?.stop();
  }
};

const measureVerifiedBackup: Measure = async function* (steps, { scale }) {
  const dataBytes = scale(4_096);
  await steps.createVmWithData('vm', dataBytes);
  const first = await steps.measure(() => steps.backUp('vm'));
  yield rowWithoutTarget(`First verified backup of ${formatMib(dataBytes)}`, formatTimes(first));
  await steps.change('vm', dataBytes);
  const second = await steps.measure(() => steps.backUp('vm'));
  const label = `Verified backup after a 1 % change of ${formatMib(dataBytes)}: CPU time / first backup`;
  yield toRatioRow(label, { value: second.cpuMs, base: first.cpuMs }, { limit: 1 / 8, format: formatMs });
};

const measureRestoreCpu: Measure = async function* (steps, { scale }) {
  await steps.createVmWithData('vm', scale(512));
  const backup = await steps.backUp('vm', UNVERIFIED);
  await steps.deleteVm('vm');
  const { restic } = await steps.openRepository(backup.repository);
  const dir = path.join(steps.dir, 'restored');
  const beforeMs = exitedChildrenCpuMs();
  await restic('restore', backup.snapshotId, '--target', dir);
  // Quorate flushes a restored disk too.
  execFileSync('find', [dir, '-type', 'f', '-exec', 'sync', '{}', '+']);
  const label = "Complete restore on the repository's node: CPU time / restic restore";
  const base = exitedChildrenCpuMs() - beforeMs;
  const instant = await steps.measure(() => steps.restore(backup.id, { node: 'storage' }));
  yield toRatioRow(label, { value: instant.cpuMs, base }, { limit: 1.3, format: formatMs });
  await steps.deleteVm('restored');
  const copyFirst = await steps.measure(() => steps.restore(backup.id, { node: 'storage', copyFirst: true }));
  yield toRatioRow(`${label}, with --copy-first`, { value: copyFirst.cpuMs, base }, { limit: 1.5, format: formatMs });
};

const readProcNumber = (pid: number | undefined, file: string, field: string): number =>
  Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(readFileSync(`/proc/${pid}/${file}`, 'utf8'))?.[1]);

const measureAgedRestore: Measure = async function* (steps, { scale }) {
  const dataBytes = scale(512);
  // The agent that has the repository writes little else than the data that it sends.
  const readSentBytes = (): number => readProcNumber(steps.nodes.storage.agent().pid, 'io', 'wchar');
  const backUpAndRestore = async (): Promise<number> => {
    const { id } = await steps.backUp('vm', UNVERIFIED);
    const before = readSentBytes();
    await steps.restore(id, { node: 'source' });
    const sentBytes = readSentBytes() - before;
    await steps.deleteVm('restored');
    return sentBytes;
  };
  await steps.createVmWithData('vm', dataBytes);
  const base = await backUpAndRestore();
  for (let count = 1; count < AGE_IN_BACKUPS; count += 1) {
    await steps.change('vm', dataBytes);
    await steps.backUp('vm', UNVERIFIED);
  }
  await steps.change('vm', dataBytes);
  const label = `Bytes fetched by a restore after ${AGE_IN_BACKUPS} backups / after the first`;
  yield toRatioRow(label, { value: await backUpAndRestore(), base }, { limit: 1.3, format: formatMib });
};

const measureLargeDisk: Measure = async function* (steps, { scale }) {
  const dataBytes = scale(512);
  const measureChange = async (name: string, diskBytes: number): Promise<number> => {
    await steps.createVmWithData(name, dataBytes, diskBytes);
    await steps.backUp(name, UNVERIFIED);
    await steps.change(name, dataBytes);
    return (await steps.backUp(name, UNVERIFIED)).sizeBytes;
  };
  const base = await measureChange('small', 2 * dataBytes);
  const value = await measureChange('large', 500 * 1_024 * MIB);
  const label = 'Bytes stored for a 1 % change: 500 GiB disk / small disk';
  yield toRatioRow(label, { value, base }, { limit: 2, format: formatMib });
};

const measureSnapshotPause: Measure = async function* (steps, { scale }) {
  const memoryBytes = scale(1_024);
  await steps.createVm('vm', { memory: `${memoryBytes / MIB}MiB` });
  await steps.waitForGreeting('vm');
  const dir = await steps.getVmDir('vm');
  fillGuestMemory(dir, memoryBytes);
  const value = await measurePause(dir, () =>
    steps.request('vms.snapshot', { name: 'vm', snapshot: 'live', memory: true }),
  );
  const label = `Guest pause for a snapshot with ${formatMib(memoryBytes)} of memory`;
  yield rowWithoutTarget(label, formatMs(value));
  // This command stops the guest until all memory is written. It runs last, because it blocks the agent's monitor.
  const base = await measurePause(dir, (run) => run('human-monitor-command', { 'command-line': 'savevm baseline' }));
  yield toRatioRow(`${label} / QEMU's savevm`, { value, base }, { limit: 1 / 15, format: formatMs });
};

const measureLargeIndex: Measure = async function* (steps, { scale }) {
  const dataBytes = scale(512);
  const indexedBytes = scale(2 ** 20);
  const { pid } = steps.nodes.source.agent();
  const measureBackup = async (label: string): Promise<ResultRow> => {
    await steps.change('vm', dataBytes);
    // This value resets the peak of the resident memory. See proc_pid_clear_refs(5).
    writeFileSync(`/proc/${pid}/clear_refs`, '5');
    const cost = await steps.measure(() => steps.backUp('vm'));
    const peak = formatMib(1_024 * readProcNumber(pid, 'status', 'VmHWM'));
    return rowWithoutTarget(`Verified backup of a 1 % change, ${label}`, `${formatTimes(cost)}, agent at ${peak}`);
  };
  await steps.createVmWithData('vm', dataBytes);
  const { repository } = await steps.backUp('vm');
  yield await measureBackup('small index');
  await writeSyntheticIndex(await steps.openRepository(repository), indexedBytes);
  const index = `index for ${Math.round(indexedBytes / 2 ** 30)} GiB`;
  yield await measureBackup(`${index}, not cached`);
  yield await measureBackup(`${index}, cached`);
};

/** The shortest benchmarks run first. */
export const VM_RECOVERY_BENCHMARKS: readonly Benchmark[] = [
  define('vm-snapshot-pause', measureSnapshotPause),
  define('vm-restore-cpu', measureRestoreCpu),
  define('vm-backup-large-disk', measureLargeDisk),
  define('vm-restore-aged', measureAgedRestore),
  define('vm-backup-index', measureLargeIndex),
  define('vm-backup-verified', measureVerifiedBackup),
  define('vm-restore-start', measureRestoreStart),
];
