import { describe, expect, it } from 'vitest';
import {
  type CaRotation,
  type CaRotationPhase,
  CaRotationPhaseSchema,
  type CaRotationReport,
  caProgress,
  caTarget,
  planCaRotation,
} from './ca-rotation';

const OLD = `sha256:${'a'.repeat(64)}`;
const NEW = `sha256:${'b'.repeat(64)}`;

const rotationAt = (phase: CaRotationPhase, restartingId: string | null = null): CaRotation => ({
  id: '0123456789abcdef',
  phase,
  from: { certPem: 'old', fingerprint: OLD },
  to: { certPem: 'new', fingerprint: NEW },
  restartingId,
  isHeld: false,
});

const report = (memberId: string, overrides: Partial<CaRotationReport> = {}): CaRotationReport => ({
  v: 1,
  rotationId: '0123456789abcdef',
  memberId,
  name: `n${memberId}`,
  trusts: [OLD],
  willTrust: [OLD, NEW],
  issuer: OLD,
  hasNewKey: true,
  ...overrides,
});

const members = (overrides: { leader?: string; down?: readonly string[] } = {}) =>
  ['1', '2', '3'].map((id) => ({
    id,
    name: `n${id}`,
    isReady: !(overrides.down ?? []).includes(id),
    isLeader: id === (overrides.leader ?? '1'),
  }));

describe('planCaRotation', () => {
  it('waits for replicas that have not reported, and names them', () => {
    const step = planCaRotation({ rotation: rotationAt('trust-both'), members: members(), reports: [report('1')] });
    expect(step).toEqual({ kind: 'wait', reason: 'n2, n3 are preparing certificates' });
  });

  it('restarts one prepared member at a time, and the leader last', () => {
    const rotation = rotationAt('trust-both');
    const restarted = { trusts: [NEW, OLD] };
    expect(
      planCaRotation({ rotation, members: members(), reports: [report('1'), report('2'), report('3')] }),
    ).toMatchObject({ kind: 'restart', to: '2' });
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

  it('waits for the restarting member, and continues once it has finished or was removed', () => {
    const reports = [report('1'), report('2'), report('3')];
    expect(
      planCaRotation({ rotation: rotationAt('trust-both', '2'), members: members({ down: ['2'] }), reports }),
    ).toEqual({
      kind: 'wait',
      reason: 'n2 is restarting',
    });
    const done = [report('1'), report('2', { trusts: [OLD, NEW] }), report('3')];
    expect(
      planCaRotation({ rotation: rotationAt('trust-both', '2'), members: members(), reports: done }),
    ).toMatchObject({ kind: 'restart', to: '3' });
    expect(planCaRotation({ rotation: rotationAt('trust-both', '9'), members: members(), reports })).toMatchObject({
      kind: 'restart',
      to: '2',
    });
  });

  it('restarts no member while another is down, even if that member has finished the phase', () => {
    const reports = [report('1'), report('2'), report('3', { trusts: [OLD, NEW] })];
    expect(planCaRotation({ rotation: rotationAt('trust-both'), members: members({ down: ['3'] }), reports })).toEqual({
      kind: 'wait',
      reason: 'n3 is unreachable, so restarts are paused',
    });
  });

  it('waits for a slow member, and does not call that member unreachable', () => {
    const withSlow = members({ down: ['3'] }).map((member) => ({ ...member, isSlow: !member.isReady }));
    const reports = [report('1'), report('2'), report('3')];
    expect(planCaRotation({ rotation: rotationAt('trust-both'), members: withSlow, reports })).toEqual({
      kind: 'wait',
      reason: 'n3 is responding slowly',
    });
  });

  it('does not advance while a member that has finished the phase is down', () => {
    const reports = ['1', '2', '3'].map((id) => report(id, { trusts: [OLD, NEW], issuer: NEW }));
    expect(planCaRotation({ rotation: rotationAt('issue'), members: members({ down: ['2'] }), reports })).toEqual({
      kind: 'wait',
      reason: 'n2 is unreachable',
    });
  });

  it('pauses on request once all replicas trust both CAs, and in no other phase', () => {
    const plan = (phase: CaRotationPhase, reports: readonly CaRotationReport[]) =>
      planCaRotation({ rotation: { ...rotationAt(phase), isHeld: true }, members: members(), reports });
    const completedReport = ['1', '2', '3'].map((id) => report(id, { trusts: [OLD, NEW] }));
    expect(plan('trust-both', completedReport)).toMatchObject({ kind: 'held' });
    expect(plan('trust-both', [...completedReport.slice(1), report('1')])).toMatchObject({ kind: 'restart', to: '1' });
    expect(
      plan(
        'issue',
        completedReport.map((entry) => ({ ...entry, issuer: NEW })),
      ),
    ).toEqual({ kind: 'advance' });
  });

  it('never advances without an unreachable replica', () => {
    for (const phase of ['trust-both', 'issue', 'drop-old'] as const) {
      const rotation = rotationAt(phase);
      const { trusts, issuer } = caTarget(rotation);
      const completedReport = { trusts: [...trusts], willTrust: [...trusts], issuer };
      const step = planCaRotation({
        rotation,
        members: members({ down: ['3'] }),
        reports: [report('1', completedReport), report('2', completedReport)],
      });
      expect(step).toEqual({ kind: 'wait', reason: 'n3 is unreachable' });
    }
  });

  it.each(CaRotationPhaseSchema.options)('ends the phase %s when all replicas have finished it', (phase) => {
    const rotation = rotationAt(phase);
    const { trusts, issuer } = caTarget(rotation);
    const reports = ['1', '2', '3'].map((id) => report(id, { trusts: [...trusts], willTrust: [...trusts], issuer }));
    expect(planCaRotation({ rotation, members: members(), reports })).toEqual({ kind: 'advance' });
  });

  it('waits while the member list is empty', () => {
    expect(planCaRotation({ rotation: rotationAt('issue'), members: [], reports: [] })).toMatchObject({ kind: 'wait' });
  });
});

describe('caProgress', () => {
  it('ignores a report from an earlier rotation', () => {
    expect(
      caProgress(report('1', { rotationId: 'ffffffffffffffff', trusts: [OLD, NEW] }), rotationAt('trust-both')),
    ).toBe('prepares');
  });

  it('requires the new CA key only until the replica has certificates from the new CA', () => {
    expect(caProgress(report('1', { hasNewKey: false }), rotationAt('trust-both'))).toBe('prepares');
    const issued = report('1', { hasNewKey: false, issuer: NEW, trusts: [OLD, NEW] });
    expect(caProgress(issued, rotationAt('issue'))).toBe('complete');
  });

  it('requests a restart only when the files on disk are ready', () => {
    expect(caProgress(report('1', { willTrust: [OLD] }), rotationAt('trust-both'))).toBe('prepares');
    expect(caProgress(report('1'), rotationAt('trust-both'))).toBe('restart');
  });
});
