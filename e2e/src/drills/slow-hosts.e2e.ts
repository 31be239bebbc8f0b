/**
 * Tests that replicas with a tenth of a CPU each are reported as slow, never as down, and that real failures are still
 * reported.
 */
import { type ClusterStatus, ClusterStatusSchema } from '@quorate/core/api/cluster';
import { afterAll, describe, expect, it } from 'vitest';
import { type CpuLimit, limitWithCgroup, limitWithSignals } from '../harness/cpu-limit';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

const SHARE = 0.1;
const ROUNDS = 20;
const CALL_TIMEOUT_MS = 60_000;
const WAIT = { timeoutMs: 90_000, everyMs: 500 };
const NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];
const OUTAGE_HEALTH_CHECKS = ['NO_QUORUM', 'MEMBER_UNREACHABLE', 'HOST_DOWN', 'NODE_NOT_READY', 'CLOCK_SKEW'];
const OUTAGE_EVENTS = ['member.lost', 'quorum.lost', 'node.not-ready'];

/** Returns the statements in a cluster status that would be false while all replicas run and accept writes. */
const falseClaims = ({ quorum, members, healthChecks, links }: ClusterStatus): string[] => [
  ...(quorum.hasQuorum && quorum.reachable === quorum.voters ? [] : [quorum.summary]),
  ...members
    .filter(({ phase }) => phase !== 'ready' && phase !== 'slow')
    .map(({ name, phase }) => `${name} is ${phase}`),
  ...healthChecks.filter(({ code }) => OUTAGE_HEALTH_CHECKS.includes(code)).map(({ title }) => title),
  ...links.filter(({ state }) => state === 'cut').map(({ fromId, toId }) => `the link ${fromId}-${toId} is cut`),
];

const useSlowCluster = (name: string, options: { readonly count: number; readonly block: number }) => {
  const limits: CpuLimit[] = [];
  const release = () => Promise.all(limits.splice(0).map((limit) => limit.release()));
  // The election timeout is longer than the pauses below, so etcd keeps working and any reported outage is false.
  const config = { timers: { heartbeat: '500ms', election: '5s' }, node: { enabled: true, accel: 'tcg' } };
  const getCluster = useCluster(name, { ...options, founders: options.count, story: true, config });
  afterAll(release);
  const call = (via: Replica, request: { readonly path: string; readonly method?: 'PUT'; readonly body?: unknown }) =>
    via.call({ ...request, token: getCluster().adminToken(), timeoutMs: CALL_TIMEOUT_MS });
  const status = async (via: Replica) =>
    ClusterStatusSchema.parse(
      expectStatus('reading the cluster status', await call(via, { path: '/v1/cluster' }), 200),
    );

  /** Alternates status reads and writes over all replicas, until enough writes have succeeded. */
  const readAndWrite = async (): Promise<ClusterStatus[]> => {
    const statuses: ClusterStatus[] = [];
    let written = 0;
    const round = async (): Promise<boolean> => {
      const via = getCluster().replica(statuses.length % options.count);
      statuses.push(await status(via));
      const write = await call(via, {
        method: 'PUT',
        path: '/v1/kv/keys/slow',
        body: { value: String(statuses.length) },
      });
      if (write.status === 200) written += 1;
      return written >= ROUNDS;
    };
    await waitFor(round, { timeoutMs: 240_000, everyMs: 500, description: `${ROUNDS} writes to succeed` });
    const slowestMs = Math.max(...statuses.flatMap(({ members }) => members.map(({ rttMs }) => rttMs ?? 0)));
    process.stderr.write(`${name}: the slowest status request between replicas took ${Math.round(slowestMs)} ms\n`);
    process.stderr.write(
      `${name}: ${written} of ${statuses.length} writes succeeded; ${statuses.filter(reportsSlow).length} status reads reported slow replicas\n`,
    );
    return statuses;
  };

  const expectNoFalseEvents = async (): Promise<void> => {
    const events = await getCluster().events(getCluster().replica(0));
    expect(events.filter(({ type }) => OUTAGE_EVENTS.includes(type))).toEqual([]);
    const terms = events
      .filter(({ type }) => type === 'leader.changed')
      .flatMap(({ detail }) => /^Elected in Raft term \d+$/.exec(detail) ?? []);
    expect(terms).toEqual([...new Set(terms)]);
  };
  return { getCluster, limits, release, call, status, readAndWrite, expectNoFalseEvents };
};

const reportsSlow = ({ healthChecks }: ClusterStatus): boolean =>
  healthChecks.some(({ code }) => code === 'REPLICAS_SLOW');

