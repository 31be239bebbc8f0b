import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { describe, expect, it } from 'vitest';
import { makeJoiner, makeJoinId, NOON_MS } from '../join/testing/join-fixtures';
import { buildClusterStatus } from './cluster-status';
import { makeEtcdStatus, makeFacts, makeLiveJoin, makeMember, makePeerReport } from './testing/fake-facts';

const buildStatus = (...args: Parameters<typeof makeFacts>) =>
  ClusterStatusSchema.parse(buildClusterStatus(makeFacts(...args)));
const getMember = (status: ReturnType<typeof buildStatus>, id: string) => {
  const match = status.members.find((member) => member.id === id);
  if (!match) throw new Error(`${id} is not in the cluster status`);
  return match;
};
const healthCheckCodes = (status: ReturnType<typeof buildStatus>) => status.healthChecks.map(({ code }) => code);
const staleReport = (id: string, forMs: number) => makePeerReport(id, { isFresh: false, atMs: NOON_MS - forMs });
const withLearner = (overrides: Parameters<typeof makeFacts>[0] = {}) =>
  buildStatus({
    members: [...['a', 'b', 'c'].map((id) => makeMember(id)), makeMember('d', { role: 'learner' })],
    joins: [makeLiveJoin(1)],
    ...overrides,
  });

describe('the status of a healthy cluster', () => {
  it('shows all voters as ready, the leader and the failure tolerance', () => {
    const status = buildStatus();
    expect(
      status.members.map(({ id, phase, isLeader, isSelf, lagEntries }) => [id, phase, isLeader, isSelf, lagEntries]),
    ).toEqual([
      ['a', 'ready', true, true, 0],
      ['b', 'ready', false, false, 0],
      ['c', 'ready', false, false, 0],
    ]);
    expect(status).toMatchObject({
      leaderId: 'a',
      raftTerm: '7',
      servedBy: { memberId: 'a', name: 'n-a', role: 'voter' },
    });
    expect(status.quorum).toMatchObject({
      voters: 3,
      reachable: 3,
      toleranceNow: 1,
      summary: 'survives 1 more failure',
    });
    expect(status.healthChecks).toEqual([]);
  });

  it('uses local data for this replica and the last report for other replicas', () => {
    const status = buildStatus({
      peerReports: new Map([
        makePeerReport('b', { rttMs: 1.5, atMs: NOON_MS - 400 }, { raftAppliedIndex: '990', dbSizeBytes: 7 }),
        makePeerReport('c'),
      ]),
    });
    expect(getMember(status, 'a')).toMatchObject({
      rttMs: 0,
      lastContactAt: new Date(NOON_MS).toISOString(),
      dbSizeBytes: 20_480,
      etcdVersion: '3.5.26',
    });
    expect(getMember(status, 'b')).toMatchObject({
      rttMs: 1.5,
      lastContactAt: new Date(NOON_MS - 400).toISOString(),
      dbSizeBytes: 7,
      lagEntries: 10,
    });
  });

  it('sorts members by name, regardless of the order in etcd', () => {
    const members = [
      makeMember('c', { name: 'alpha' }),
      makeMember('a', { name: 'gamma' }),
      makeMember('b', { name: 'beta' }),
    ];
    expect(buildStatus({ members }).members.map(({ name }) => name)).toEqual(['alpha', 'beta', 'gamma']);
  });

  it('lists each replica URL once, starting with the local one', () => {
    const members = [makeMember('c', { replicaUrl: null }), makeMember('b'), makeMember('a')];
    expect(buildStatus({ members }).replicaUrls).toEqual(['https://a:8443', 'https://b:8443']);
  });

  it("reports zero lag for a member whose index is newer than the leader's last report", () => {
    const status = buildStatus({
      peerReports: new Map([makePeerReport('b', {}, { raftAppliedIndex: '1003' }), makePeerReport('c')]),
    });
    expect(getMember(status, 'b').lagEntries).toBe(0);
  });

  it('preserves indexes and IDs that exceed the precision of a JavaScript number', () => {
    const id = 'ffffffffffffffff';
    const huge = 2n ** 63n + 1n;
    const status = buildStatus({
      self: { ...makeFacts().self, memberId: id },
      members: [makeMember(id)],
      etcd: makeEtcdStatus({ memberId: BigInt(`0x${id}`), leaderId: BigInt(`0x${id}`), raftAppliedIndex: huge }),
      peerReports: new Map(),
    });
    expect(getMember(status, id)).toMatchObject({ isLeader: true, isSelf: true, raftAppliedIndex: huge.toString() });
  });
});

