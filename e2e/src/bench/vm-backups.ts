/**
 * The "vm-backups" benchmark backs up a running VM with 1 GiB of files before and after a change of 1 %, and then
 * clones of the same image. It compares the CPU time and the stored bytes with `restic backup` of the same disk, and
 * with the build from `--beside`. The backup to another node has the default options, which include verification. The
 * backup to a directory is not verified, so that it does the same work as restic.
 */

import { execFile } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '@quorate/core/units';
import * as z from 'zod';
import type { Cluster } from '../harness/cluster';
import { exitedChildrenCpuMs } from '../harness/cpu-time';
import { createVmHelpers } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { hasQemu, withSpareMonitor } from '../harness/vm-processes';
import { runVmRequest, toNewVm } from '../harness/vm-requests';
import {
  type BenchContext,
  type Benchmark,
  notMeasured,
  type ResultRow,
  rowWithLimit,
  rowWithoutTarget,
} from './benchmark';
import { formatMs } from './stats';
import { createCpuReader, type Nodes, restoreCompletely, withBackupCluster } from './vm-backup-cluster';
import { applyChange, createChange, createDisk, type DiskWrite, toQemuIoCommand } from './vm-backup-disk';

type Cost = { readonly cpuMs: number; readonly wallMs: number; readonly storedBytes: number };
type Costs = { readonly name: string; readonly first: Cost; readonly second: Cost };
/** `image` is the original disk, and `disk` becomes the disk after `change`. */
type Workload = Awaited<ReturnType<typeof createWorkload>>;
type Steps = ReturnType<typeof createSteps>;

const CLONES = 5;
const TIMEOUT_MS = 900_000;
const UNVERIFIED = { verify: false };
const DEVICE = '/machine/peripheral/disk-device0/virtio-backend';
const BackupListSchema = z.object({ backups: z.array(z.object({ id: z.string() })) });
const run = promisify(execFile);

