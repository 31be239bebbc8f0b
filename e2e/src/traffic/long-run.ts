/**
 * Sends plain 10 KB jobs through a cluster until a multiple of its database quota has passed, while it backs up a VM
 * and samples the database size and the memory. The `long-run` drill and benchmark share it.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { createQueue, createQuorateClient, createWorker } from '@quorate/client/package-entry';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import * as z from 'zod';
import type { Cluster } from '../harness/cluster';
import { createVmHelpers } from '../harness/node-host';
import { residentBytes } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { hasQemu } from '../harness/vm-processes';
import { runVmRequest, TINY_GUEST, toNewVm } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';

/** The largest values among the replicas, in bytes, when the fraction `progress` of the jobs had run. */
export type LongRunSample = {
  readonly progress: number;
  readonly fileBytes: number;
  readonly daemonBytes: number;
  readonly etcdBytes: number;
};
export type LongRunResult = {
  readonly passedBytes: number;
  readonly durationMs: number;
  /** The number of acknowledged jobs that no handler has run. */
  readonly lostJobs: number;
  /** The number of VM backups that succeeded, or null without QEMU. A failed backup ends the run. */
  readonly vmBackups: number | null;
  /** The codes and messages of the database's health checks that failed at any time. */
  readonly warnings: readonly string[];
  readonly samples: readonly LongRunSample[];
};

const PAYLOAD_BYTES = 10_000;
const CALLERS = 256;
const WORKER_CONCURRENCY = 100;
const QUEUE = 'long-run';
const VM = 'long-run';
const SAMPLE_INTERVAL_MS = 500;
const BACKUP_INTERVAL_MS = 5_000;
const DATABASE_CHECKS: readonly string[] = ['DATABASE_NEARLY_FULL', 'ALARM_NOSPACE'];
const PayloadSchema = z.object({ number: z.number(), text: z.string() });

/** Returns the configuration of the replicas. Each replica is also a node. */
export const getLongRunConfig = (quotaBytes: number) => ({ quotaBytes, node: { enabled: true, accel: 'tcg' } });

/** Runs the load against a started cluster. Throws if a job is rejected or a VM backup fails. */
export const runLongRun = async (cluster: Cluster, totalBytes: number): Promise<LongRunResult> => {
  const replica = cluster.replica(0);
  const hasVm = hasQemu();
  if (hasVm) await createVm(cluster);
  const hasRun = new Uint8Array(Math.ceil(totalBytes / PAYLOAD_BYTES));
  const state = { enqueued: 0, finished: 0, vmBackups: 0, isDone: false };
  const endpoints = cluster.replicas.map(({ publicUrl }) => publicUrl);
  const client = createQuorateClient({ endpoints, credentials: cluster.adminToken() });
  const queue = createQueue(client, { kind: 'bench.run', queue: QUEUE, payload: PayloadSchema });
  const handle = async ({ number }: z.infer<typeof PayloadSchema>): Promise<null> => {
    if (hasRun[number] === 0) state.finished += 1;
    hasRun[number] = 1;
    return null;
  };
  const worker = createWorker(queue, handle, { concurrency: WORKER_CONCURRENCY });
  // The producers stay within a few megabytes of the worker, so that the run measures history and not a full backlog.
  const produce = async (): Promise<void> => {
    const text = randomBytes(PAYLOAD_BYTES / 2).toString('hex');
    while (state.enqueued < hasRun.length && !state.isDone) {
      if (state.enqueued - state.finished > 2 * CALLERS) await sleep(5);
      else await queue.enqueue({ number: state.enqueued++, text });
    }
  };
  const samples: LongRunSample[] = [];
  const warnings = new Set<string>();
  const takeSample = async (): Promise<void> => {
    const { members, healthChecks } = ClusterStatusSchema.parse(await replica.query('cluster.status'));
    for (const { code, title } of healthChecks) if (DATABASE_CHECKS.includes(code)) warnings.add(`${code}: ${title}`);
    samples.push({
      progress: state.finished / hasRun.length,
      fileBytes: Math.max(...members.map(({ dbSizeBytes }) => dbSizeBytes ?? 0)),
      daemonBytes: Math.max(...cluster.replicas.map(({ pid }) => residentBytes(pid() ?? -1) ?? 0)),
      etcdBytes: Math.max(...cluster.replicas.map(({ etcdPid }) => residentBytes(etcdPid() ?? -1) ?? 0)),
    });
  };
  const backUp = async (): Promise<void> => {
    const input = { vm: VM, node: replica.name, verify: false };
    await runVmRequest(replica, { procedure: 'vmBackups.create', input });
    state.vmBackups += 1;
  };
  const repeat = async (step: () => Promise<void>, everyMs: number): Promise<void> => {
    for (; !state.isDone; await sleep(everyMs)) await step();
  };
  const startedAtMs = performance.now();
  const load = async (): Promise<number> => {
    await Promise.all(Array.from({ length: CALLERS }, produce));
    await waitUntilDrained(replica);
    state.isDone = true;
    return performance.now() - startedAtMs;
  };
  try {
    const [durationMs] = await Promise.all([
      load(),
      repeat(takeSample, SAMPLE_INTERVAL_MS),
      hasVm && repeat(backUp, BACKUP_INTERVAL_MS),
    ]);
    // The last backup runs with the full history.
    if (hasVm) await backUp();
    await takeSample();
    return {
      passedBytes: state.finished * PAYLOAD_BYTES,
      durationMs,
      lostJobs: hasRun.length - state.finished,
      vmBackups: hasVm ? state.vmBackups : null,
      warnings: [...warnings],
      samples,
    };
  } finally {
    state.isDone = true;
    await worker.close();
  }
};

const createVm = async (cluster: Cluster): Promise<void> => {
  const replica = cluster.replica(0);
  const areNodesReady = async () => (await createVmHelpers(replica).countReadyNodes()) === cluster.replicas.length;
  await waitFor(areNodesReady, { timeoutMs: 60_000, everyMs: 200, description: 'the nodes to be ready' });
  await runVmRequest(replica, { procedure: 'vms.create', input: toNewVm(VM, { ...TINY_GUEST, nics: [] }) });
};

const waitUntilDrained = async (replica: Replica): Promise<void> => {
  const isDrained = async (): Promise<boolean> => {
    const { queues } = ListQueuesOutputSchema.parse(await replica.query('jobs.queues'));
    const counts = queues.find(({ name }) => name === QUEUE)?.counts;
    return counts !== undefined && counts.queued + counts.running + counts.retrying === 0;
  };
  await waitFor(isDrained, { timeoutMs: 120_000, everyMs: 200, description: 'all jobs to finish' });
};
