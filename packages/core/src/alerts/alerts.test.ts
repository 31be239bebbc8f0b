// Tests the alert state machine (`incident.ts`) and the notification rules (`channel.ts`) with a fake status of a
// cluster of three replicas: n0, n1 and n2.

import { describe, expect, it } from 'vitest';
import type { Channel } from '../api/alert-channels';
import { type Member, MemberSchema } from '../cluster/member';
import { reportQuorum, toQuorumMember } from '../cluster/quorum';
import { buildHealthCheck } from '../health/catalog';
import type { HealthCheck } from '../health/health-check';
import { getPendingNotification, isQuiet } from './channel';
import {
  applyStep,
  filterStepsAfterPartition,
  type Incident,
  type IncidentStep,
  type IncidentView,
  PLANNED_RESTART_MS,
  planSteps,
  SETTLE_MS,
} from './incident';

const NOW = Date.parse('2026-03-01T12:00:00Z');
const LAST_CONTACT = '2026-03-01T11:59:57.000Z';
const UNKNOWN_MEMBER_FIELDS = {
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
  ...buildHealthCheck('DISK_UNHEALTHY'),
  severity: 'warning',
  subject: 'n2',
} as const;

type Scenario = Partial<Omit<IncidentView, 'status'>> & {
  readonly down?: readonly string[];
  readonly extraChecks?: readonly HealthCheck[];
  readonly memberOverrides?: Readonly<Record<string, Partial<Member>>>;
};

/**
 * Returns the steps that the replica `self` plans. In the scenario, `down` lists the unreachable replicas,
 * `extraChecks` adds failing health checks, and `memberOverrides` changes individual members.
 */
const plan = (
  self: string,
  { down = [], extraChecks = [], memberOverrides = {}, ...viewOverrides }: Scenario = {},
): IncidentStep[] => {
  const members = ['n0', 'n1', 'n2'].map((name, at) => {
    const phase = down.includes(name) ? 'unreachable' : 'ready';
    return MemberSchema.parse({
      ...UNKNOWN_MEMBER_FIELDS,
      id: String(at),
      name,
      peerUrls: [],
      role: 'voter',
      phase,
      isLeader: false,
      isSelf: name === self,
      lastContactAt: LAST_CONTACT,
      ...memberOverrides[name],
    });
  });
  const quorum = reportQuorum(members.map(toQuorumMember));
  const healthChecks = [
    ...(down.length === 0
      ? []
      : [buildHealthCheck(quorum.hasQuorum ? 'TOLERANCE_ZERO' : 'NO_QUORUM', { ...quorum, down })]),
    ...down.map((name) =>
      buildHealthCheck('MEMBER_UNREACHABLE', { name, lastContactAt: LAST_CONTACT, reportedError: null }),
    ),
    ...extraChecks,
  ];
  const status = { members, quorum, healthChecks, servedBy: { memberId: '0', name: self, role: 'voter' as const } };
  return planSteps({
    nowMs: NOW,
    status,
    hasLeader: quorum.hasQuorum,
    incidents: new Map(),
    unchangedMs: () => 0,
    minSubscribedSeverity: 'warning',
    ...viewOverrides,
  });
};
/** Returns the incidents that result from applying the steps. */
const applySteps = (steps: readonly IncidentStep[], before: ReadonlyMap<string, Incident> = new Map()) => {
  const incidents = new Map(before);
  for (const step of steps) {
    const next = applyStep(incidents.get(step.key), step);
    if (next !== null) incidents.set(step.key, next);
  }
  return incidents;
};
const summarize = (steps: readonly IncidentStep[]) =>
  steps.map(({ kind, key, event }) => `${kind} ${key}${event === undefined ? '' : ` ${event.type}`}`);