export const vmBackupsBenchmark: Benchmark = {
  name: 'vm-backups',
  supportsBaseline: true,
  run: async (context) => {
    const version = await run('restic', ['version'], { env: childEnv() }).catch(() => null);
    if (!hasQemu() || version === null) return [notMeasured('vm-backups', 'needs QEMU and restic')];
    const dir = mkdtempSync(path.join(tmpdir(), 'quorate-bench-'));
    // QEMU reads the changes from this directory, and may run as another user.
    chmodSync(dir, 0o755);
    try {
      const workload = await createWorkload(dir, Math.ceil(1_024 * (context.share ?? 1)) * MIB);
      const restic = await measureRestic(version.stdout.split(' ', 2).join(' '), workload);
      const logCosts = (costs: Costs): Costs => {
        for (const { label, measured } of toCostRows(costs)) context.log(`${label}: ${measured}`);
        return costs;
      };
      logCosts(restic);
      const { local, remote, restore, clonesBytes } = await withCluster(context, workload, async (steps) => ({
        local: logCosts(await steps.backUpTwice('To a directory, not verified', 'source', UNVERIFIED)),
        remote: logCosts(await steps.backUpTwice('To another node, verified', 'storage')),
        restore: await steps.restoreLatest(),
        clonesBytes: await steps.backUpClones(),
      }));
      const clonesRatio = 1 + clonesBytes / remote.first.storedBytes;
      context.log(`restore: ${formatTimes(restore)}; four more clones: ${formatMib(clonesBytes)}`);
      const { baseline: build } = context;
      const baseline =
        build &&
        (await withCluster({ ...context, build }, workload, (steps) => steps.backUpTwice(build.name, 'storage')));
      return [
        ...[local, remote].flatMap((costs) => toTargetRows(costs, restic, baseline)),
        rowWithLimit('Bytes of five clones / one', clonesRatio, { limit: 1.2, format: formatRatio }),
        ...[local, remote, restic, ...(baseline === null ? [] : [baseline])].flatMap(toCostRows),
        rowWithoutTarget('Restore from another node', formatTimes(restore)),
      ];
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  },
};

const createWorkload = async (dir: string, dataBytes: number) => {
  const disk = path.join(dir, 'disk.raw');
  const image = path.join(dir, 'image.qcow2');
  await createDisk(disk, dataBytes);
  await run('qemu-img', ['convert', '-f', 'raw', '-O', 'qcow2', disk, image]);
  const cloneChanges: DiskWrite[][] = [];
  for (let clone = 2; clone <= CLONES; clone += 1) cloneChanges.push(await createChange(disk, dataBytes, clone));
  return { dir, disk, image, change: await createChange(disk, dataBytes, 1), cloneChanges };
};

/** Measures `work`. The stored bytes are the growth of the disk usage of `dir`. */
const measure = async (dir: string, readCpuMs: () => number, work: () => Promise<unknown>): Promise<Cost> => {
  const readBytes = async () => Number.parseInt((await run('du', ['-s', '-B1', dir])).stdout, 10);
  const before = { bytes: await readBytes(), cpuMs: readCpuMs(), timeMs: performance.now() };
  await work();
  const wallMs = performance.now() - before.timeMs;
  return { wallMs, cpuMs: readCpuMs() - before.cpuMs, storedBytes: (await readBytes()) - before.bytes };
};

const measureRestic = async (name: string, { dir, disk, change }: Workload): Promise<Costs> => {
  const repository = path.join(dir, 'repository');
  const env = childEnv({
    RESTIC_REPOSITORY: repository,
    RESTIC_PASSWORD: 'benchmark',
    RESTIC_CACHE_DIR: path.join(dir, 'cache'),
  });
  const backUp = () => measure(repository, exitedChildrenCpuMs, () => run('restic', ['backup', disk], { env }));
  await run('restic', ['init'], { env });
  const first = await backUp();
  if (first.storedBytes < MIB) throw new Error('restic did not back up the disk');
  await applyChange(disk, 'raw', change);
  return { name, first, second: await backUp() };
};

/** Starts the cluster, and imports the image. */
const withCluster = <T>(context: BenchContext, workload: Workload, use: (steps: Steps) => Promise<T>): Promise<T> =>
  withBackupCluster(context, async (cluster, nodes) => {
    const importArgs = ['image', 'create', 'files', '--file', workload.image];
    expectSuccess('the image import', await cluster.replica(0).quorate(importArgs, { timeoutMs: TIMEOUT_MS }));
    return use(createSteps(cluster, nodes, workload));
  });

const createSteps = (cluster: Cluster, nodes: Nodes, workload: Workload) => {
  const replica = cluster.replica(0);
  const request = (procedure: string, input: object) => runVmRequest(replica, { procedure, input }, TIMEOUT_MS);
  const createVm = (name: string, powerState: 'running' | 'stopped') =>
    request('vms.create', toNewVm(name, { image: 'files', node: 'source', memory: '32MiB', nics: [], powerState }));
  const { vm: getVm } = createVmHelpers(replica);
  const getDiskPath = async (name: string) =>
    path.join(nodes.source.dir, 'node/pools/local', (await getVm(name)).status.disks[0]?.volume ?? '');
  const measureCluster = (work: () => Promise<void>) =>
    measure(path.join(cluster.dir, 'backups'), createCpuReader(cluster, nodes), work);
  const backUp = (vm: string, node: keyof Nodes, options: object) =>
    measureCluster(() => request('vmBackups.create', { vm, node, pool: node, ...options }));
  return {
    backUpTwice: async (name: string, node: keyof Nodes, options = {}): Promise<Costs> => {
      const vm = `to-${node}`;
      await createVm(vm, 'running');
      const vmDir = path.join(nodes.source.dir, 'node/vms', (await getVm(vm)).metadata.id);
      const first = await backUp(vm, node, options);
      await withSpareMonitor(vmDir, async (qmp) => {
        for (const command of workload.change.map(toQemuIoCommand))
          await qmp('human-monitor-command', { 'command-line': `qemu-io -d ${DEVICE} "${command}"` });
      });
      return { name, first, second: await backUp(vm, node, options) };
    },
    restoreLatest: async (): Promise<Cost> => {
      const [latest] = BackupListSchema.parse(await replica.query('vmBackups.list', {})).backups;
      const cost = await measureCluster(() => restoreCompletely(cluster, { id: latest?.id, node: 'source' }));
      // This comparison fails unless the VM received the change and the second backup contains it.
      await run('qemu-img', [
        'compare',
        '-U',
        '-f',
        'raw',
        '-F',
        'qcow2',
        workload.disk,
        await getDiskPath('restored'),
      ]);
      return cost;
    },
    /** Returns the bytes that the additional clones add to the repository on the storage node. */
    backUpClones: async (): Promise<number> => {
      let storedBytes = 0;
      for (const [index, change] of workload.cloneChanges.entries()) {
        await createVm(`clone-${index}`, 'stopped');
        await applyChange(await getDiskPath(`clone-${index}`), 'qcow2', change);
        storedBytes += (await backUp(`clone-${index}`, 'storage', UNVERIFIED)).storedBytes;
      }
      return storedBytes;
    },
  };
};

export const formatTimes = ({ cpuMs, wallMs }: Omit<Cost, 'storedBytes'>): string =>
  `${formatMs(cpuMs)} CPU, ${formatMs(wallMs)} elapsed`;
export const formatMib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;
export const formatRatio = (ratio: number): string => (ratio < 0.3 ? `1/${(1 / ratio).toFixed(1)}` : ratio.toFixed(2));

const toTargetRows = ({ name, first, second }: Costs, restic: Costs, baseline: Costs | null): ResultRow[] => {
  const row = (label: string, ratio: number | null, limit: number): ResultRow =>
    ratio === null
      ? notMeasured(`${name}: ${label}`, 'needs --beside with a build that stores full copies')
      : rowWithLimit(`${name}: ${label}`, ratio, { limit, format: formatRatio });
  return [
    row('bytes of the second backup / baseline', baseline && second.storedBytes / baseline.second.storedBytes, 1 / 40),
    row('CPU time of the second backup / baseline', baseline && second.cpuMs / baseline.second.cpuMs, 1 / 15),
    row('CPU time of the second backup / restic', second.cpuMs / restic.second.cpuMs, 1 / 4),
    row('CPU time of the first backup / restic', first.cpuMs / restic.first.cpuMs, 1),
  ];
};

const toCostRows = ({ name, first, second }: Costs): ResultRow[] => [
  rowWithoutTarget(`${name}: first backup`, `${formatTimes(first)}, ${formatMib(first.storedBytes)}`),
  rowWithoutTarget(`${name}: second backup`, `${formatTimes(second)}, ${formatMib(second.storedBytes)}`),
];
