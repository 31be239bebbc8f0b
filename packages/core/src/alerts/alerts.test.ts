import { describe, expect, it } from 'vitest';
import { type Member, MemberSchema } from '../cluster/member';
import { reportQuorum, toQuorumMember } from '../cluster/quorum';
import { buildCondition } from '../health/catalogue';
import type { Condition } from '../health/condition';
import { exampleFacts } from '../health/example-facts';
import { type Channel, isQuiet, owedTo } from './channel';
import {
  afterBeingCutOff,
  applyStep,
  type Incident,
  type IncidentView,
  PLANNED_MS,
  planSteps,
  SETTLE_MS,
  type Step,
} from './incident';

const NOW = Date.parse('2026-03-01T12:00:00Z');
const HEARD = '2026-03-01T11:59:57.000Z';
const UNKNOWN = {
  replicaUrl: null,
  publicUrl: null,
  etcdVersion: null,
  quorateVersion: null,
  raftAppliedIndex: null,
  dbSizeBytes: null,
  lagEntries: null,
  rttMs: null,
  join: null,
};
const DISK = {
  ...buildCondition('DISK_NEARLY_FULL', exampleFacts.DISK_NEARLY_FULL),
  severity: 'warning',
  subject: 'n2',
} as const;

type Scene = Partial<Omit<IncidentView, 'status'>> & {
  readonly down?: readonly string[];
  readonly more?: readonly Condition[];
  readonly of?: Readonly<Record<string, Partial<Member>>>;
};

/** What one of three replicas plans. */
const plan = (self: string, { down = [], more = [], of = {}, ...part }: Scene = {}): Step[] => {
  const members = ['n0', 'n1', 'n2'].map((name, at) => {
    const phase = down.includes(name) ? 'unreachable' : 'ready';
    return MemberSchema.parse({
      ...UNKNOWN,
      id: String(at),
      name,
      peerUrls: [],
      role: 'voter',
      phase,
      isLeader: false,
      isSelf: name === self,
      lastContactAt: HEARD,
      ...of[name],
    });
  });
  const quorum = reportQuorum(members.map(toQuorumMember));
  const healthChecks = [
    ...(down.length === 0
      ? []
      : [buildCondition(quorum.hasQuorum ? 'TOLERANCE_ZERO' : 'NO_QUORUM', { ...quorum, down })]),
    ...down.map((name) => buildCondition('MEMBER_UNREACHABLE', { name, lastContactAt: HEARD, told: null })),
    ...more,
  ];
  const status = { members, quorum, healthChecks, servedBy: { memberId: '0', name: self, role: 'voter' as const } };
  return planSteps({
    nowMs: NOW,
    status,
    hasLeader: quorum.hasQuorum,
    incidents: new Map(),
    unchangedMs: () => 0,
    leastWanted: 'warning',
    ...part,
  });
};
const after = (steps: readonly Step[], before: ReadonlyMap<string, Incident> = new Map()) => {
  const incidents = new Map(before);
  for (const step of steps) {
    const next = applyStep(incidents.get(step.key), step);
    if (next !== null) incidents.set(step.key, next);
  }
  return incidents;
};
const words = (steps: readonly Step[]) =>
  steps.map(({ kind, key, event }) => `${kind} ${key}${event === undefined ? '' : ` ${event.type}`}`);

describe('a lost replica', () => {
  it('is raised by the first one in contact alone, with the time at which it was heard last', () => {
    expect(plan('n1', { down: ['n0'] })).toMatchObject([
      { kind: 'raise', event: { type: 'member.lost', subject: 'n0', atMs: Date.parse(HEARD) } },
    ]);
    expect(plan('n2', { down: ['n0'] })).toEqual([]);
  });

  it('is not raised again by one that has not yet seen what another has: that it is back', () => {
    const raised = after(plan('n0', { down: ['n2'] }));
    const late = {
      down: ['n2'],
      incidents: after(plan('n0', { incidents: raised }), raised),
      unchangedMs: () => 9_000,
    };
    expect(plan('n0', { ...late, nowMs: NOW + 200 })).toEqual([]);
    expect(plan('n0', { ...late, nowMs: NOW + 5_000 })).toMatchObject([
      { kind: 'raise', episode: 2, incident: { sinceMs: NOW } },
    ]);
    expect(plan('n0', { ...late, nowMs: NOW + 200, unchangedMs: () => 0 })).toMatchObject([
      { kind: 'raise', episode: 2 },
    ]);
  });

  it('is resolved by who raised it, and by another when that one has gone, but never by itself', () => {
    const incidents = after(plan('n1', { down: ['n0'] }));
    expect(['n0', 'n1', 'n2'].map((self) => words(plan(self, { incidents })))).toEqual([
      [],
      ['resolve MEMBER_UNREACHABLE/n0 member.returned'],
      [],
    ]);
    expect(words(plan('n0', { incidents, down: ['n1'] }))).toEqual(['raise MEMBER_UNREACHABLE/n1 member.lost']);
    expect(words(plan('n2', { incidents, down: ['n1'] }))).toEqual(['resolve MEMBER_UNREACHABLE/n0 member.returned']);
  });

  it('has not returned because it was put under maintenance, or removed', () => {
    const incidents = after(plan('n0', { down: ['n2'] }));
    expect(
      plan('n0', {
        incidents,
        of: { n2: { phase: 'unreachable', maintenance: { until: 'later', reason: '', by: 'ada' } } },
      }),
    ).toEqual([]);
    expect(words(plan('n0', { incidents, of: { n2: { name: 'other' } } }))).toEqual(['resolve MEMBER_UNREACHABLE/n2']);
  });

  it.each<[string, Scene, number]>([
    ['was never heard of', { of: { n2: { lastContactAt: null } } }, SETTLE_MS],
    [
      'an upgrade restarts',
      { more: [{ ...buildCondition('UPGRADE_RUNNING', exampleFacts.UPGRADE_RUNNING), severity: 'info' }] },
      PLANNED_MS,
    ],
  ])('that %s is given time', (_what, scene, graceMs) => {
    expect(
      [graceMs - 1, graceMs].map((ms) => plan('n0', { ...scene, down: ['n2'], unchangedMs: () => ms }).length),
    ).toEqual([0, 1]);
  });
});

