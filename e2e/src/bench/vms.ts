/**
 * The "vm-start" and "vms" benchmarks measure VM operations on the first of three replicas, and compare them
 * with running QEMU's tools directly. Each VM is a minimal emulated guest with one NIC in the `default` network.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { JobSchema } from '@quorate/core/api/jobs';
import { PoolScanResultSchema } from '@quorate/core/api/pools';
import * as z from 'zod';
import type { Cluster } from '../harness/cluster';
import { selfCpuMs } from '../harness/cpu-time';
import { createVmHelpers } from '../harness/node-host';
import { residentBytes } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { hasQemu, sendQmpCommand } from '../harness/vm-processes';
import { TINY_GUEST, toNewVm } from '../harness/vm-requests';
import { StopWaitingError, waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type BenchContext, type Benchmark, notMeasured, type ResultRow, rowWithLimit } from './benchmark';
import { interleave } from './interleaved';
import { formatMs, median } from './stats';

const IDLE_VMS = 50;
const REATTACHED_VMS = 20;
const IMAGES = 1_000;
const SETTLE_MS = 20_000;
const IDLE_MS = 30_000;
/** Both Quorate and the manual commands are polled from outside at this rate, so that their times are comparable. */
const FAST_POLLING = { timeoutMs: 60_000, everyMs: 2 };
const run = promisify(execFile);

/** Defines a benchmark that runs on three replicas that are also nodes, with one VM already running. */
export const defineVmBenchmark = (
  name: string,
  measure: (cluster: Cluster, context: BenchContext) => Promise<ResultRow[]>,
): Benchmark => ({
  name,
  run: async (context) => {
    if (!hasQemu()) return [notMeasured(name, 'needs QEMU')];
    return withBenchCluster(
      context,
      { voters: 3, config: { node: { enabled: true, accel: 'tcg' } } },
      async (cluster) => {
        const replica = cluster.replica(0);
        const areNodesReady = async () => (await createVmHelpers(replica).countReadyNodes()) === 3;
        await waitFor(areNodesReady, { timeoutMs: 60_000, description: 'the replicas to register as nodes' });
        // Creating the first VM copies the image to the node, which must not be measured.
        await waitForJob(replica, await replica.mutate('vms.create', buildVmRequest(replica, 'first')));
        return measure(cluster, context);
      },
    );
  },
});

export const vmStartBenchmark = defineVmBenchmark('vm-start', (cluster, context) =>
  measureStarts(cluster.replica(0), context),
);

export const vmOperationsBenchmark = defineVmBenchmark('vms', async (cluster, context) => {
  const replica = cluster.replica(0);
  return [
    await measureScan(replica, context),
    ...(await measureIdleVms(replica, context)),
    await measureAdoption(cluster, context),
  ];
});

const buildVmRequest = (replica: Replica, name: string) => toNewVm(name, { ...TINY_GUEST, node: replica.name });
const listVms = (replica: Replica) => createVmHelpers(replica).listVms();

/** Waits for the job whose ID is in an API response, and returns the job's result. */
const waitForJob = async (replica: Replica, response: unknown, everyMs = 50): Promise<unknown> => {
  const { jobId: id } = z.object({ jobId: z.string() }).parse(response);
  const pollJob = async () => {
    const job = JobSchema.parse(await replica.query('jobs.show', { id }));
    if (job.phase === 'failed') throw new StopWaitingError(`${job.kind} failed: ${JSON.stringify(job)}`);
    return job.phase === 'succeeded' && { result: job.result };
  };
  return (
    (await waitFor(pollJob, { timeoutMs: 120_000, everyMs, description: `job ${id} to finish` })) as {
      readonly result: unknown;
    }
  ).result;
};
const deleteVm = async (replica: Replica, name: string) =>
  waitForJob(replica, await replica.mutate('vms.delete', { name, confirm: name }));

const ratioRow = (
  label: string,
  [quorate, manual]: readonly [readonly number[], readonly number[]],
  reference: { readonly name: string; readonly maxRatio: number },
): ResultRow => {
  const ratio = median(quorate) / median(manual);
  return {
    label: `${label}, median of ${quorate.length}`,
    measured: formatMs(median(quorate)),
    comparison: `${reference.name} ${formatMs(median(manual))}, ratio ${ratio.toFixed(2)} (≤ ${reference.maxRatio})`,
    verdict: ratio <= reference.maxRatio ? 'met' : 'missed',
  };
};

type StartTimes = { readonly runningMs: number; readonly firstOutputMs: number };

/**
 * Returns the milliseconds from `sinceMs` until QEMU is running and until the guest prints its first line. `findDir`
 * returns the VM's directory as soon as it exists.
 */
