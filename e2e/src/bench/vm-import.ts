/**
 * The "vm-import" benchmark imports local files with `quorate vm import` and `quorate image create` into a node that is
 * not the replica. It compares the CPU time of all processes with that of one copy with a SHA-256, and reports the
 * memory for a sparse disk. The import of a VM includes its boot test.
 */

import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { open, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { imageKind, REDUNDANT_CONDITION } from '@quorate/core/api/images';
import { MIB } from '@quorate/core/units';
import { generateVma } from '@quorate/core/vm-import/testing/build-vma';
import type { Cluster } from '../harness/cluster';
import { exitedChildrenCpuMs } from '../harness/cpu-time';
import { listChildPids } from '../harness/process-tree';
import { expectSuccess } from '../harness/run-command';
import { hasQemu } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { type BenchContext, type Benchmark, notMeasured, type ResultRow, rowWithLimit } from './benchmark';
import { formatMs, median } from './stats';
import { createCpuReader, type Nodes, withBackupCluster } from './vm-backup-cluster';
import { createDisk } from './vm-backup-disk';

const SPARSE_BYTES = 200 * 2 ** 30;
/** The time for measuring the load of the idle cluster, which is subtracted. */
const IDLE_MS = 4_000;
const MAX_ROUNDS = 3;
const TIMEOUT_MS = 900_000;
const MAX_MEMORY_MIB = 512;
const run = promisify(execFile);

export const vmImportBenchmark: Benchmark = {
  name: 'vm-import',
  run: async (context) =>
    hasQemu()
      ? withBackupCluster(context, (cluster, nodes) => measureImports(context, cluster, nodes))
      : [notMeasured('vm-import', 'needs QEMU')],
};

const writeDomain = (file: string, format: string): Promise<void> =>
  writeFile(
    `${file}.xml`,
    `<domain type='kvm'><name>bench</name><memory unit='MiB'>64</memory><os><type arch='x86_64'>hvm</type></os><devices>
    <disk type='file' device='disk'><driver type='${format}'/><source file='${file}'/><target dev='vda' bus='virtio'/></disk>
    </devices></domain>`,
  );

const writeBackup = (file: string, content: Uint8Array, sizeBytes: number): Promise<void> => {
  const fixture = {
    config: 'memory: 64\nvirtio0: local:disk',
    devices: [{ name: 'drive-virtio0', content, sizeBytes }],
  };
  const md5 = (parts: readonly Uint8Array[]) =>
    parts.reduce((hash, part) => hash.update(part), createHash('md5')).digest();
  return writeFile(file, generateVma(fixture, md5));
};

/** Creates the same disk, which is half full, as a raw file, a qcow2 file and a VMA file. */
const createSources = async (dir: string, dataBytes: number) => {
  const raw = path.join(dir, 'disk.raw');
  const qcow2 = path.join(dir, 'disk.qcow2');
  const vma = path.join(dir, 'disk.vma');
  await createDisk(raw, dataBytes);
  await run('qemu-img', ['convert', '-f', 'raw', '-O', 'qcow2', raw, qcow2]);
  await writeBackup(vma, await readFile(raw), 2 * dataBytes);
  await Promise.all([writeDomain(raw, 'raw'), writeDomain(qcow2, 'qcow2')]);
  await run('sync', [raw, qcow2, vma]);
  return { raw, qcow2, vma };
};

const readResidentMib = (pid: number): number => {
  try {
    return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) / 1_024;
  } catch {
    return 0;
  }
};
const readTreeMib = (pid: number): number =>
  listChildPids(pid).reduce((sum, child) => sum + readTreeMib(child), readResidentMib(pid));

/** Returns by how many MiB the memory of all processes that the benchmark has started, including the CLI, has grown. */
const measureGrowthMib = async (work: () => Promise<unknown>): Promise<number> => {
  const readMib = () => readTreeMib(process.pid) - readResidentMib(process.pid);
  const beforeMib = readMib();
  let peakMib = beforeMib;
  const timer = setInterval(() => {
    peakMib = Math.max(peakMib, readMib());
  }, 100);
  await work().finally(() => clearInterval(timer));
  return peakMib - beforeMib;
};

