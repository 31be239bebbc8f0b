import { describe, expect, it } from 'vitest';
import {
  isKeyRotating,
  isKeyThere,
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
const report = (memberId: string, part: Partial<KeyRotationReport> = {}): KeyRotationReport => ({
  v: 1,
  rotationId: '0123456789abcdef',
  memberId,
  name: `n${memberId}`,
  holdsNew: true,
  uses: OLD,
  ...part,
});
const members = [
  { id: '1', name: 'n1' },
  { id: '2', name: '' },
];

describe('planKeyRotation', () => {
  it('lets nobody seal with the new key before all hold it', () => {
    const plan = (reports: KeyRotationReport[]) =>
      planKeyRotation({ rotation: rotation('hand-out'), members, reports });
    expect(plan([])).toEqual({ kind: 'wait', why: 'waiting for n1, 2' });
    expect(plan([report('1'), report('2', { holdsNew: false })])).toEqual({ kind: 'wait', why: 'waiting for 2' });
    expect(plan([report('1'), report('2', { rotationId: 'ffffffffffffffff' })])).toEqual({
      kind: 'wait',
      why: 'waiting for 2',
    });
    expect(plan([report('1'), report('2')])).toEqual({ kind: 'advance', phase: 'use' });
  });

  it('seals the store anew only when nobody seals with the old key any more', () => {
    const plan = (reports: KeyRotationReport[]) => planKeyRotation({ rotation: rotation('use'), members, reports });
    expect(plan([report('1', { uses: NEW }), report('2')])).toMatchObject({ kind: 'wait' });
    expect(plan([report('1', { uses: NEW }), report('2', { uses: NEW })])).toEqual({
      kind: 'advance',
      phase: 'reseal',
    });
    const all = [report('1', { uses: NEW }), report('2', { uses: NEW })];
    expect(planKeyRotation({ rotation: rotation('reseal'), members, reports: all })).toEqual({ kind: 'reseal' });
  });

  it('is over when it is done, and waits while no members are known', () => {
    expect(planKeyRotation({ rotation: rotation('done'), members, reports: [] })).toEqual({ kind: 'over' });
    expect(planKeyRotation({ rotation: rotation('use'), members: [], reports: [] })).toEqual({
      kind: 'wait',
      why: 'the member list is not available yet',
    });
  });
});

describe('the state of one voter', () => {
  it('asks for the key first and for its use then', () => {
    expect(isKeyThere(undefined, rotation('hand-out'))).toBe(false);
    expect(isKeyThere(report('1'), rotation('hand-out'))).toBe(true);
    expect(isKeyThere(report('1'), rotation('use'))).toBe(false);
    expect(isKeyThere(report('1', { uses: NEW }), rotation('reseal'))).toBe(true);
    expect([null, rotation('use'), rotation('done')].map(isKeyRotating)).toEqual([false, true, false]);
  });
});
