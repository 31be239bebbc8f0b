/**
 * The "migration" benchmark live-migrates 1 GiB of memory, and 1 GiB of disk data, between two nodes. It compares the
 * CPU time of the replica, the agents and QEMU with that of two plain QEMU processes, in alternating rounds.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { WaitForJobsOutputSchema } from '@quorate/core/api/jobs';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { MIB } from '@quorate/core/units';
import type { Cluster } from '../harness/cluster';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { hasQemu } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type BenchContext, type Benchmark, notMeasured, type ResultRow, rowWithLimit } from './benchmark';
import {
  fillDisk,
  GUEST_READY,
  type MigrationGuest,
  type MigrationSample,
  measurePlainMigration,
  readCpuTimes,
} from './plain-migration';
import { formatMs, median } from './stats';

const MAX_CPU_RATIO = 1.2;
const TIMEOUT_MS = 300_000;
const GUESTS = [
  { name: 'memory', memoryMib: 1_024, diskMib: 0 },
  { name: 'disk', memoryMib: 32, diskMib: 1_024 },
];

type Site = { readonly cluster: Cluster; readonly nodes: readonly [NodeHost, NodeHost] };
type NamedGuest = MigrationGuest & { readonly name: string };

export const migrationBenchmark: Benchmark = {
  name: 'migration',
  run: async (context) => {
    if (!hasQemu()) return [notMeasured('migration', 'needs QEMU')];
    return withBenchCluster(context, { voters: 1 }, async (cluster) => {
      const hosts = createNodeHosts();
      try {
        const nodes = [await hosts.add(cluster, 'source'), await hosts.add(cluster, 'target')] as const;
        const { createSharedPool, waitForNodeState } = createVmHelpers(cluster.replica(0));
        for (const { name } of nodes) await waitForNodeState(name, 'ready');
        const sharedDir = path.join(cluster.dir, 'shared');
        mkdirSync(sharedDir);
        await createSharedPool('shared', { path: sharedDir, nodes: ['source', 'target'] });
        const rows: ResultRow[] = [];
        for (const guest of GUESTS)
          rows.push(
            ...(await compare({ cluster, nodes }, { ...guest, image: path.join(context.dir, 'boot.raw') }, context)),
          );
        return rows;
      } finally {
        await hosts.close();
      }
    });
  },
};

/** Builds a disk whose boot sector fills the memory, because QEMU does not send pages that contain only zeros. */
const buildBootDisk = (memoryMib: number): Buffer => {
  const wordCount = Buffer.alloc(4);
  wordCount.writeUInt32LE(((memoryMib - 2) * MIB) / 4);
  const code = [
    'fafc31c08ed8', // cli; cld; xor %ax, %ax; mov %ax, %ds
    '0f0116407c', // lgdt 0x7c40
    '0f20c00c010f22c0', // mov %cr0, %eax; or $1, %al; mov %eax, %cr0
    'b808008ec0', // mov $8, %ax; mov %ax, %es
    `66bf0000100066b9${wordCount.toString('hex')}`, // mov $0x100000, %edi; mov $wordCount, %ecx
    '6667f3ab', // rep stosl
    'baf803b023ee', // mov $0x3f8, %dx; mov $'#', %al; out %al, %dx
    'f4ebfd', // halt: hlt; jmp halt
  ];
  const disk = Buffer.alloc(MIB);
  disk.write(code.join(''), 'hex');
  // The descriptor table has its own size and address in entry 0, and a data segment of 4 GiB in entry 1.
  disk.write('0f00407c00000000ffff00000092cf00', 0x40, 'hex');
  disk.writeUInt16LE(0xaa55, 510);
  return disk;
};

