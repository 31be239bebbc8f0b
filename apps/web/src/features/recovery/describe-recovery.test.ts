import type { RecoveryPlanOutput, RecoveryStatus, Survivor } from '@quorate/core/api/recovery';
import { describe, expect, it } from 'vitest';
import { applyObstacle, describeSurvivor, secondsToWait, stageOf } from './describe-recovery';

const recovery: NonNullable<RecoveryStatus['recovery']> = {
  kind: 'recover',
  by: 'ada',
  askedAt: '2026-11-21T03:00:00.000Z',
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
const status = (part: Partial<RecoveryStatus> = {}): RecoveryStatus => ({
  name: 'n1',
  generation: 1,
  lostForMs: 45_000,
  neededMs: 20_000,
  refusal: null,
  recovery: null,
  undoRefusal: 'there is no recovery to take back',
  undoConfirmation: null,
  ...part,
});
const survivor = (part: Partial<Survivor> = {}): Survivor => ({
  id: '2a',
  name: 'n2',
  isSelf: false,
  role: 'voter',
  report: null,
  answersAt: [],
  generation: null,
  refusal: null,
  ...part,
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
  freshest: 'n1',
  missing: [],
  losses: [],
  blockers: [],
  replicasToStop: [],
  confirmation: 'n1-g2',
};

describe('where the wizard is', () => {
  it.each([
    ['there is a quorum and nothing was recovered', { lostForMs: null }, 'calm'],
    ['the quorum is lost', {}, 'lost'],
    ['a recovery was given up', { recovery: { ...recovery, outcome: 'failed' } }, 'lost'],
    ['it was asked for', { recovery: { ...recovery, outcome: 'open', phase: null } }, 'under-way'],
    ['this replica goes on alone', { lostForMs: null, generation: 2, recovery, undoRefusal: null }, 'recovered'],
    ['it has just restarted and does not serve yet', { generation: 2, recovery }, 'recovered'],
    ['the cluster has grown since', { lostForMs: null, generation: 2, recovery }, 'calm'],
    ['the quorum is lost again after it had grown', { generation: 2, recovery: { ...recovery, isPast: true } }, 'lost'],
    [
      'the others were removed again since',
      { lostForMs: null, generation: 2, recovery: { ...recovery, isPast: true }, undoRefusal: null },
      'recovered',
    ],
    ['the quorum of a later generation is lost', { generation: 3, recovery }, 'lost'],
    ['it was taken back', { recovery: { ...recovery, kind: 'undo', phase: 'undone' } }, 'taken-back'],
    [
      'the quorum is lost again after the old voters were back',
      { recovery: { ...recovery, kind: 'undo', phase: 'undone', isPast: true } },
      'lost',
    ],
    [
      'the old voters are back after that',
      { lostForMs: null, recovery: { ...recovery, kind: 'undo', phase: 'undone' } },
      'calm',
    ],
  ] as const)('%s', (_title, part, stage) => {
    expect(stageOf(status(part))).toBe(stage);
  });

  it('waits for the rest of the time that the quorum must have been lost', () => {
    expect(secondsToWait({ lostForMs: 4_200, neededMs: 20_000 })).toBe(16);
    expect(secondsToWait({ lostForMs: 20_000, neededMs: 20_000 })).toBeNull();
    expect(secondsToWait({ lostForMs: null, neededMs: 20_000 })).toBeNull();
  });
});

describe('what is said of a member', () => {
  it.each([
    ['this replica', { isSelf: true, name: 'n1' }, 'This replica', null],
    ['this replica behind another one', { isSelf: true, name: 'n9' }, 'This replica', 'n1 has a more recent Raft log.'],
    ['one that is gone', {}, 'Unreachable', null],
    [
      'one that runs',
      { report, answersAt: ['https://n2:8443'] },
      'Running',
      'This replica will be stopped and must rejoin after the recovery.',
    ],
    [
      'one that sees a quorum',
      { report, answersAt: ['https://n2:8443'], refusal: 'there is a quorum' },
      'Reachable',
      'there is a quorum',
    ],
    [
      'one of which only a port answers',
      { answersAt: ['https://n2:2380'] },
      'Reachable',
      'Stop this replica before you start the recovery.',
    ],
    [
      'one of a later generation',
      { generation: 2, answersAt: ['https://n2:8443'] },
      'Generation 2',
      'The cluster has already been recovered without this replica.',
    ],
  ] as const)('%s', (_title, part, words, detail) => {
    expect(
      describeSurvivor(survivor({ ...part, answersAt: [...('answersAt' in part ? part.answersAt : [])] }), plan),
    ).toMatchObject({ words, detail });
  });
});

describe('the button', () => {
  const blocker = { text: 'n2 has a more recent Raft log', fix: 'Run the recovery on n2 instead.', canAccept: true };
  it.each([
    ['waits for the quorum', status({ lostForMs: 19_500 }), {}, /recovery in 1 s/],
    ['says what else is under way', status({ refusal: 'a restore is under way' }), {}, /cannot start: a restore/],
    ['names what is in the way', status(), { plan: { ...plan, blockers: [blocker] } }, /more recent Raft log/],
    [
      'names what cannot be accepted',
      status(),
      { acceptLoss: true, plan: { ...plan, blockers: [{ ...blocker, canAccept: false }] } },
      /more recent Raft log/,
    ],
    ['wants the word', status(), { typed: 'n1' }, /Type n1-g2/],
  ] as const)('%s', (_title, now, part, reason) => {
    const wish = { plan, acceptLoss: false, typed: 'n1-g2', ...part };
    expect(applyObstacle(now, { ...wish, plan: { ...plan, blockers: [...wish.plan.blockers] } })).toMatch(reason);
  });

  it('can be pressed once the word is typed and what may be lost is accepted', () => {
    expect(applyObstacle(status(), { plan, acceptLoss: false, typed: ' n1-g2 ' })).toBeNull();
    expect(
      applyObstacle(status(), { plan: { ...plan, blockers: [blocker] }, acceptLoss: true, typed: 'n1-g2' }),
    ).toBeNull();
  });
});
