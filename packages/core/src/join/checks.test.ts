import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type JoinCheck, JoinCheckSchema } from '../cluster/join-saga';
import { isErrorCode } from '../errors/codes';
import { failCheck, passCheck, warnCheck } from './check-result';
import {
  type Dial,
  type ExistingMember,
  evaluateClock,
  evaluateClockOfRequest,
  evaluateClusterToken,
  evaluateDial,
  evaluateFreeSpace,
  evaluateFsync,
  evaluateName,
  evaluatePeerUrl,
  evaluateQueue,
  evaluateRoundTrip,
  evaluateTimers,
  evaluateVersions,
  evaluateVoters,
  firstFailure,
} from './checks';

const standard = { heartbeatMs: 100, electionMs: 1000 };
const fast = { heartbeatMs: 20, electionMs: 250 };
const members: ExistingMember[] = [{ id: 'a1', name: 'n0', role: 'voter', peerUrls: ['https://10.0.0.10:2380'] }];
const MiB = 1_048_576;
const NEAR_GUESTS = {
  places: [{ place: '/var/lib/quorate', freeBytes: 500 * MiB }],
  dbSizeBytes: 100 * MiB,
  guestPause: { detail: 'the join can pause 1 running VM', fix: 'Free up 1 GiB.' },
};
const versions = (etcd: string, quorate = '0.1.0') => ({ etcd, quorate });
const clock = (offsetMs: number, roundTripMs = 2) =>
  evaluateClock({ side: 'joiner', joinerMs: 1_000_000_000 + offsetMs, clusterMs: 1_000_000_000, roundTripMs });
const dial = (...results: Dial['result'][]) =>
  evaluateDial({
    id: 'dial-peer',
    side: 'joiner',
    dials: results.map((result, n) => ({ target: `https://10.0.0.1${n}:2380`, result })),
  });
const ok = { kind: 'ok', rttMs: 0.42 } as const;