describe('a voter that stops responding', () => {
  it('stays ready for three seconds and then becomes unreachable', () => {
    const before = buildStatus({ peerReports: new Map([staleReport('b', 2_900), makePeerReport('c')]) });
    const after = buildStatus({ peerReports: new Map([staleReport('b', 3_000), makePeerReport('c')]) });
    expect([getMember(before, 'b').phase, getMember(after, 'b').phase]).toEqual(['ready', 'unreachable']);
    expect(healthCheckCodes(after)).toEqual(expect.arrayContaining(['MEMBER_UNREACHABLE', 'TOLERANCE_ZERO']));
    expect(after.quorum.summary).toBe('does not survive another failure');
  });

  it('is unreachable if it has never responded', () => {
    const status = buildStatus({ peerReports: new Map([makePeerReport('b')]) });
    expect(getMember(status, 'c')).toMatchObject({
      phase: 'unreachable',
      lastContactAt: null,
      raftAppliedIndex: null,
      lagEntries: null,
    });
  });

  it('makes the cluster lose quorum if a second voter also stops responding', () => {
    const status = buildStatus({
      peerReports: new Map([staleReport('b', 9_000), staleReport('c', 9_000)]),
      etcd: makeEtcdStatus({ leaderId: 0n }),
    });
    expect(status).toMatchObject({
      leaderId: null,
      quorum: { hasQuorum: false, summary: 'cannot write: this host cannot reach the other voters' },
    });
    expect(healthCheckCodes(status)[0]).toBe('NO_QUORUM');
  });
});

describe('the quorum', () => {
  const noLeader = makeEtcdStatus({ leaderId: 0n });
  const bothSilent = new Map([staleReport('b', 9_000), staleReport('c', 9_000)]);

  it('calls a replica isolated only if no other daemon responds', () => {
    expect(buildStatus({ peerReports: bothSilent, etcd: noLeader }).quorum.isIsolated).toBe(true);
    const peerErrors = new Map([['b', { reason: 'etcd does not respond', remedy: 'Check its disk.' }]]);
    const { quorum, healthChecks } = buildStatus({ peerReports: bothSilent, etcd: noLeader, peerErrors });
    expect(quorum.isIsolated).toBeUndefined();
    expect(healthChecks[0]?.title).toBe('Quorum is lost, so the cluster cannot accept writes.');
  });

  it('counts slow voters, and reports them as slow', () => {
    const status = buildStatus({
      peerReports: bothSilent,
      slow: new Set(['b', 'c']),
      recentlySlow: new Set(['b', 'c']),
    });
    expect(status.quorum).toMatchObject({ hasQuorum: true, reachable: 3, summary: 'survives 1 more failure' });
    expect(status.members.map(({ phase }) => phase)).toEqual(['ready', 'slow', 'slow']);
    expect(status.healthChecks).toMatchObject([
      { code: 'REPLICAS_SLOW', title: 'Several hosts are responding slowly: n-b, n-c.' },
    ]);
  });

  it('exists while the local etcd has a leader, even if no other replica answers polls', () => {
    const status = buildStatus({ peerReports: bothSilent });
    expect(status.quorum).toMatchObject({
      hasQuorum: true,
      toleranceNow: 0,
      summary: 'etcd has quorum, but 2 of 3 voters do not respond to status requests',
    });
    expect(healthCheckCodes(status)).not.toContain('NO_QUORUM');
  });

  it('is lost on a standby that reaches no voter, although its etcd still names the last leader', () => {
    const status = buildStatus({
      members: [makeMember('a', { role: 'standby' }), ...['b', 'c', 'd'].map((id) => makeMember(id))],
      etcd: makeEtcdStatus({ isLearner: true, leaderId: 0xbn }),
      peerReports: new Map(['b', 'c', 'd'].map((id) => staleReport(id, 60_000))),
    });
    expect(status.quorum).toMatchObject({ hasQuorum: false, reachable: 0 });
  });

  it('survives an election, and is lost when etcd stays without a leader although all replicas answer polls', () => {
    expect(buildStatus({ etcd: noLeader }).quorum.hasQuorum).toBe(true);
    const status = buildStatus({ etcd: noLeader, isLeaderOverdue: true });
    expect(status.quorum).toMatchObject({ hasQuorum: false, summary: 'cannot write: etcd has no leader' });
    expect(status.healthChecks).toMatchObject([{ code: 'NO_QUORUM', remedy: expect.stringContaining('peer port') }]);
  });

  it('does not count voters that have never responded', () => {
    expect(buildStatus({ etcd: noLeader, peerReports: new Map(), slow: new Set(['b', 'c']) }).quorum.hasQuorum).toBe(
      false,
    );
  });

  it('of a single replica depends on its etcd, and the replica never calls itself unreachable', () => {
    const singleReplica = { members: [makeMember('a')], peerReports: new Map() };
    expect(buildStatus({ ...singleReplica, slow: new Set(['a']) }).quorum.hasQuorum).toBe(true);
    const status = buildStatus({ ...singleReplica, etcd: null });
    expect(status.quorum.summary).toBe('cannot write: the etcd process of this host is not responding');
    expect(status.healthChecks.map(({ title }) => title)).toEqual([
      'The cluster cannot accept writes because etcd is not responding.',
      'etcd on n-a is not responding.',
    ]);
  });
});

