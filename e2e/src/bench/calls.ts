/** Many calls of the API at once, at one of three replicas: what a change takes, also on a busy disk, and what a call costs the daemon. */
import { open, rm } from 'node:fs/promises';
import { Agent } from 'node:http';
import path from 'node:path';
import type { Cluster } from '../harness/cluster';
import { etcdctlFlags } from '../harness/etcdctl';
import type { HttpCall } from '../harness/http';
import { childEnv } from '../harness/paths';
import { ownProcessorMs } from '../harness/processor-time';
import { expectSuccess, runCommand } from '../harness/run-command';
import { withBenchCluster } from './bench-cluster';
import { partInTurn } from './in-turn';

const CALLERS = 64;
const TOKENS = 1_000;
/** Before those that count, and as many calls at least: a daemon fits itself to work by the clock, its compiler by the count. */
const WARM_MS = 5_000;
const JOBS = 4_000;
const BESIDE = '9d9fb8d';

const formatEach = (ms: number): string => `${ms.toFixed(2)} ms`;
const formatRatio = (ratio: number): string => ratio.toFixed(2);

export const calls = partInTurn({
  name: 'calls',
  needsLinux: true,
  figures: {
    each: {
      what: `${TOKENS} join tokens from ${CALLERS} callers, each`,
      format: formatEach,
      wanted: { ratio: 0.3, beside: BESIDE },
    },
    transactions: { what: '… transactions of etcd for each', format: formatRatio, limit: 1.2 },
    busyEach: { what: '… on a busy disk, each', format: formatEach },
    busyTransactions: { what: '… on a busy disk, transactions for each', format: formatRatio, limit: 1.2 },
    timedOut: { what: '… given up with 504 or 503, of both thousands', format: String, limit: 0 },
    call: {
      what: `processor time of the daemon for one "POST /v1/jobs", ${CALLERS} at once`,
      format: (ms) => `${Math.round(ms * 1_000)} µs`,
      wanted: { ratio: 0.6, beside: BESIDE },
    },
  },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 1, count: 3, founders: 3 }, async (cluster) => {
      const calm = await countedTokens(cluster);
      const busy = await onBusyDisk(scene.dir, () => countedTokens(cluster));
      const timedOut = calm.timedOut + busy.timedOut;
      return {
        ...calm,
        busyEach: busy.each,
        busyTransactions: busy.transactions,
        timedOut,
        call: await processorMsOfCall(cluster),
      };
    }),
});

/** Makes join tokens at the first replica, 64 at once: milliseconds of the whole by their number, and how many were given up (504, 503). Throws at any other refusal. */
export const makeTokens = async (
  cluster: Cluster,
  count: number,
): Promise<{ readonly eachMs: number; readonly timedOut: number }> => {
  const startedAt = performance.now();
  const timedOut = await callAtOnce(
    cluster,
    { path: '/v1/nodes/join-tokens', body: { kind: 'cluster' } },
    (begun) => begun < count,
  );
  return { eachMs: (performance.now() - startedAt) / count, timedOut };
};

/** Resolves to how many were given up. */
const callAtOnce = async (cluster: Cluster, call: HttpCall, goesOn: (begun: number) => boolean): Promise<number> => {
  const agent = new Agent({ keepAlive: true });
  const whole = { ...call, method: 'POST', token: cluster.adminToken(), agent, timeoutMs: 60_000 } as const;
  let begun = 0;
  let timedOut = 0;
  const caller = async (): Promise<void> => {
    while (goesOn(begun)) {
      begun += 1;
      const { status, text } = await cluster.replica(0).call(whole);
      if (status === 503 || status === 504) timedOut += 1;
      else if (status >= 300) throw new Error(`${call.path} answered ${status}: ${text}`);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller)).finally(() => agent.destroy());
  return timedOut;
};

/** With all that the cluster's log took meanwhile, applied or not. A list of the audit log waits for entries that get their numbers later. */
const countedTokens = async (cluster: Cluster) => {
  const before = await raftIndexOf(cluster);
  const { eachMs, timedOut } = await makeTokens(cluster, TOKENS);
  await cluster.replica(0).call({ path: '/v1/audit?limit=1', token: cluster.adminToken(), timeoutMs: 60_000 });
  return { each: eachMs, timedOut, transactions: ((await raftIndexOf(cluster)) - before) / TOKENS };
};

const raftIndexOf = async (cluster: Cluster): Promise<number> => {
  const command = ['etcdctl', ...etcdctlFlags(cluster.replica(0)), 'endpoint', 'status', '--write-out=fields'];
  const { stdout } = expectSuccess('etcdctl endpoint status', await runCommand(command, { env: childEnv() }));
  return Number(/"RaftIndex" : (\d+)/.exec(stdout)?.[1]);
};

/** Two writers beside the replicas, each of which syncs 16 MiB again and again. */
const onBusyDisk = async <T>(dir: string, act: () => Promise<T>): Promise<T> => {
  const bytes = Buffer.alloc(16 * 1024 * 1024, 'busy');
  let isOver = false;
  const writers = ['busy-1', 'busy-2'].map(async (name) => {
    const file = await open(path.join(dir, name), 'w');
    while (!isOver) await file.write(bytes, 0, bytes.length, 0).then(() => file.sync());
    await file.close();
    await rm(path.join(dir, name));
  });
  try {
    return await act();
  } finally {
    isOver = true;
    await Promise.all(writers);
  }
};

/** Of a kind that nobody runs: taking it in is all that is measured. */
const processorMsOfCall = async (cluster: Cluster): Promise<number> => {
  const call = { path: '/v1/jobs', body: { kind: 'bench.none', payload: { text: 'x'.repeat(150) } } };
  const warmAt = performance.now() + WARM_MS;
  await callAtOnce(cluster, call, (begun) => begun < JOBS || performance.now() < warmAt);
  const spentMs = (): number => ownProcessorMs(cluster.replica(0).pid() ?? -1);
  const beforeMs = spentMs();
  await callAtOnce(cluster, call, (begun) => begun < JOBS);
  return (spentMs() - beforeMs) / JOBS;
};