describe('an alert for an unreachable replica', () => {
  it('is raised only by the first reachable voter, with the time of the last contact', () => {
    expect(plan('n1', { down: ['n0'] })).toMatchObject([
      { kind: 'raise', event: { type: 'member.lost', subject: 'n0', atMs: Date.parse(LAST_CONTACT) } },
    ]);
    expect(plan('n2', { down: ['n0'] })).toEqual([]);
  });

  it('is not raised again by a replica that has not yet noticed the recovery', () => {
    const raised = applySteps(plan('n0', { down: ['n2'] }));
    const late = {
      down: ['n2'],
      incidents: applySteps(plan('n0', { incidents: raised }), raised),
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

  it('is resolved by the replica that raised it or a substitute, but never by the affected replica', () => {
    const incidents = applySteps(plan('n1', { down: ['n0'] }));
    expect(['n0', 'n1', 'n2'].map((self) => summarize(plan(self, { incidents })))).toEqual([
      [],
      ['resolve MEMBER_UNREACHABLE/n0 member.returned'],
      [],
    ]);
    expect(summarize(plan('n0', { incidents, down: ['n1'] }))).toEqual(['raise MEMBER_UNREACHABLE/n1 member.lost']);
    expect(summarize(plan('n2', { incidents, down: ['n1'] }))).toEqual([
      'resolve MEMBER_UNREACHABLE/n0 member.returned',
    ]);
  });

  it('records no return event if the replica enters maintenance mode or is removed', () => {
    const incidents = applySteps(plan('n0', { down: ['n2'] }));
    expect(
      plan('n0', {
        incidents,
        memberOverrides: { n2: { phase: 'unreachable', maintenance: { until: 'later', reason: '', by: 'ada' } } },
      }),
    ).toEqual([]);
    expect(summarize(plan('n0', { incidents, memberOverrides: { n2: { name: 'other' } } }))).toEqual([
      'resolve MEMBER_UNREACHABLE/n2',
    ]);
  });

  it.each<[string, Scenario, number]>([
    ['has never been in contact', { memberOverrides: { n2: { lastContactAt: null } } }, SETTLE_MS],
    [
      'is being restarted by an upgrade',
      { extraChecks: [{ ...buildHealthCheck('UPGRADE_RUNNING'), severity: 'info' }] },
      PLANNED_RESTART_MS,
    ],
  ])('is delayed by a grace period if the replica %s', (_title, scenario, graceMs) => {
    expect(
      [graceMs - 1, graceMs].map((ms) => plan('n0', { ...scenario, down: ['n2'], unchangedMs: () => ms }).length),
    ).toEqual([0, 1]);
  });
});

describe('alerts without quorum', () => {
  const planWhenIsolated = (self: string) =>
    plan(self, { down: ['n0', 'n1', 'n2'].filter((name) => name !== self), extraChecks: [DISK] });

  it('have the same episode on all sides of a partition, so a duplicate step has no effect', () => {
    expect(summarize(planWhenIsolated('n2'))).toEqual([
      'raise NO_QUORUM quorum.lost',
      'raise MEMBER_UNREACHABLE/n0 member.lost',
      'raise MEMBER_UNREACHABLE/n1 member.lost',
    ]);
    const written = applySteps(planWhenIsolated('n0'));
    const [second] = planWhenIsolated('n2');
    expect(second && applyStep(written.get('NO_QUORUM'), second)).toBeNull();
    expect(
      second && applyStep(applySteps(plan('n0', { incidents: written }), written).get('NO_QUORUM'), second),
    ).toBeNull();
  });

  it('record no events if only this replica was partitioned', () => {
    expect(summarize(filterStepsAfterPartition(planWhenIsolated('n2')))).toEqual(['raise NO_QUORUM']);
  });

  it('are not raised while etcd has a leader, even if the other daemons are unreachable', () => {
    expect(summarize(plan('n0', { down: ['n1', 'n2'], hasLeader: true }))).not.toContain('raise NO_QUORUM quorum.lost');
  });
});

describe('an alert for any other health check', () => {
  it('is raised only if a channel subscribes to its severity, and also by the affected replica', () => {
    expect([
      plan('n0', { extraChecks: [DISK], minSubscribedSeverity: null }),
      plan('n0', { extraChecks: [DISK], minSubscribedSeverity: 'critical' }),
      plan('n1', { extraChecks: [DISK] }),
    ]).toEqual([[], [], []]);
    expect(summarize(plan('n2', { extraChecks: [DISK] }))).toEqual(['raise DISK_UNHEALTHY/n2']);
  });

  it('is raised for a dead host even without a channel', () => {
    const extraChecks = [buildHealthCheck('HOST_DOWN')];
    const steps = plan('n0', { extraChecks, minSubscribedSeverity: null });
    expect(steps).toMatchObject([{ kind: 'raise', incident: { code: 'HOST_DOWN', severity: 'critical' } }]);
  });

  it('escalates within its episode, and is resolved after the check has passed for a while', () => {
    const incidents = applySteps(plan('n0', { extraChecks: [DISK] }));
    expect(
      applySteps(plan('n0', { incidents, extraChecks: [{ ...DISK, severity: 'critical' }] }), incidents).get(
        'DISK_UNHEALTHY/n2',
      ),
    ).toMatchObject({
      episode: 1,
      severity: 'critical',
    });
    expect([SETTLE_MS - 1, SETTLE_MS].map((ms) => summarize(plan('n0', { incidents, unchangedMs: () => ms })))).toEqual(
      [[], ['resolve DISK_UNHEALTHY/n2']],
    );
  });
});

describe('an alert channel', () => {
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
  const incident: Incident = { v: 1, ...DISK, episode: 1, by: 'n0', sinceMs: 0, untilMs: null, notified: {} };
  const quiet = { from: '11:00', to: '13:00', timeZone: 'UTC' };
  const mute = { v: 1, code: DISK.code, subject: null, untilMs: NOW + 1, reason: '', by: '' } as const;
  const notified = { constructor: 'raised' } as const;

  it.each<[string, Partial<Channel>, Partial<Incident>, number, string | null]>([
    ['a firing alert', {}, {}, 0, 'raised'],
    ['no duplicate notification', {}, { notified }, 0, null],
    ['nothing below its severity', { severity: 'critical' }, {}, 0, null],
    ['no resolution of an alert that it never received', {}, { untilMs: 1 }, 0, null],
    ['the resolution of an alert that it received, even if muted', {}, { untilMs: 1, notified }, 1, 'resolved'],
    ['no muted alert', {}, {}, 1, null],
    ['no warning during quiet hours', { quiet }, {}, 0, null],
    ['a critical alert during quiet hours', { quiet }, { severity: 'critical' }, 0, 'raised'],
  ])('receives %s', (_title, channelOverrides, incidentOverrides, mutes, expected) => {
    expect(
      getPendingNotification(
        { ...channel, ...channelOverrides },
        { ...incident, ...incidentOverrides },
        { mutes: [mute].slice(0, mutes), nowMs: NOW },
      ),
    ).toBe(expected);
  });

  it.each([
    ['2026-01-10T20:59:00Z', false],
    ['2026-01-10T21:00:00Z', true],
    ['2026-01-10T23:30:00Z', true],
    ['2026-01-11T06:00:00Z', false],
    ['2026-07-10T20:00:00Z', true],
    ['2026-07-11T05:00:00Z', false],
  ])('with quiet hours from 22:00 to 07:00 in Berlin is quiet at %s: %s', (at, expected) => {
    expect(isQuiet({ from: '22:00', to: '07:00', timeZone: 'Europe/Berlin' }, Date.parse(at))).toBe(expected);
  });
});