const watchStart = async (sinceMs: number, findDir: () => string | undefined): Promise<StartTimes> => {
  const dir = await waitFor(findDir, { ...FAST_POLLING, description: "the VM's directory to be created" });
  await waitFor(async () => (await sendQmpCommand(dir)) === 'running', {
    ...FAST_POLLING,
    description: 'QEMU to run its guest',
  });
  const runningMs = performance.now() - sinceMs;
  await waitFor(() => readFileSync(path.join(dir, 'console.log'), 'utf8').includes('\n'), {
    ...FAST_POLLING,
    description: "the guest's first line of output",
  });
  return { runningMs, firstOutputMs: performance.now() - sinceMs };
};

const measureStarts = async (replica: Replica, { rounds, dir, log }: BenchContext): Promise<ResultRow[]> => {
  // The manual runs reuse the QEMU command line of the first VM.
  const [qemuBinary = '', ...args] = readFileSync(`/proc/${(await listVms(replica))[0]?.status.pid}/cmdline`, 'utf8')
    .split('\0')
    .slice(0, -1);
  const disk = /"filename":"([^"]+)"/.exec(args.join(' '))?.[1] ?? '';
  const info = JSON.parse((await run('qemu-img', ['info', '-U', '--output=json', disk])).stdout) as Record<
    string,
    string
  >;
  const vmsDir = path.join(replica.dataDir, 'node/vms');

  const startWithQuorate = async (round: number): Promise<StartTimes> => {
    const before = readdirSync(vmsDir);
    const isNew = (name: string) => !before.includes(name);
    const watched = watchStart(
      performance.now(),
      () => readdirSync(vmsDir).flatMap((name) => (isNew(name) ? [path.join(vmsDir, name)] : []))[0],
    );
    const [start, response] = await Promise.all([
      watched,
      replica.mutate('vms.create', buildVmRequest(replica, `timed-${round}`)),
    ]);
    await waitForJob(replica, response);
    await deleteVm(replica, `timed-${round}`);
    return start;
  };
  const startManually = async (round: number): Promise<StartTimes> => {
    const cwd = path.join(dir, `by-hand-${round}`);
    mkdirSync(cwd);
    const manualArgs = args.flatMap((arg) =>
      arg === '-S' ? [] : [arg.endsWith('qemu.pid') ? 'qemu.pid' : arg.replace(disk, 'disk.qcow2')],
    );
    const sinceMs = performance.now();
    await run(
      'qemu-img',
      [
        'create',
        '-f',
        'qcow2',
        '-F',
        info['backing-filename-format'] ?? '',
        '-b',
        info['full-backing-filename'] ?? '',
        'disk.qcow2',
      ],
      {
        cwd,
      },
    );
    const qemu = spawn(qemuBinary, manualArgs, { cwd, stdio: 'ignore' });
    const exited = once(qemu, 'exit');
    return watchStart(sinceMs, () => cwd).finally(() => qemu.kill('SIGKILL') && exited);
  };
  const withQuorate: StartTimes[] = [];
  const manual: StartTimes[] = [];
  for (const [round, side] of interleave([withQuorate, manual], rounds).entries()) {
    await sleep(300);
    const start = await (side === withQuorate ? startWithQuorate : startManually)(round);
    side.push(start);
    log(
      `VM, ${side === withQuorate ? 'Quorate' : 'manual'}: runs after ${formatMs(start.runningMs)}, first line after ${formatMs(start.firstOutputMs)}`,
    );
  }
  const toRow = (label: string, key: keyof StartTimes) =>
    ratioRow(label, [withQuorate.map((times) => times[key]), manual.map((times) => times[key])], {
      name: '"qemu-img create" and QEMU directly',
      maxRatio: 1.25,
    });
  return [
    toRow('VM creation request until QEMU is running', 'runningMs'),
    toRow('VM creation request until the first console output', 'firstOutputMs'),
  ];
};

/** Measures a storage pool scan. Each round uses a new pool, so that no image is already known. */
const measureScan = async (replica: Replica, { rounds, dir, log }: BenchContext): Promise<ResultRow> => {
  const template = path.join(dir, 'model.qcow2');
  await run('qemu-img', ['create', '-f', 'qcow2', template, '1G']);
  const quorate: number[] = [];
  const manual: number[] = [];
  for (let round = 0; round < Math.min(rounds, 3); round += 1) {
    const name = `scanned-${round}`;
    const pool = path.join(dir, `scanned-${round}`);
    mkdirSync(pool);
    await replica.mutate('pools.create', { metadata: { name }, spec: { path: pool, nodes: [replica.name] } });
    for (let image = 0; image < IMAGES; image += 1) copyFileSync(template, path.join(pool, `${image}.qcow2`));
    const manualStartedAt = performance.now();
    await run('sh', ['-c', 'ls *.qcow2 | xargs -n 1 -P 4 qemu-img info -U --output=json >/dev/null'], { cwd: pool });
    manual.push(performance.now() - manualStartedAt);
    const requestedAt = performance.now();
    const { volumes } = PoolScanResultSchema.parse(
      await waitForJob(replica, await replica.mutate('pools.scan', { name }), 25),
    );
    quorate.push(performance.now() - requestedAt);
    if (volumes !== IMAGES) throw new Error(`the scan found ${volumes} of ${IMAGES} images`);
    log(`scan: ${formatMs(quorate.at(-1) ?? 0)}, manual ${formatMs(manual.at(-1) ?? 0)}`);
  }
  return ratioRow(`Scan of ${IMAGES} images`, [quorate, manual], {
    name: '"qemu-img info" on each, four at a time',
    maxRatio: 1.5,
  });
};

