import type { RecoveryPlanOutput, RecoveryStatus, Survivor } from '@quorate/core/api/recovery';
import { describe, expect, it } from 'vitest';
import { describeSurvivor, getRecoveryDisabledReason, getRecoveryStage } from './describe-recovery';

const recovery: NonNullable<RecoveryStatus['recovery']> = {
  by: 'ada',
  requestedAt: '2026-11-21T03:00:00.000Z',
  outcome: 'done',
  phase: 'done',
  fromGeneration: 1,
  toGeneration: 2,
  losses: [],
  verification: null,
  folder: null,
  problem: null,
  isPast: false,
  steps: [],
};
const status = (overrides: Partial<RecoveryStatus> = {}): RecoveryStatus => ({
  name: 'n1',
  generation: 1,
  lostForMs: 45_000,
  neededMs: 20_000,
  rejection: null,
  recovery: null,
  ...overrides,
});
const survivor = (overrides: Partial<Survivor> = {}): Survivor => ({
  id: '2a',
  name: 'n2',
  isSelf: false,
  role: 'voter',
  report: null,
  reachableAddresses: [],
  generation: null,
  rejection: null,
  ...overrides,
});
const report: NonNullable<Survivor['report']> = {
  v: 1,
  clusterId: '0123456789abcdef',
  generation: 1,
  memberName: 'n2',
  memberId: '2a',
  raftTerm: '4',
  lastTerm: '4',
  lastIndex: '12',
  commitIndex: '12',
  lastWriteAtMs: 1,
  takenAtMs: 2,
  hasCaKey: true,
  members: [],
};
const plan: RecoveryPlanOutput = {
  memberName: 'n1',
  clusterId: '0123456789abcdef',
  fromGeneration: 1,
  toGeneration: 2,
  members: [],
  survivors: [],
  mostRecent: 'n1',
  missing: [],
  losses: [],
  blockers: [],
  replicasToStop: ['agreeing'],
  pauseWarning: null,
  confirmation: 'n1-g2',
};

describe('getRecoveryStage', () => {
  it.each([
    ['the cluster has quorum and was never recovered', { lostForMs: null }, 'has-quorum'],
    ['the quorum is lost', {}, 'lost'],
    ['a recovery failed', { recovery: { ...recovery, outcome: 'failed' } }, 'lost'],
    ['a recovery was requested', { recovery: { ...recovery, outcome: 'open', phase: null } }, 'in-progress'],
    ['this host runs as the only voter', { lostForMs: null, generation: 2, recovery }, 'recovered'],
    ['the recovered host has restarted and is not serving yet', { generation: 2, recovery }, 'recovered'],
    [
      'replicas have joined since the recovery',
      { lostForMs: null, generation: 2, recovery: { ...recovery, isPast: true } },
      'has-quorum',
    ],
    ['quorum is lost again after hosts joined', { generation: 2, recovery: { ...recovery, isPast: true } }, 'lost'],
    ['the quorum of a later generation is lost', { generation: 3, recovery }, 'lost'],
  ] as const)('%s', (_title, overrides, stage) => {
    expect(getRecoveryStage(status(overrides))).toBe(stage);
  });
});

describe('describeSurvivor', () => {
  it.each([
    ['this host', { isSelf: true, name: 'n1' }, 'This host', null],
    ['this host when another has a newer log', { isSelf: true, name: 'n9' }, 'This host', 'n1 has more recent data.'],
    ['an unreachable member', {}, 'Unreachable', null],
    [
      'a running member',
      { name: 'agreeing', report, reachableAddresses: ['https://n2:8443'] },
      'Running',
      'This host will be stopped and must rejoin after the recovery.',
    ],
    [
      'a member that reports quorum',
      { report, reachableAddresses: ['https://n2:8443'], rejection: 'there is a quorum' },
      'Reachable',
      'there is a quorum',
    ],
    [
      'a member that responds only on its peer port',
      { reachableAddresses: ['https://n2:2380'] },
      'Reachable',
      'Stop this host before you start the recovery.',
    ],
    [
      'a member of a later generation',
      { generation: 2, reachableAddresses: ['https://n2:8443'] },
      'Already recovered',
      'The cluster has already been recovered without this host.',
    ],
  ] as const)('%s', (_title, overrides, label, detail) => {
    expect(
      describeSurvivor(
        survivor({
          ...overrides,
          reachableAddresses: [...('reachableAddresses' in overrides ? overrides.reachableAddresses : [])],
        }),
        plan,
      ),
    ).toMatchObject({ label, detail });
  });
});

describe('getRecoveryDisabledReason', () => {
  const blocker = {
    id: 'log',
    detail: 'n2 has more recent data',
    fix: 'Run the recovery on n2 instead.',
    verdict: 'warn',
  } as const;
  it.each([
    ['reports a conflicting operation', status({ rejection: 'a restore is running' }), {}, /cannot start: a restore/],
    ['reports a blocker', status(), { plan: { ...plan, blockers: [blocker] } }, /more recent data/],
    [
      'reports a blocker that cannot be overridden',
      status(),
      { acceptLoss: true, plan: { ...plan, blockers: [{ ...blocker, verdict: 'fail' }] } },
      /more recent data/,
    ],
    ['requires the confirmation text', status(), { typed: 'n1' }, /Type n1-g2/],
  ] as const)('%s', (_title, currentStatus, overrides, reason) => {
    const formState = { plan, acceptLoss: false, typed: 'n1-g2', ...overrides };
    expect(
      getRecoveryDisabledReason(currentStatus, {
        ...formState,
        plan: { ...plan, blockers: [...formState.plan.blockers] },
      }),
    ).toMatch(reason);
  });

  it('returns null once the confirmation is typed and any data loss is accepted', () => {
    expect(getRecoveryDisabledReason(status(), { plan, acceptLoss: false, typed: ' n1-g2 ' })).toBeNull();
    expect(
      getRecoveryDisabledReason(status(), { plan: { ...plan, blockers: [blocker] }, acceptLoss: true, typed: 'n1-g2' }),
    ).toBeNull();
  });
});
