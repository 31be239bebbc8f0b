import { describe, expect, it } from 'vitest';
import {
  hasCompletedKeyPhase,
  isKeyRotating,
  type KeyRotation,
  type KeyRotationPhase,
  type KeyRotationReport,
  planKeyRotation,
} from './key-rotation';

const OLD = 'aaaaaaaaaaaaaaaa';
const NEW = 'bbbbbbbbbbbbbbbb';
const rotation = (phase: KeyRotationPhase): KeyRotation => ({
  v: 1,
  id: '0123456789abcdef',
  phase,
  from: OLD,
  to: NEW,
  startedAtMs: 1,
  startedBy: 'ada',
});
const report = (memberId: string, overrides: Partial<KeyRotationReport> = {}): KeyRotationReport => ({
  v: 1,
  rotationId: '0123456789abcdef',
  memberId,
  name: `n${memberId}`,
  hasNewKey: true,
  uses: OLD,
  ...overrides,
});
const members = [
  { id: '1', name: 'n1' },
  { id: '2', name: '' },
];

describe('planKeyRotation', () => {
  it('does not encrypt with the new key until all voters have it', () => {
    const plan = (reports: KeyRotationReport[]) =>
      planKeyRotation({ rotation: rotation('distribute'), members, reports });
    expect(plan([])).toEqual({ kind: 'wait', reason: 'waiting for n1, 2' });
    expect(plan([report('1'), report('2', { hasNewKey: false })])).toEqual({ kind: 'wait', reason: 'waiting for 2' });
    expect(plan([report('1'), report('2', { rotationId: 'ffffffffffffffff' })])).toEqual({
      kind: 'wait',
      reason: 'waiting for 2',
    });
    expect(plan([report('1'), report('2')])).toEqual({ kind: 'advance', phase: 'use' });
  });

  it('re-encrypts stored secrets only after all voters have switched to the new key', () => {
    const plan = (reports: KeyRotationReport[]) => planKeyRotation({ rotation: rotation('use'), members, reports });
    expect(plan([report('1', { uses: NEW }), report('2')])).toMatchObject({ kind: 'wait' });
    expect(plan([report('1', { uses: NEW }), report('2', { uses: NEW })])).toEqual({
      kind: 'advance',
      phase: 'reencrypt',
    });
    const all = [report('1', { uses: NEW }), report('2', { uses: NEW })];
    expect(planKeyRotation({ rotation: rotation('reencrypt'), members, reports: all })).toEqual({ kind: 'reencrypt' });
  });

  it('is finished when done, and waits while the member list is empty', () => {
    expect(planKeyRotation({ rotation: rotation('done'), members, reports: [] })).toEqual({ kind: 'done' });
    expect(planKeyRotation({ rotation: rotation('use'), members: [], reports: [] })).toEqual({
      kind: 'wait',
      reason: 'the member list is not available yet',
    });
  });
});

describe('hasCompletedKeyPhase', () => {
  it('first requires a voter to have the new key, and then to use it', () => {
    expect(hasCompletedKeyPhase(undefined, rotation('distribute'))).toBe(false);
    expect(hasCompletedKeyPhase(report('1'), rotation('distribute'))).toBe(true);
    expect(hasCompletedKeyPhase(report('1'), rotation('use'))).toBe(false);
    expect(hasCompletedKeyPhase(report('1', { uses: NEW }), rotation('reencrypt'))).toBe(true);
    expect([null, rotation('use'), rotation('done')].map(isKeyRotating)).toEqual([false, true, false]);
  });
});
