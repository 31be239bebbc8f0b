import { hasWholeLoopback } from '../harness/addresses';
import { type Cluster, type ClusterOptions, createCluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog, type WriteOutcome } from '../traffic/token-writes';

/** The cluster of a topic: three founders unless it says otherwise. */
export type TopicCluster = Partial<Pick<ClusterOptions, 'count' | 'founders' | 'config' | 'programs'>> & {
  /** Before its replicas are made. */
  readonly prepare?: () => void;
  /** Third octet of 10.99.<block>.x; one for each topic. */
  readonly block: number;
};

/** What a day is played on. */
export type Stage = {
  readonly cluster: Cluster;
  readonly say: (line: string) => void;
  /** Writes through a replica that are accounted for at the end of the day. */
  readonly writes: WriteLog;
  /** Writes through these replicas, one after the other and from one to the next, as long as `act` takes. */
  readonly whileWriting: (
    via: readonly number[],
    act: () => Promise<void>,
  ) => Promise<{ readonly outcomes: readonly WriteOutcome[]; readonly longestGapMs: number }>;
  /** Every replica is a voter in contact, none ended, and what was acknowledged is there, asked at each. */
  readonly settle: (timeoutMs?: number) => Promise<void>;
};

const SETTLE_MS = 60_000;

export const openStage = async (
  options: TopicCluster,
  { dir, say }: { readonly dir: string; readonly say: (line: string) => void },
): Promise<Stage> => {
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
      if (!replica.isRunning()) throw new Error(`${replica.name} has ended: ${replica.output().slice(-1_500)}`);
      await cluster.waitVoters(replica, names, timeoutMs);
      await waitFor(async () => (await writes.write(replica)).kind === 'acknowledged', {
        timeoutMs,
        what: `a write through ${replica.name}`,
        everyMs: 500,
      });
    }
    for (const replica of cluster.replicas) {
      const missing = writes.missingFrom(await cluster.tokens(replica));
      if (missing.length > 0) throw new Error(`acknowledged, and not there at ${replica.name}: ${missing.join(', ')}`);
    }
  };
  return {
    cluster,
    say,
    writes,
    settle,
    whileWriting: async (via, act) => {
      const outcomes: WriteOutcome[] = [];
      let isOver = false;
      const beganMs = performance.now();
      const writing = (async () => {
        for (let turn = 0; !isOver; turn += 1) {
          const outcome = await writes.write(cluster.replica(via[turn % via.length] ?? 0), { timeoutMs: 5_000 });
          outcomes.push(outcome);
        }
      })();
      try {
        await act();
      } finally {
        isOver = true;
        await writing;
      }
      return { outcomes, longestGapMs: longestGap(beganMs, outcomes) };
    },
  };
};

/** Longest time without an acknowledged write, milliseconds. */
const longestGap = (beganMs: number, outcomes: readonly WriteOutcome[]): number => {
  const times = [beganMs, ...outcomes.filter(({ kind }) => kind === 'acknowledged').map(({ atMs }) => atMs)];
  return Math.round(Math.max(0, ...times.slice(1).map((at, index) => at - (times[index] ?? at))));
};
