/**
 * The "calls" benchmark sends concurrent API requests to one of three replicas. It measures the time per write, also
 * with a busy disk, and the daemon's CPU time per request.
 */
import { open, rm } from 'node:fs/promises';
import { Agent } from 'node:https';
import path from 'node:path';
import type { Cluster } from '../harness/cluster';
import { selfCpuMs } from '../harness/cpu-time';
import { etcdctlFlags } from '../harness/etcdctl';
import type { HttpRequest } from '../harness/http';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { withBenchCluster } from './bench-cluster';
import { defineInterleavedBenchmark } from './interleaved';

const CALLERS = 64;
const TOKENS = 1_000;
/**
 * The minimum warm-up time. The warm-up also sends at least `JOBS` requests, because the daemon adapts to load over
 * time, while V8 optimizes code by call count.
 */
const WARM_UP_MS = 5_000;
const JOBS = 4_000;
const BASELINE_COMMIT = '9d9fb8d';

const formatPreciseMs = (ms: number): string => `${ms.toFixed(2)} ms`;
const formatRatio = (ratio: number): string => ratio.toFixed(2);

export const callsBenchmark = defineInterleavedBenchmark({
  name: 'calls',
  needsLinux: true,
  metrics: {
    each: {
      label: `Elapsed time per request, ${TOKENS} join tokens from ${CALLERS} clients`,
      format: formatPreciseMs,
      target: { ratio: 0.3, baseline: BASELINE_COMMIT },
    },
    transactions: { label: 'etcd transactions per request', format: formatRatio, limit: 1.2 },
    busyEach: { label: 'Elapsed time per request with a busy disk', format: formatPreciseMs },
    busyTransactions: { label: 'etcd transactions per request with a busy disk', format: formatRatio, limit: 1.2 },
    timedOut: { label: 'Requests that failed with status 503 or 504', format: String, limit: 0 },
    call: {
      label: `Daemon CPU time per "POST /v1/jobs", ${CALLERS} clients`,
      format: (ms) => `${Math.round(ms * 1_000)} µs`,
      target: { ratio: 0.6, baseline: BASELINE_COMMIT },
    },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 1, count: 3, founders: 3 }, async (cluster) => {
      const idleDisk = await measureTokenWrites(cluster);
      const busy = await withBusyDisk(environment.dir, () => measureTokenWrites(cluster));
      const timedOut = idleDisk.timedOut + busy.timedOut;
      return {
        ...idleDisk,
        busyEach: busy.each,
        busyTransactions: busy.transactions,
        timedOut,
        call: await measureCpuPerRequest(cluster),
      };
    }),
});

/**
 * Creates join tokens on the first replica with 64 concurrent clients. Returns the elapsed milliseconds per token and
 * the number of 503 and 504 responses. Throws on any other error status.
 */
export const createJoinTokens = async (
  cluster: Cluster,
  count: number,
): Promise<{ readonly eachMs: number; readonly timedOut: number }> => {
  const startedAt = performance.now();
  const timedOut = await sendConcurrently(
    cluster,
    { path: '/v1/nodes/join-tokens', body: { kind: 'cluster' } },
    (started) => started < count,
  );
  return { eachMs: (performance.now() - startedAt) / count, timedOut };
};

/**
 * Sends the request from concurrent clients while `shouldContinue` is true. Returns the number of 503 and 504
 * responses.
 */
const sendConcurrently = async (
  cluster: Cluster,
  call: HttpRequest,
  shouldContinue: (started: number) => boolean,
): Promise<number> => {
  const agent = new Agent({ keepAlive: true });
  const request = { ...call, method: 'POST', token: cluster.adminToken(), agent, timeoutMs: 60_000 } as const;
  let started = 0;
  let timedOut = 0;
  const caller = async (): Promise<void> => {
    while (shouldContinue(started)) {
      started += 1;
      const { status, text } = await cluster.replica(0).call(request);
      if (status === 503 || status === 504) timedOut += 1;
      else if (status >= 300) throw new Error(`${call.path} returned status ${status}: ${text}`);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller)).finally(() => agent.destroy());
  return timedOut;
};

/**
 * Creates tokens and counts the Raft entries per token, including those of failed transactions. Listing the audit log
 * waits for audit entries that get their sequence numbers later.
 */
const measureTokenWrites = async (cluster: Cluster) => {
  const before = await readRaftIndex(cluster);
  const { eachMs, timedOut } = await createJoinTokens(cluster, TOKENS);
  await cluster.replica(0).call({ path: '/v1/audit?limit=1', token: cluster.adminToken(), timeoutMs: 60_000 });
  return { each: eachMs, timedOut, transactions: ((await readRaftIndex(cluster)) - before) / TOKENS };
};

const readRaftIndex = async (cluster: Cluster): Promise<number> => {
  const command = ['etcdctl', ...etcdctlFlags(cluster.replica(0)), 'endpoint', 'status', '--write-out=fields'];
  const { stdout } = expectSuccess('etcdctl endpoint status', await runCommand(command, { env: childEnv() }));
  return Number(/"RaftIndex" : (\d+)/.exec(stdout)?.[1]);
};

/** Runs `action` while two writers repeatedly write and sync 16 MiB on the replicas' disk. */
const withBusyDisk = async <T>(dir: string, action: () => Promise<T>): Promise<T> => {
  const bytes = Buffer.alloc(16 * 1024 * 1024, 'busy');
  let isFinished = false;
  const writers = ['busy-1', 'busy-2'].map(async (name) => {
    const file = await open(path.join(dir, name), 'w');
    while (!isFinished) await file.write(bytes, 0, bytes.length, 0).then(() => file.sync());
    await file.close();
    await rm(path.join(dir, name));
  });
  try {
    return await action();
  } finally {
    isFinished = true;
    await Promise.all(writers);
  }
};

/**
 * Returns the daemon's CPU time per enqueue request, in milliseconds. No worker runs this job kind, so only the enqueue
 * is measured.
 */
const measureCpuPerRequest = async (cluster: Cluster): Promise<number> => {
  const call = { path: '/v1/jobs', body: { kind: 'bench.none', payload: { text: 'x'.repeat(150) } } };
  const warmAt = performance.now() + WARM_UP_MS;
  await sendConcurrently(cluster, call, (started) => started < JOBS || performance.now() < warmAt);
  const readCpuMs = (): number => selfCpuMs(cluster.replica(0).pid() ?? -1);
  const beforeMs = readCpuMs();
  await sendConcurrently(cluster, call, (started) => started < JOBS);
  return (readCpuMs() - beforeMs) / JOBS;
};
