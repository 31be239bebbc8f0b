import { describe, expect, it } from 'vitest';
import {
  type CaRotation,
  type CaRotationPhase,
  type CaRotationReport,
  caProgress,
  caTarget,
  isRotating,
  planCaRotation,
} from './ca-rotation';

const OLD = `sha256:${'a'.repeat(64)}`;
const NEW = `sha256:${'b'.repeat(64)}`;

const rotationAt = (phase: CaRotationPhase, turn: string | null = null): CaRotation => ({
  v: 1,
  id: '0123456789abcdef',
  phase,
  from: { certPem: 'old', fingerprint: OLD },
  to: { certPem: 'new', fingerprint: NEW },
  turn,
  startedAtMs: 1,
  startedBy: 'ada',
  phaseAtMs: 1,
});

const report = (memberId: string, part: Partial<CaRotationReport> = {}): CaRotationReport => ({
  v: 1,
  rotationId: '0123456789abcdef',
  memberId,
  name: `n${memberId}`,
  trusts: [OLD],
  willTrust: [OLD, NEW],
  issuer: OLD,
  holdsNewKey: true,
  ...part,
});

const members = (part: { leader?: string; away?: readonly string[] } = {}) =>
  ['1', '2', '3'].map((id) => ({
    id,
    name: `n${id}`,
    isReady: !(part.away ?? []).includes(id),
    isLeader: id === (part.leader ?? '1'),
  }));

describe('planCaRotation', () => {
  it('waits for replicas that have said nothing, and names them', () => {
    const step = planCaRotation({ rotation: rotationAt('trust-both'), members: members(), reports: [report('1')] });
    expect(step).toEqual({ kind: 'wait', why: 'n2, n3 are preparing certificates' });
  });

  it('gives the turn to one member that only has to restart, the leader last', () => {
    const rotation = rotationAt('trust-both');
    const restarted = { trusts: [NEW, OLD] };
    expect(
      planCaRotation({ rotation, members: members(), reports: [report('1'), report('2'), report('3')] }),
    ).toMatchObject({ kind: 'turn', to: '2' });
    expect(
      planCaRotation({ rotation, members: members(), reports: [report('1'), report('2', restarted), report('3')] }),
    ).toMatchObject({ to: '3' });
    expect(
      planCaRotation({
        rotation,
        members: members(),
        reports: [report('1'), report('2', restarted), report('3', restarted)],
      }),
    ).toMatchObject({ to: '1' });
  });

  it('waits for whoever holds the turn, and passes it on once that one is there or gone', () => {
    const reports = [report('1'), report('2'), report('3')];
    expect(
      planCaRotation({ rotation: rotationAt('trust-both', '2'), members: members({ away: ['2'] }), reports }),
    ).toEqual({
      kind: 'wait',
      why: 'n2 is restarting',
    });
    const done = [report('1'), report('2', { trusts: [OLD, NEW] }), report('3')];
    expect(
      planCaRotation({ rotation: rotationAt('trust-both', '2'), members: members(), reports: done }),
    ).toMatchObject({ kind: 'turn', to: '3' });
    expect(planCaRotation({ rotation: rotationAt('trust-both', '9'), members: members(), reports })).toMatchObject({
      kind: 'turn',
      to: '2',
    });
  });

  it('restarts nobody while another member is down, also one that is done', () => {
    const reports = [report('1'), report('2'), report('3', { trusts: [OLD, NEW] })];
    expect(planCaRotation({ rotation: rotationAt('trust-both'), members: members({ away: ['3'] }), reports })).toEqual({
      kind: 'wait',
      why: 'n3 is unreachable, so restarts are paused',
    });
  });

  it('does not go on while a member that is there already is down', () => {
    const reports = ['1', '2', '3'].map((id) => report(id, { trusts: [OLD, NEW], issuer: NEW }));
    expect(planCaRotation({ rotation: rotationAt('issue'), members: members({ away: ['2'] }), reports })).toEqual({
      kind: 'wait',
      why: 'n2 is unreachable',
    });
  });

  it('is held where all trust both CAs when that was wished, and only there', () => {
    const plan = (phase: CaRotationPhase, reports: readonly CaRotationReport[]) =>
      planCaRotation({ rotation: { ...rotationAt(phase), isHeld: true }, members: members(), reports });
    const there = ['1', '2', '3'].map((id) => report(id, { trusts: [OLD, NEW] }));
    expect(plan('trust-both', there)).toMatchObject({ kind: 'held' });
    expect(plan('trust-both', [...there.slice(1), report('1')])).toMatchObject({ kind: 'turn', to: '1' });
    expect(
      plan(
        'issue',
        there.map((one) => ({ ...one, issuer: NEW })),
      ),
    ).toEqual({ kind: 'advance', phase: 'drop-old' });
  });

  it('never goes on without a replica that is away', () => {
    for (const phase of ['trust-both', 'issue', 'drop-old'] as const) {
      const rotation = rotationAt(phase);
      const { trusts, issuer } = caTarget(rotation);
      const there = { trusts: [...trusts], willTrust: [...trusts], issuer };
      const step = planCaRotation({
        rotation,
        members: members({ away: ['3'] }),
        reports: [report('1', there), report('2', there)],
      });
      expect(step).toEqual({ kind: 'wait', why: 'n3 is unreachable' });
    }
  });

  it.each([
    ['trust-both', 'issue'],
    ['issue', 'drop-old'],
    ['drop-old', 'done'],
    ['take-back', 'aborted'],
  ] as const)('goes from %s to %s when all are there', (phase, next) => {
    const rotation = rotationAt(phase);
    const { trusts, issuer } = caTarget(rotation);
    const reports = ['1', '2', '3'].map((id) => report(id, { trusts: [...trusts], willTrust: [...trusts], issuer }));
    expect(planCaRotation({ rotation, members: members(), reports })).toEqual({ kind: 'advance', phase: next });
  });

  it('is over when it is done or aborted, and waits while no members are known', () => {
    expect(planCaRotation({ rotation: rotationAt('done'), members: members(), reports: [] })).toEqual({ kind: 'over' });
    expect(planCaRotation({ rotation: rotationAt('aborted'), members: members(), reports: [] })).toEqual({
      kind: 'over',
    });
    expect(planCaRotation({ rotation: rotationAt('issue'), members: [], reports: [] })).toMatchObject({ kind: 'wait' });
  });
});

describe('caProgress', () => {
  it('counts a report of an earlier rotation as none', () => {
    expect(
      caProgress(report('1', { rotationId: 'ffffffffffffffff', trusts: [OLD, NEW] }), rotationAt('trust-both')),
    ).toBe('prepares');
  });

  it('wants the key of the new CA before anything is issued, and not after it', () => {
    expect(caProgress(report('1', { holdsNewKey: false }), rotationAt('trust-both'))).toBe('prepares');
    const issued = report('1', { holdsNewKey: false, issuer: NEW, trusts: [OLD, NEW] });
    expect(caProgress(issued, rotationAt('issue'))).toBe('there');
  });

  it('asks for a restart only when the files are ready for it', () => {
    expect(caProgress(report('1', { willTrust: [OLD] }), rotationAt('trust-both'))).toBe('prepares');
    expect(caProgress(report('1'), rotationAt('trust-both'))).toBe('restart');
  });
});

describe('isRotating', () => {
  it('is true between start and end', () => {
    expect(
      [null, rotationAt('trust-both'), rotationAt('take-back'), rotationAt('done'), rotationAt('aborted')].map(
        isRotating,
      ),
    ).toEqual([false, true, true, false, false]);
  });
});