const compare = async (site: Site, guest: NamedGuest, { dir, rounds, log }: BenchContext): Promise<ResultRow[]> => {
  writeFileSync(guest.image, buildBootDisk(guest.memoryMib));
  expectSuccess(
    'image create',
    await site.cluster.replica(0).quorate(['image', 'create', guest.name, '--file', guest.image]),
  );
  const samples: Record<'quorate' | 'plain', MigrationSample>[] = [];
  while (samples.length < rounds) {
    const quorate = await measureMigration(site, guest);
    const plain = await measurePlainMigration(path.join(dir, 'plain'), guest);
    samples.push({ quorate, plain });
    log(`${guest.name}: Quorate ${formatMs(quorate.cpuMs)} (${quorate.parts}), plain QEMU ${formatMs(plain.cpuMs)}`);
  }
  const getMedian = (side: 'quorate' | 'plain', field: keyof MigrationSample) =>
    median(samples.map((sample) => sample[side][field]));
  const toRow = (label: string, field: keyof MigrationSample): ResultRow => ({
    label: `Live migration of 1 GiB of ${guest.name}: ${label}, median of ${rounds}`,
    measured: formatMs(getMedian('quorate', field)),
    comparison: `plain QEMU ${formatMs(getMedian('plain', field))}`,
    verdict: 'informs',
  });
  const ratio = getMedian('quorate', 'cpuMs') / getMedian('plain', 'cpuMs');
  const bound = { limit: MAX_CPU_RATIO, format: (value: number) => `${value.toFixed(2)} ×` };
  return [
    rowWithLimit(`Live migration of 1 GiB of ${guest.name}: CPU time relative to plain QEMU`, ratio, bound),
    toRow('CPU time', 'cpuMs'),
    toRow('duration', 'wallMs'),
    toRow('pause', 'pauseMs'),
  ];
};

const measureMigration = async ({ cluster, nodes }: Site, guest: NamedGuest) => {
  const { name, memoryMib, diskMib } = guest;
  const replica = cluster.replica(0);
  const { createVm, task, vmStatus } = createVmHelpers(replica);
  const sizes = { memory: `${memoryMib}MiB`, diskSize: `${diskMib + 1}MiB` };
  const pool = diskMib > 0 ? 'local' : 'shared';
  await createVm(name, { image: name, node: 'source', pool, cpus: 1, ...sizes, nics: [], powerState: 'stopped' });
  fillDisk(path.join(nodes[0].dir, 'node/pools/local', (await vmStatus(name)).disks[0]?.volume ?? ''), guest);
  await task('start', { name });
  const isReady = async () => JSON.stringify(await replica.query('vms.consoleLog', { name })).includes(GUEST_READY);
  await waitFor(isReady, { timeoutMs: TIMEOUT_MS, everyMs: 200, description: 'the guest to fill its memory' });
  // After the migration, the source's QEMU counts as an exited child of its agent.
  const readCpuMs = (qemuPid: number | null) => {
    const agents = nodes.map((node) => readCpuTimes(node.agent().pid ?? 0));
    return {
      replica: readCpuTimes(replica.pid() ?? 0).ownMs,
      agents: agents.reduce((sum, { ownMs }) => sum + ownMs, 0),
      QEMU: agents.reduce((sum, { exitedChildrenMs }) => sum + exitedChildrenMs, readCpuTimes(qemuPid ?? 0).ownMs),
    };
  };
  const before = readCpuMs((await vmStatus(name)).pid);
  const startMs = performance.now();
  const { jobId } = VmTaskSchema.parse(await replica.mutate('vms.migrate', { name, node: 'target' }));
  // Frequent polling would add to the replica's CPU time.
  const hasFinished = async () =>
    WaitForJobsOutputSchema.parse(await replica.mutate('jobs.wait', { ids: [jobId], wait: 4 })).jobs.length > 0;
  await waitFor(hasFinished, { timeoutMs: TIMEOUT_MS, description: 'the migration to finish' });
  const wallMs = performance.now() - startMs;
  const { pid, lastMigration } = await vmStatus(name);
  const after = readCpuMs(pid);
  if (lastMigration?.relayReason !== null)
    throw new Error(`the migration failed or was relayed: ${lastMigration?.relayReason}`);
  await task('delete', { name, confirm: name });
  const parts = (['replica', 'agents', 'QEMU'] as const).map((part) => ({ part, ms: after[part] - before[part] }));
  return {
    cpuMs: parts.reduce((sum, { ms }) => sum + ms, 0),
    parts: parts.map(({ part, ms }) => `${part} ${formatMs(ms)}`).join(', '),
    wallMs,
    pauseMs: lastMigration.pauseMs ?? Number.NaN,
  };
};