describe('three replicas with a tenth of a CPU each', () => {
  const { getCluster, limits, release, call, status, readAndWrite, expectNoFalseEvents } = useSlowCluster(
    'slow-hosts',
    {
      count: 3,
      block: 194,
    },
  );
  const limitAll = (): void => {
    for (const replica of getCluster().replicas)
      limits.push(limitWithCgroup(replica, SHARE) ?? limitWithSignals(replica, { share: SHARE, periodMs: 500 }));
  };

  it('report no outage while they are busy', async () => {
    await getCluster().bootstrap();
    for (const replica of getCluster().replicas) await getCluster().waitVoters(replica, NAMES, WAIT.timeoutMs);
    limitAll();
    let isFinished = false;
    const keepBusy = async (via: Replica): Promise<void> => {
      while (!isFinished) await call(via, { path: '/metrics' });
    };
    const load = Promise.all(getCluster().replicas.flatMap((via) => [keepBusy(via), keepBusy(via), keepBusy(via)]));
    try {
      expect((await readAndWrite()).flatMap(falseClaims)).toEqual([]);
    } finally {
      isFinished = true;
      await release();
      await load;
    }
    await expectNoFalseEvents();
  });

  it('report that a replica is slow when it gets its CPU time in bursts', async () => {
    const { replicas, leader } = getCluster();
    const leading = await leader(replicas);
    const slow = replicas.filter((replica) => replica !== leading);
    for (const replica of slow) limits.push(limitWithSignals(replica, { share: SHARE, periodMs: 3_500 }));
    const claims: string[] = [];
    const isReportedSlow = async (): Promise<boolean> => {
      const current = await status(leading);
      claims.push(...falseClaims(current));
      return reportsSlow(current) && current.members.some(({ phase }) => phase === 'slow');
    };
    await waitFor(isReportedSlow, { ...WAIT, everyMs: 100, description: 'the leader to report slow replicas' });
    expect((await call(leading, { path: '/v1/health/quorum' })).status).toBe(200);
    expect((await leading.quorate(['cluster', 'status'])).stdout).toMatch(
      /3 of 3 voters reachable[\s\S]*REPLICAS_SLOW/,
    );
    expect([...claims, ...(await readAndWrite()).flatMap(falseClaims)]).toEqual([]);
    await release();
    await expectNoFalseEvents();
  });

  it('still report a frozen replica, a dead one and the lost quorum', async () => {
    const survivor = getCluster().replica(0);
    const frozen = getCluster().replica(1);
    const dead = getCluster().replica(2);
    limits.push(limitWithCgroup(survivor, SHARE) ?? limitWithSignals(survivor, { share: SHARE, periodMs: 500 }));
    const isUnreachable = ({ name }: Replica, { members }: ClusterStatus) =>
      members.some((member) => member.name === name && member.phase === 'unreachable');
    frozen.pause();
    await waitFor(async () => isUnreachable(frozen, await status(survivor)), {
      ...WAIT,
      description: 'the frozen replica to be unreachable',
    });
    await dead.killAll();
    await waitFor(async () => isUnreachable(dead, await status(survivor)), {
      ...WAIT,
      description: 'the dead replica to be unreachable',
    });
    await waitFor(
      async () => (await status(survivor)).quorum.summary === 'cannot write: this host cannot reach the other voters',
      {
        ...WAIT,
        description: 'the loss of quorum to be reported',
      },
    );
    expect((await call(survivor, { path: '/v1/health/quorum' })).status).toBe(503);
    frozen.resume();
    await waitFor(async () => (await status(survivor)).quorum.hasQuorum, {
      ...WAIT,
      description: 'quorum to be restored',
    });
  });
});

describe('a single replica whose etcd is slow', () => {
  const { getCluster, limits, release, readAndWrite, expectNoFalseEvents } = useSlowCluster('slow-host', {
    count: 1,
    block: 195,
  });

  it('keeps its quorum, and reports its election once', async () => {
    const replica = await getCluster().bootstrap();
    const signalEtcd = (signal: NodeJS.Signals) => () => void process.kill(replica.etcdPid() ?? Number.NaN, signal);
    limits.push(
      limitWithSignals(
        { pause: signalEtcd('SIGSTOP'), resume: signalEtcd('SIGCONT') },
        { share: SHARE, periodMs: 4_500 },
      ),
    );
    const claims: string[] = [];
    const isReportedSlow = async (): Promise<boolean> => {
      const current = await getCluster().status(replica);
      claims.push(...falseClaims(current));
      return reportsSlow(current);
    };
    await waitFor(isReportedSlow, { ...WAIT, everyMs: 100, description: 'the replica to report that it is slow' });
    expect([...claims, ...(await readAndWrite()).flatMap(falseClaims)]).toEqual([]);
    await release();
    await expectNoFalseEvents();
  });
});