/** Measures the daemon's memory and CPU usage with 50 idle VMs, compared with one VM. */
const measureIdleVms = async (replica: Replica, { log }: BenchContext): Promise<ResultRow[]> => {
  const pid = replica.pid() ?? Number.NaN;
  const readRssMib = (processId: number) => (residentBytes(processId) ?? Number.NaN) / 2 ** 20;
  const measureIdle = async () => {
    await sleep(SETTLE_MS);
    const beforeMs = selfCpuMs(pid);
    await sleep(IDLE_MS);
    return { percent: (100 * (selfCpuMs(pid) - beforeMs)) / IDLE_MS, mib: readRssMib(pid) };
  };
  const withOneVm = await measureIdle();
  for (let count = 1; count < IDLE_VMS; count += 1)
    await waitForJob(replica, await replica.mutate('vms.create', buildVmRequest(replica, `idle-${count}`)));
  const withManyVms = await measureIdle();
  if ((await listVms(replica)).filter(({ status }) => status.state === 'running').length !== IDLE_VMS)
    throw new Error(`not all ${IDLE_VMS} VMs are running`);
  log(`daemon with one VM: ${JSON.stringify(withOneVm)}, with ${IDLE_VMS}: ${JSON.stringify(withManyVms)}`);
  return [
    rowWithLimit('Additional daemon memory for each running VM', (withManyVms.mib - withOneVm.mib) / (IDLE_VMS - 1), {
      limit: 0.3,
      format: (mib) => `${mib.toFixed(2)} MiB`,
      note: `${withOneVm.mib.toFixed(0)} MiB with one, ${withManyVms.mib.toFixed(0)} with ${IDLE_VMS}`,
    }),
    rowWithLimit(`Daemon CPU usage with ${IDLE_VMS} idle VMs`, withManyVms.percent, {
      limit: 5,
      format: (percent) => `${percent.toFixed(1)} %`,
      note: `${withOneVm.percent.toFixed(1)} % with one`,
    }),
  ];
};

/**
 * Measures how long a restarted daemon takes to reattach to running VMs. The other replicas are stopped, so etcd has no
 * quorum.
 */
const measureAdoption = async (cluster: Cluster, { rounds, log }: BenchContext): Promise<ResultRow> => {
  const replica = cluster.replica(0);
  for (const { metadata } of (await listVms(replica)).slice(REATTACHED_VMS)) await deleteVm(replica, metadata.name);
  const pids = async () =>
    (await listVms(replica)).flatMap(({ status }) => (status.state === 'running' ? [status.pid] : [])).join();
  const before = await pids();
  for (const other of cluster.replicas.slice(1)) await other.stop();
  const times: number[] = [];
  while (times.length < Math.min(rounds, 5)) {
    await replica.kill();
    const sinceMs = performance.now();
    replica.start();
    const hasReattached = () => replica.output().includes(`"running":${REATTACHED_VMS},"total":`);
    await waitFor(hasReattached, { ...FAST_POLLING, everyMs: 10, description: 'the daemon to reattach to the VMs' });
    times.push(performance.now() - sinceMs);
    log(`adoption: ${formatMs(times.at(-1) ?? 0)}`);
    await sleep(2_000);
  }
  for (const other of cluster.replicas.slice(1)) other.start();
  // The list shows the last reported state, so the node must first respond with a console log.
  const isReattached = async (): Promise<boolean> => {
    for (const { metadata } of await listVms(replica)) await replica.query('vms.consoleLog', { name: metadata.name });
    return (await pids()) === before;
  };
  await waitFor(() => isReattached().catch(() => false), {
    timeoutMs: 60_000,
    description: 'the same processes to be listed as running',
  });
  const label = `Time for a restarted daemon to reattach to ${REATTACHED_VMS} VMs without a quorum, slowest of ${times.length}`;
  return rowWithLimit(label, Math.max(...times), {
    limit: 2_000,
    format: formatMs,
    note: `median ${formatMs(median(times))}`,
  });
};