const cases: readonly [
  title: string,
  check: JoinCheck,
  verdict: JoinCheck['verdict'],
  detail: RegExp,
  code?: string,
][] = [
  [
    'the same cluster token',
    evaluateClusterToken({ joiner: 'a', cluster: 'a' }),
    'pass',
    /both use the cluster token "a"/,
  ],
  [
    'another cluster token',
    evaluateClusterToken({ joiner: 'a', cluster: 'b' }),
    'fail',
    /this host uses the cluster token "a", but the cluster uses "b"/,
    'JOIN_CLUSTER_TOKEN_MISMATCH',
  ],
  [
    'a request that was slow to reach the cluster',
    evaluateClockOfRequest({ sentMs: 0, nowMs: 1_300 }),
    'pass',
    /clocks differ by at most 1300 ms/,
  ],
  ['a request from the future', evaluateClockOfRequest({ sentMs: 1_300, nowMs: 0 }), 'warn', /1.3 s ahead/],
  [
    'a request that is older than any call can take',
    evaluateClockOfRequest({ sentMs: 0, nowMs: 60_000 }),
    'warn',
    /60 s behind/,
  ],
  ['a free name', evaluateName({ name: 'n1', members }), 'pass', /the name n1 is available/],
  [
    'a name that differs from a taken name only in case',
    evaluateName({ name: 'N0', members }),
    'fail',
    /n0 is already used by voter a1 \(names are case-insensitive/,
    'JOIN_NAME_TAKEN',
  ],
  [
    'a hostname that cannot be resolved',
    dial({ kind: 'failed', reason: 'dns' }),
    'fail',
    /cannot be resolved/,
    'JOIN_CHECK_FAILED',
  ],
  ['a taken name', evaluateName({ name: 'n0', members }), 'fail', /n0 is already used by voter a1/, 'JOIN_NAME_TAKEN'],
  ['a free peer URL', evaluatePeerUrl({ peerUrl: 'https://10.0.0.11:2380', members }), 'pass', /no other member uses/],
  [
    'a taken peer URL with a trailing slash',
    evaluatePeerUrl({ peerUrl: 'https://10.0.0.10:2380/', members }),
    'fail',
    /peer URL of voter n0/,
    'JOIN_PEER_URL_TAKEN',
  ],
  [
    'equal versions',
    evaluateVersions({ joiner: versions('3.5.16'), cluster: versions('3.5.16') }),
    'pass',
    /etcd 3\.5\.16 \(cluster: 3\.5\.16/,
  ],
  [
    'another patch version',
    evaluateVersions({ joiner: versions('3.5.9'), cluster: versions('3.5.30', '0.1.9') }),
    'pass',
    /3\.5\.9 \(cluster: 3\.5\.30/,
  ],
  [
    'the next minor version of etcd',
    evaluateVersions({ joiner: versions('3.6.1'), cluster: versions('3.5.30') }),
    'warn',
    /3\.6\.1/,
  ],
  [
    'an older minor version of etcd',
    evaluateVersions({ joiner: versions('3.5.30'), cluster: versions('3.6.0') }),
    'fail',
    /etcd 3\.5\.30 cannot join a cluster that runs etcd 3\.6\.0/,
    'JOIN_VERSION_INCOMPATIBLE',
  ],
  [
    'etcd two minor versions ahead',
    evaluateVersions({ joiner: versions('3.7.0'), cluster: versions('3.5.0') }),
    'fail',
    /3\.7\.0/,
    'JOIN_VERSION_INCOMPATIBLE',
  ],
  [
    'another major version of etcd',
    evaluateVersions({ joiner: versions('4.5.0'), cluster: versions('3.5.0') }),
    'fail',
    /4\.5\.0/,
    'JOIN_VERSION_INCOMPATIBLE',
  ],
  [
    'an unreadable version',
    evaluateVersions({ joiner: versions('main'), cluster: versions('3.5.0') }),
    'fail',
    /main/,
    'JOIN_VERSION_INCOMPATIBLE',
  ],
  [
    'another minor version of Quorate',
    evaluateVersions({ joiner: versions('3.5.0', '0.2.0'), cluster: versions('3.5.0') }),
    'fail',
    /Quorate 0\.2\.0/,
    'JOIN_VERSION_INCOMPATIBLE',
  ],
  ['equal timers', evaluateTimers({ joiner: standard, cluster: standard }), 'pass', /100\/1000 ms/],
  [
    'other timers',
    evaluateTimers({ joiner: fast, cluster: standard }),
    'fail',
    /20\/250 ms on this host but 100\/1000 ms in the cluster/,
    'JOIN_CHECK_FAILED',
  ],
  ['clocks that agree', clock(-40), 'pass', /differ by at most 40 ms/],
  ['a clock offset that network latency may explain', clock(1500, 1200), 'pass', /1500 ms/],
  ['a clock two seconds ahead', clock(2000), 'warn', /is 2 s ahead of/],
  ['a clock five minutes behind, within the measurement error', clock(-300_001), 'warn', /300 s behind/],
  ['a clock more than five minutes off', clock(-300_100), 'fail', /300\.1 s behind/, 'JOIN_CLOCK_SKEW'],
  [
    'a short round trip',
    evaluateRoundTrip({ rttMs: 0.31, timers: standard }),
    'pass',
    /cluster is 0\.3 ms \(heartbeat interval 100 ms, election timeout 1000 ms/,
  ],
  ['a round trip of half a heartbeat', evaluateRoundTrip({ rttMs: 50, timers: standard }), 'pass', /50 ms/],
  ['a round trip that is long for a heartbeat', evaluateRoundTrip({ rttMs: 100, timers: standard }), 'warn', /100 ms/],
  [
    'a round trip that is too long for the election timeout',
    evaluateRoundTrip({ rttMs: 101, timers: standard }),
    'fail',
    /101 ms/,
    'JOIN_CHECK_FAILED',
  ],
  [
    'a round trip that is too long for fast timers',
    evaluateRoundTrip({ rttMs: 26, timers: fast }),
    'fail',
    /26 ms/,
    'JOIN_CHECK_FAILED',
  ],
  ['a fast disk', evaluateFsync({ p99Ms: 25, timers: standard }), 'pass', /p99 .* 25 ms \(heartbeat interval 100 ms/],
  ['a terribly slow disk with default timers', evaluateFsync({ p99Ms: 4000, timers: standard }), 'warn', /4000 ms/],
  ['a slowish disk with fast timers', evaluateFsync({ p99Ms: 10, timers: fast }), 'warn', /10 ms/],
  ['a slow disk with fast timers', evaluateFsync({ p99Ms: 11, timers: fast }), 'fail', /11 ms/, 'TIMER_PROFILE_UNSAFE'],
  [
    'enough space',
    evaluateFreeSpace({ places: [{ place: '/var/lib/quorate', freeBytes: 456 * MiB }], dbSizeBytes: 100 * MiB }),
    'pass',
    /456 MiB free; a 100 MiB database requires 456 MiB/,
  ],
  [
    'too little space in one of two directories',
    evaluateFreeSpace({
      places: [
        { place: '/srv/etcd', freeBytes: 1024 * MiB },
        { place: '/var/lib/quorate', freeBytes: 300 * MiB },
      ],
      dbSizeBytes: 100 * MiB,
    }),
    'fail',
    /1024 MiB free in \/srv\/etcd, 300 MiB free in \/var\/lib\/quorate/,
    'JOIN_CHECK_FAILED',
  ],
  ['a join that can pause VMs', evaluateFreeSpace(NEAR_GUESTS), 'fail', /can pause 1 running VM/, 'JOIN_CHECK_FAILED'],
  ['a rejoin that can pause VMs', evaluateFreeSpace({ ...NEAR_GUESTS, isRejoin: true }), 'warn', /can pause/],
  [
    'a byte too little space',
    evaluateFreeSpace({ places: [{ place: '/var/lib/quorate', freeBytes: 456 * MiB - 1 }], dbSizeBytes: 100 * MiB }),
    'fail',
    /requires 456 MiB/,
    'JOIN_CHECK_FAILED',
  ],
  ['an address that responds', dial(ok), 'pass', /https:\/\/10\.0\.0\.10:2380 responded in 0\.4 ms/],
  [
    'an address that refuses the connection',
    dial({ kind: 'refused' }),
    'fail',
    /refused the connection/,
    'JOIN_CHECK_FAILED',
  ],
  [
    'an address that times out',
    dial({ kind: 'timeout', afterMs: 2000 }),
    'fail',
    /did not respond within 2000 ms/,
    'JOIN_CHECK_FAILED',
  ],
  [
    'an address of another host',
    dial({ kind: 'wrong-host' }),
    'fail',
    /belongs to a different host/,
    'JOIN_CHECK_FAILED',
  ],
  [
    'one unreachable address out of two',
    dial(ok, { kind: 'failed', reason: 'no route to host' }),
    'fail',
    /no route to host/,
    'JOIN_CHECK_FAILED',
  ],
  ['one unreachable address out of three', dial(ok, ok, { kind: 'refused' }), 'warn', /10\.0\.0\.12:2380 refused/],
  ['no address at all', dial(), 'fail', /no address to test/, 'JOIN_CHECK_FAILED'],
  ['an empty queue', evaluateQueue({ position: null, joining: null }), 'pass', /no other host is joining/],
  ['a queue', evaluateQueue({ position: 2, joining: 'n3' }), 'warn', /n3 is joining, and this host is at position 2/],
];

describe('join checks', () => {
  it.each(cases)('evaluate %s', (_title, check, verdict, detail, code) => {
    expect(check.verdict).toBe(verdict);
    expect(check.detail).toMatch(detail);
    expect(check.code).toBe(code ?? null);
  });

  it('include a fix unless they pass, and a known error code only if they fail', () => {
    for (const [, check] of cases) {
      expect(JoinCheckSchema.parse(check)).toEqual(check);
      expect(check.fix === null).toBe(check.verdict === 'pass');
      expect(check.code !== null && isErrorCode(check.code)).toBe(check.verdict === 'fail');
    }
  });

  it('never rate a longer round trip or a slower disk better', async () => {
    const rank = { pass: 0, warn: 1, fail: 2 };
    await fc.assert(
      fc.property(
        fc.double({ min: 0, max: 2000, noNaN: true }),
        fc.double({ min: 0, max: 2000, noNaN: true }),
        fc.constantFrom(standard, fast),
        (a, b, timers) => {
          const [less, more] = a < b ? [a, b] : [b, a];
          expect(rank[evaluateRoundTrip({ rttMs: more, timers }).verdict]).toBeGreaterThanOrEqual(
            rank[evaluateRoundTrip({ rttMs: less, timers }).verdict],
          );
          expect(rank[evaluateFsync({ p99Ms: more, timers }).verdict]).toBeGreaterThanOrEqual(
            rank[evaluateFsync({ p99Ms: less, timers }).verdict],
          );
        },
      ),
    );
  });
});

describe('firstFailure', () => {
  const common = { side: 'joiner', detail: 'd', fix: 'f', code: 'JOIN_CHECK_FAILED' } as const;

  it('returns the first failure in the order of CHECK_IDS, not of the input', () => {
    const checks = [
      failCheck({ ...common, id: 'fsync' }),
      passCheck({ ...common, id: 'token' }),
      failCheck({ ...common, id: 'name', code: 'JOIN_NAME_TAKEN' }),
    ];
    expect(firstFailure(checks)?.id).toBe('name');
  });

  it('returns null if no check failed', () => {
    expect(firstFailure([passCheck({ ...common, id: 'token' }), warnCheck({ ...common, id: 'queue' })])).toBeNull();
  });
});

describe('evaluateVoters', () => {
  it('passes if every voter is reachable', () => {
    expect(evaluateVoters({ voters: 3, down: [] })).toMatchObject({
      verdict: 'pass',
      detail: 'all 3 voters are reachable',
    });
  });

  it('fails and names the unreachable voters', () => {
    const check = evaluateVoters({ voters: 3, down: ['quorate-2'] });
    expect(check).toMatchObject({ verdict: 'fail', code: 'MEMBERSHIP_NOT_STABLE' });
    expect(check.detail).toContain('quorate-2');
    expect(check.fix).toContain('quorate cluster member remove quorate-2');
  });
});

it.each([['0.4.0', '0.5.0', 'Install Quorate 0.5']])(
  'rejects a join of Quorate %s to a cluster that runs %s',
  (joiner, cluster, fix) => {
    const check = evaluateVersions({ joiner: versions('3.6.0', joiner), cluster: versions('3.6.0', cluster) });
    expect(check).toMatchObject({ code: 'JOIN_VERSION_INCOMPATIBLE', fix: expect.stringContaining(fix) });
  },
);
