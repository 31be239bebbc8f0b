import { describe, expect, it } from 'vitest';
import {
  changingKinds,
  describeCounted,
  describeReplica,
  isOver,
  nameCheck,
  sortFindings,
  stageOf,
  titleOf,
  tookOf,
} from './describe-restore';
import { planOf, restoreOf, SNAPSHOT } from './testing/restores';

describe('stageOf', () => {
  it.each([
    ['prepare', restoreOf('preparing', ['preparing', null])],
    ['prepare', restoreOf('prepared', ['prepared', 'silent'])],
    ['change', restoreOf('prepared', ['committed', 'prepared'])],
    ['change', restoreOf('committed', ['prepared', 'prepared'])],
    ['change', restoreOf('switched', ['silent', 'silent'])],
    ['change', restoreOf('done', ['done', 'silent'])],
    ['change', restoreOf('returning', ['aborted', 'aborted'])],
    ['done', restoreOf('done', ['done', 'done'])],
    ['done', restoreOf('done', [])],
    ['given-up', restoreOf('aborted', ['prepared', 'silent'])],
  ] as const)('is %s', (stage, status) => {
    expect(stageOf(status)).toBe(stage);
    expect(isOver(status)).toBe(stage === 'done' || stage === 'given-up');
  });
});

describe('describeReplica', () => {
  it('takes silence for a restart only while all change over', () => {
    expect(describeReplica({ isReachable: false, phase: null }, 'change').words).toBe('Restarting');
    expect(describeReplica({ isReachable: false, phase: null }, 'prepare')).toEqual({
      tone: 'warning',
      words: 'Unreachable',
    });
    expect(describeReplica({ isReachable: false, phase: null }, 'given-up').words).toBe('Unreachable');
  });
  it('says how far it is', () => {
    expect(describeReplica({ isReachable: true, phase: null }, 'prepare').words).toBe('Pending');
    expect(describeReplica({ isReachable: true, phase: 'done' }, 'change')).toEqual({ tone: 'ok', words: 'Running' });
    expect(describeReplica({ isReachable: true, phase: 'aborted' }, 'given-up').words).toBe('Unchanged');
  });
});

describe('titleOf', () => {
  it('tells a restore at each stage', () => {
    expect(titleOf(restoreOf('preparing', []))).toBe(`Restoring the cluster from ${SNAPSHOT}`);
    expect(titleOf(restoreOf('done', []))).toBe(`The cluster was restored from ${SNAPSHOT}`);
    expect(titleOf(restoreOf('aborted', []))).toBe('The restore was aborted, and no data was changed');
  });
  it('tells an undo at each stage', () => {
    const undo = { kind: 'undo', name: null } as const;
    expect(titleOf(restoreOf('committed', [], undo))).toBe('Undoing the restore');
    expect(titleOf(restoreOf('done', [], undo))).toBe('The restore was undone');
    expect(titleOf(restoreOf('aborted', [], undo))).toBe('The undo was aborted, and no data was changed');
  });
});

describe('what came of it', () => {
  it('says how long it took, as far as it is known', () => {
    expect(tookOf(restoreOf('done', []))).toBe('8 s');
    expect(tookOf(restoreOf('preparing', [], { steps: [] }))).toBe('0 s');
  });
  it('says what was counted', () => {
    const counts = { kinds: 1, records: 3, differences: [] };
    expect(describeCounted({ counts: null })).toBeNull();
    expect(describeCounted({ counts })).toBe('Restored 3 records of 1 type. All record counts match the backup.');
    const odd = { ...counts, differences: [{ kind: 'jobs', inSnapshot: 4, restored: 3 }] };
    expect(describeCounted({ counts: odd })).toBe(
      'Restored 3 records of 1 type. The record count differs from the backup for 1 type.',
    );
  });
});

describe('what a plan says', () => {
  it('shows the kinds that change, and those of which nobody can say', () => {
    const same = { kind: 'ca', inSnapshot: 1, now: 1, lost: 0, returning: 0 };
    const edited = { kind: 'access', inSnapshot: 4, now: 4, lost: 1, returning: 0 };
    const unknown = { kind: 'jobs', inSnapshot: 4, now: 4, lost: null, returning: null };
    expect(changingKinds(planOf({ changes: [same, edited, unknown] })).map(({ kind }) => kind)).toEqual([
      'access',
      'jobs',
    ]);
  });
  it('puts first what needs attention', () => {
    const check = (outcome: 'passed' | 'warning' | 'failed') => ({
      check: outcome,
      replica: null,
      outcome,
      detail: '',
      fix: null,
    });
    expect(sortFindings([check('passed'), check('warning'), check('failed')]).map(({ outcome }) => outcome)).toEqual([
      'failed',
      'warning',
      'passed',
    ]);
  });
  it('names a replica, or what was looked at', () => {
    expect(nameCheck({ check: 'replica', replica: 'r2' })).toBe('r2');
    expect(nameCheck({ check: 'ca', replica: null })).toBe('Cluster CA');
    expect(nameCheck({ check: 'later', replica: null })).toBe('later');
  });
});