const measureImports = async (context: BenchContext, cluster: Cluster, nodes: Nodes): Promise<ResultRow[]> => {
  const { dir, rounds, share = 1, log } = context;
  const dataBytes = Math.ceil(512 * share) * MIB;
  const { raw, qcow2, vma } = await createSources(dir, dataBytes);
  const quorate = async (...args: string[]) =>
    expectSuccess(args.join(' '), await cluster.replica(0).quorate(args, { timeoutMs: TIMEOUT_MS }));
  const importVm = (file: string) => quorate('vm', 'import', file, '--name', 'bench', '--node', 'source', '--yes');
  const deleteVm = () => quorate('vm', 'delete', 'bench', '--yes');
  const isRedundant = async () => {
    const { status } = imageKind.resourceSchema.parse(await cluster.replica(0).query('images.get', { name: 'bench' }));
    return status.conditions.some((condition) => condition.type === REDUNDANT_CONDITION && condition.status === 'true');
  };
  const readClusterCpuMs = createCpuReader(cluster, nodes);
  const measure = async (work: () => Promise<unknown>, readMs: () => number) => {
    const before = { cpuMs: readMs(), timeMs: performance.now() };
    await work();
    return { cpuMs: readMs() - before.cpuMs, wallMs: performance.now() - before.timeMs };
  };
  const idle = await measure(() => setTimeout(IDLE_MS), readClusterCpuMs);
  const copy = () => run('sh', ['-c', 'tee copy < "$0" | openssl sha256 && sync copy', qcow2], { cwd: dir });
  // The node converts in a sandbox whose processes are not its children, so the same conversion is repeated here.
  const convert = () => run('sh', ['-c', 'qemu-img convert -O qcow2 "$0" copy && rm copy', qcow2], { cwd: dir });
  const sources = [
    { label: 'a VMA file', create: () => importVm(vma), remove: deleteVm },
    { label: 'a raw disk', create: () => importVm(`${raw}.xml`), remove: deleteVm },
    { label: 'a qcow2 disk', create: () => importVm(`${qcow2}.xml`).then(convert), remove: deleteVm },
    {
      label: 'a qcow2 file as an image',
      create: () => quorate('image', 'create', 'bench', '--file', qcow2, '--node', 'source'),
      // The next row starts from this state.
      remove: async () => undefined,
      limit: 3,
    },
    {
      label: 'that image to its second host, in the background',
      create: () => waitFor(isRedundant, { timeoutMs: TIMEOUT_MS, everyMs: 1_000, description: 'the second copy' }),
      remove: () => quorate('image', 'delete', 'bench', '--yes'),
    },
  ].map((source) => ({ limit: 3.5, ...source, cpuMs: [] as number[] }));
  const copyMs: number[] = [];
  while (copyMs.length < Math.min(rounds, MAX_ROUNDS)) {
    copyMs.push((await measure(copy, exitedChildrenCpuMs)).cpuMs);
    log(`one hashed copy: ${formatMs(copyMs.at(-1) ?? 0)} of CPU time`);
    await rm(path.join(dir, 'copy'));
    for (const { label, create, remove, cpuMs } of sources) {
      const cost = await measure(create, () => readClusterCpuMs() + exitedChildrenCpuMs());
      cpuMs.push(cost.cpuMs - (idle.cpuMs * cost.wallMs) / idle.wallMs);
      log(`${label}: ${formatMs(cpuMs.at(-1) ?? 0)} of CPU time in ${formatMs(cost.wallMs)}`);
      await remove();
    }
  }
  const rows = sources.map(({ label, limit, cpuMs }) =>
    rowWithLimit(`CPU time of importing ${label} / one hashed copy`, median(cpuMs) / median(copyMs), {
      limit,
      format: (ratio) => ratio.toFixed(1),
      note: `${formatMs(median(cpuMs))} / ${formatMs(median(copyMs))}`,
    }),
  );
  await writeBackup(vma, await readFile(raw), SPARSE_BYTES);
  await truncate(raw, SPARSE_BYTES - 1);
  const lastByte = await open(raw, 'a');
  await lastByte.write('!').finally(() => lastByte.close());
  for (const { label, create } of sources.slice(0, 2)) {
    const growthMib = await measureGrowthMib(create);
    const bound = { limit: MAX_MEMORY_MIB, format: (mib: number) => `${mib.toFixed(0)} MiB` };
    rows.push(rowWithLimit(`Additional memory for ${label} with a sparse 200 GiB`, growthMib, bound));
    await deleteVm();
  }
  return rows;
};