describe('the clock of a single replica', () => {
  it('is reported when it is far behind the newest event', () => {
    const titlesWithLatestEvent = (latestEventAtMs: number) =>
      buildStatus({ members: [makeMember('a')], peerReports: new Map(), latestEventAtMs }).healthChecks.map(
        ({ title }) => title,
      );
    expect(titlesWithLatestEvent(NOON_MS + 40 * 86_400_000)).toContain(
      'The clock of n-a is 40 days behind the latest timestamp in its data.',
    );
    expect(titlesWithLatestEvent(NOON_MS + 60_000)).toEqual(titlesWithLatestEvent(NOON_MS));
  });
});

describe('the leader', () => {
  it('is null while the local etcd has no leader, regardless of earlier peer reports', () => {
    const status = buildStatus({ etcd: makeEtcdStatus({ leaderId: 0n }) });
    expect(status.leaderId).toBeNull();
  });

  it('comes from a fresh report of another voter while the local etcd is down', () => {
    const peerReports = new Map([
      makePeerReport('b', { isFresh: false }, { leaderId: 'a' }),
      makePeerReport('c', {}, { leaderId: 'c' }),
    ]);
    const status = buildStatus({ etcd: null, peerReports });
    expect(status).toMatchObject({ leaderId: 'c', raftTerm: '7' });
    expect(getMember(status, 'a')).toMatchObject({
      phase: 'unreachable',
      isLeader: false,
      etcdVersion: null,
      dbSizeBytes: null,
    });
    expect(getMember(status, 'c').isLeader).toBe(true);
  });

  it("is never taken from a learner's report, which may be outdated", () => {
    const status = buildStatus({
      etcd: null,
      peerReports: new Map([makePeerReport('b', {}, { isLearner: true, leaderId: 'b' })]),
    });
    expect(status.leaderId).toBeNull();
  });
});

describe('a learner', () => {
  it('is unstarted until it first responds', () => {
    expect(getMember(withLearner(), 'd')).toMatchObject({
      phase: 'unstarted',
      role: 'learner',
      join: { joinId: makeJoinId(1) },
    });
  });

  it('is catching up while it responds, and stalled when it stops responding', () => {
    const status = (forMs: number) =>
      withLearner({
        peerReports: new Map([
          makePeerReport('d', { isFresh: forMs === 0, atMs: NOON_MS - forMs }, { isLearner: true }),
        ]),
      });
    expect(getMember(status(0), 'd').phase).toBe('catching-up');
    expect(getMember(status(9_000), 'd').phase).toBe('stalled');
  });

  it('does not count toward the quorum', () => {
    expect(withLearner().quorum).toMatchObject({ voters: 3, needed: 2, toleranceNow: 1 });
  });

  it('is stalled, with a reason, if it responds but makes no progress', () => {
    const status = withLearner({
      joins: [makeLiveJoin(1, { progressedAtMs: NOON_MS - 60_000 })],
      peerReports: new Map([makePeerReport('d', {}, { isLearner: true, raftAppliedIndex: '1' })]),
      history: new Map([[makeJoinId(1), [{ atMs: NOON_MS - 60_000, appliedIndex: 1n }]]]),
      maxLagEntries: 10,
    });
    expect(getMember(status, 'd')).toMatchObject({
      phase: 'stalled',
      join: { stallReason: expect.stringContaining('999 log entries behind') },
    });
    expect(healthCheckCodes(status)).toContain('JOIN_INCOMPLETE');
  });

  it('fails a health check if it has no join record', () => {
    expect(healthCheckCodes(withLearner({ joins: [] }))).toContain('JOIN_INCOMPLETE');
  });
});