describe('without a quorum', () => {
  const alone = (self: string) =>
    plan(self, { down: ['n0', 'n1', 'n2'].filter((name) => name !== self), more: [DISK] });

  it('every side notes the same episode, and whoever writes it second changes nothing', () => {
    expect(words(alone('n2'))).toEqual([
      'raise NO_QUORUM quorum.lost',
      'raise MEMBER_UNREACHABLE/n0 member.lost',
      'raise MEMBER_UNREACHABLE/n1 member.lost',
    ]);
    const written = after(alone('n0'));
    const [second] = alone('n2');
    expect(second && applyStep(written.get('NO_QUORUM'), second)).toBeNull();
    expect(second && applyStep(after(plan('n0', { incidents: written }), written).get('NO_QUORUM'), second)).toBeNull();
  });

  it('one that was only cut off tells no event', () => {
    expect(words(afterBeingCutOff(alone('n2')))).toEqual(['raise NO_QUORUM']);
  });

  it('as the daemons see it, while etcd has a leader, the quorum is not lost', () => {
    expect(words(plan('n0', { down: ['n1', 'n2'], hasLeader: true }))).not.toContain('raise NO_QUORUM quorum.lost');
  });
});

describe('another finding', () => {
  it('is followed only where a channel listens, and also by the replica that it is about', () => {
    expect([
      plan('n0', { more: [DISK], leastWanted: null }),
      plan('n0', { more: [DISK], leastWanted: 'critical' }),
      plan('n1', { more: [DISK] }),
    ]).toEqual([[], [], []]);
    expect(words(plan('n2', { more: [DISK] }))).toEqual(['raise DISK_NEARLY_FULL/n2']);
  });

  it('gets worse within its episode, and is resolved when it has been gone for a while', () => {
    const incidents = after(plan('n0', { more: [DISK] }));
    expect(
      after(plan('n0', { incidents, more: [{ ...DISK, severity: 'critical' }] }), incidents).get('DISK_NEARLY_FULL/n2'),
    ).toMatchObject({
      episode: 1,
      severity: 'critical',
    });
    expect([SETTLE_MS - 1, SETTLE_MS].map((ms) => words(plan('n0', { incidents, unchangedMs: () => ms })))).toEqual([
      [],
      ['resolve DISK_NEARLY_FULL/n2'],
    ]);
  });
});

describe('a channel', () => {
  const channel: Channel = {
    name: 'constructor',
    kind: 'webhook',
    origin: '',
    from: null,
    to: [],
    severity: 'warning',
    quiet: null,
    failure: null,
    updatedBy: '',
  };
  const incident: Incident = { v: 1, ...DISK, episode: 1, by: 'n0', sinceMs: 0, untilMs: null, told: {} };
  const quiet = { from: '11:00', to: '13:00', timeZone: 'UTC' };
  const mute = { v: 1, code: DISK.code, subject: null, untilMs: NOW + 1, reason: '', by: '' } as const;
  const told = { constructor: 'raised' } as const;

  it.each<[string, Partial<Channel>, Partial<Incident>, number, string | null]>([
    ['what stands', {}, {}, 0, 'raised'],
    ['nothing twice', {}, { told }, 0, null],
    ['nothing below its severity', { severity: 'critical' }, {}, 0, null],
    ['no end without a beginning', {}, { untilMs: 1 }, 0, null],
    ['the end of what it was told, muted or not', {}, { untilMs: 1, told }, 1, 'resolved'],
    ['nothing that is muted', {}, {}, 1, null],
    ['no warning in quiet times', { quiet }, {}, 0, null],
    ['what is critical in quiet times', { quiet }, { severity: 'critical' }, 0, 'raised'],
  ])('is owed %s', (_what, ofChannel, ofIncident, mutes, owed) => {
    expect(
      owedTo(
        { ...channel, ...ofChannel },
        { ...incident, ...ofIncident },
        { mutes: [mute].slice(0, mutes), nowMs: NOW },
      ),
    ).toBe(owed);
  });

  it.each([
    ['2026-01-10T20:59:00Z', false],
    ['2026-01-10T21:00:00Z', true],
    ['2026-01-10T23:30:00Z', true],
    ['2026-01-11T06:00:00Z', false],
    ['2026-07-10T20:00:00Z', true],
    ['2026-07-11T05:00:00Z', false],
  ])('that is quiet from 22:00 to 07:00 in Berlin is so at %s: %s', (at, expected) => {
    expect(isQuiet({ from: '22:00', to: '07:00', timeZone: 'Europe/Berlin' }, Date.parse(at))).toBe(expected);
  });
});
