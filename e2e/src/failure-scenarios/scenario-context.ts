// Creates the cluster that failure scenarios run on, with helpers that write to the cluster and verify that it
// recovered.

import { hasWholeLoopback } from '../harness/addresses';
import { type Cluster, type ClusterOptions, createCluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog, type WriteOutcome } from '../traffic/token-writes';

/** The options for a topic's cluster. By default, three replicas create the cluster together. */
export type TopicCluster = Partial<Pick<ClusterOptions, 'count' | 'founders' | 'config' | 'binaries'>> & {
  /** Runs before the replicas are created. */
  readonly prepare?: () => void;
  /** The third octet of the addresses 10.99.<block>.x. */
  readonly block: number;
};

export type ScenarioContext = {
  readonly cluster: Cluster;
  readonly log: (line: string) => void;
  /** Writes through a replica and records acknowledged writes, which `settle` verifies. */
  readonly writes: WriteLog;
  /** Writes continuously while `action` runs, rotating through the replicas with the indexes in `via`. */
  readonly whileWriting: (
    via: readonly number[],
    action: () => Promise<void>,
  ) => Promise<{ readonly outcomes: readonly WriteOutcome[]; readonly longestGapMs: number }>;
  /**
   * Waits until every replica is a reachable voter that accepts writes. Throws if a replica has exited or lacks an
   * acknowledged write.
   */
  readonly settle: (timeoutMs?: number) => Promise<void>;
};

const SETTLE_MS = 60_000;

/** Creates the replicas of a topic in separate network namespaces. The caller starts the cluster. */
export const createScenarioContext = async (
  options: TopicCluster,
  { dir, log }: { readonly dir: string; readonly log: (line: string) => void },
): Promise<ScenarioContext> => {
  const { count = 3, founders = count } = options;
  options.prepare?.();
  const cluster = await createCluster({
    ...options,
    count,
    founders,
    dir,
    isolated: true,
    wholeLoopback: await hasWholeLoopback(),
  });
  const writes = createWriteLog(cluster.adminToken);
  const settle = async (timeoutMs = SETTLE_MS): Promise<void> => {
    const names = cluster.replicas.map(({ name }) => name);
    for (const replica of cluster.replicas) {
      if (!replica.isRunning()) throw new Error(`${replica.name} has exited: ${replica.output().slice(-1_500)}`);
      await cluster.waitVoters(replica, names, timeoutMs);
      await waitFor(async () => (await writes.write(replica)).kind === 'acknowledged', {
        timeoutMs,
        description: `a write through ${replica.name} to succeed`,
        everyMs: 500,
      });
    }
    for (const replica of cluster.replicas) {
      // A replica whose address has just returned restarts its etcd, to replace the dead connections.
      const description = `a read through ${replica.name} to succeed`;
      const missing = writes.missingFrom(await waitFor(() => cluster.tokens(replica), { timeoutMs, description }));
      if (missing.length > 0)
        throw new Error(`acknowledged writes are missing on ${replica.name}: ${missing.join(', ')}`);
    }
  };
  return {
    cluster,
    log,
    writes,
    settle,
    whileWriting: async (via, action) => {
      const outcomes: WriteOutcome[] = [];
      let isFinished = false;
      const startedAtMs = performance.now();
      const writing = (async () => {
        for (let attempt = 0; !isFinished; attempt += 1) {
          const outcome = await writes.write(cluster.replica(via[attempt % via.length] ?? 0), { timeoutMs: 5_000 });
          outcomes.push(outcome);
        }
      })();
      try {
        await action();
      } finally {
        isFinished = true;
        await writing;
      }
      return { outcomes, longestGapMs: longestGap(startedAtMs, outcomes) };
    },
  };
};

/** Returns the longest time until the next acknowledged write, in milliseconds. */
const longestGap = (startedAtMs: number, outcomes: readonly WriteOutcome[]): number => {
  const times = [startedAtMs, ...outcomes.filter(({ kind }) => kind === 'acknowledged').map(({ atMs }) => atMs)];
  return Math.round(Math.max(0, ...times.slice(1).map((at, index) => at - (times[index] ?? at))));
};