describe('join progress', () => {
  const history = new Map([
    [
      makeJoinId(1),
      [
        { atMs: NOON_MS - 2_000, appliedIndex: 300n },
        { atMs: NOON_MS, appliedIndex: 500n },
      ],
    ],
  ]);

  it('shows a percentage, an ETA and no stall reason while the learner advances', () => {
    expect(withLearner({ history }).joins).toMatchObject([
      { phase: 'catching-up', percent: 50, etaSeconds: 5, stallReason: null, queuePosition: null },
    ]);
  });

  it('is unknown until the learner reports its index', () => {
    expect(withLearner().joins).toMatchObject([
      { percent: null, etaSeconds: null, stallReason: null, tokenId: expect.any(String) },
    ]);
  });

  it('is not stalled if recent samples show progress, even if the join record is old', () => {
    const joins = [makeLiveJoin(1, { progressedAtMs: NOON_MS - 60_000 })];
    expect(withLearner({ history, joins }).joins[0]?.stallReason).toBeNull();
  });

  it('shows a queue position for waiting joins, but not for joins that are still being checked', () => {
    const waiting = (number: number, phase: 'checked' | 'reserved') =>
      makeLiveJoin(number, { phase, admittedAtMs: null, memberId: null, joiner: makeJoiner(number) });
    const positions = (joins: ReturnType<typeof waiting>[]) =>
      buildStatus({ joins }).joins.map(({ queuePosition }) => queuePosition);
    expect(positions([makeLiveJoin(1), waiting(2, 'checked'), waiting(3, 'reserved'), waiting(4, 'checked')])).toEqual([
      null,
      1,
      null,
      2,
    ]);
    expect(positions([waiting(2, 'checked'), waiting(4, 'checked')])).toEqual([null, 2]);
  });

  it('lists a host only once if it retries and reserves several places', () => {
    const retriedJoin = (number: number, updatedAtMs: number) =>
      makeLiveJoin(number, {
        phase: 'checked',
        admittedAtMs: null,
        memberId: null,
        joiner: makeJoiner(2),
        updatedAtMs,
      });
    expect(buildStatus({ joins: [retriedJoin(2, 1_000), retriedJoin(3, 2_000)] }).joins).toHaveLength(1);
  });

  it('omits finished joins and reports a rolled-back join as a health check', () => {
    const undone = makeLiveJoin(1, {
      phase: 'undone',
      undoneReason: 'no progress for 300 s',
      updatedAtMs: NOON_MS - 60_000,
    });
    const status = buildStatus({ joins: [undone, makeLiveJoin(2, { phase: 'promoted' })] });
    expect(status.joins).toEqual([]);
    expect(status.healthChecks).toMatchObject([
      { code: 'JOIN_INCOMPLETE', evidence: expect.stringContaining('no progress for 300 s') },
    ]);
  });

  it('does not report a rolled-back join that was never admitted', () => {
    expect(
      buildStatus({ joins: [makeLiveJoin(1, { phase: 'undone', admittedAtMs: null, memberId: null })] }).healthChecks,
    ).toEqual([]);
  });
});

describe('health checks of the local replica', () => {
  it.each([
    [
      'an etcd that is being restarted',
      { etcdRestarting: { restarts: 3, reason: 'etcd was terminated by SIGKILL', remedy: null } },
      'ETCD_RESTARTING',
    ],
    ['a configured mode that is ignored because data exists', { modeIgnored: true }, 'MODE_IGNORED'],
    ['a missing CA key', { hasCaKey: false }, 'KEY_MISSING'],
    ['a missing cluster key', { hasClusterKey: false }, 'KEY_MISSING'],
    [
      'a certificate that expires soon',
      { certificates: [{ file: 'peer.crt', notAfter: new Date(NOON_MS + 86_400_000), isRenewed: true }] },
      'CERTIFICATE_EXPIRING',
    ],
    ['TLS files that cannot be used', { tlsFilesProblem: 'cannot read own.key (ENOENT)' }, 'CERTIFICATE_FAILING'],
    ['records that cannot be read', { unreadableKeys: ['/quorate/v1/joins/x'] }, 'RECORD_UNREADABLE'],
    ['a database that is nearly full', { quotaBytes: 24_000 }, 'DATABASE_NEARLY_FULL'],
    ['an etcd alarm', { etcd: makeEtcdStatus({ errors: ['memberID:10 alarm:NOSPACE '] }) }, 'ALARM_NOSPACE'],
  ] as const)('reports %s', (_title, overrides, code) => {
    expect(healthCheckCodes(buildStatus(overrides))).toContain(code);
  });
});

describe('a replica without any cluster information yet', () => {
  it('still produces a cluster status', () => {
    const status = buildStatus({ members: [], peerReports: new Map(), etcd: null });
    expect(status).toMatchObject({
      members: [],
      leaderId: null,
      servedBy: { name: 'n-a', role: 'voter' },
      quorum: { voters: 0 },
    });
    expect(status.replicaUrls).toEqual(['https://a:8443']);
  });
});
