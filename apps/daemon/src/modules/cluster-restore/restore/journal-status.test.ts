import { RESTORE_PHASES } from '@quorate/core/cluster-restore/restore/operation';
import { describe, expect, it } from 'vitest';
import { describeRunningRestore, getDataSwitchTime, isSuperseded } from './journal-status';
import { RESTORE_ID, restoreRecord } from './testing/records';

describe('getDataSwitchTime', () => {
  const steps = [
    { atMs: 5, text: 'preparing' },
    { atMs: 9, text: 'the data have changed places' },
  ];

  it('returns the time of the last step after the data was switched', () => {
    expect(
      (['switched', 'done'] as const).map((phase) => getDataSwitchTime(restoreRecord({}, { phase, steps }))),
    ).toEqual([9, 9]);
  });

  it('returns 0 if no data was switched', () => {
    expect(getDataSwitchTime(null)).toBe(0);
    expect(
      (['prepared', 'committed', 'aborted'] as const).map((phase) =>
        getDataSwitchTime(restoreRecord({}, { phase, steps })),
      ),
    ).toEqual([0, 0, 0]);
    expect(getDataSwitchTime(restoreRecord({}, { phase: 'done' }))).toBe(0);
  });
});

describe('describeRunningRestore', () => {
  it('describes the restore until it has finished on this replica', () => {
    const shown = RESTORE_PHASES.filter((phase) => describeRunningRestore(restoreRecord({}, { phase })) !== null);
    expect(shown).toEqual(['preparing', 'prepared', 'committed', 'switched', 'failed', 'returning']);
    expect(describeRunningRestore(null)).toBeNull();
  });

  it('includes the backup name, the coordinator and the start time', () => {
    expect(describeRunningRestore(restoreRecord({ startedAtMs: 5 }))).toEqual({
      id: RESTORE_ID,
      name: 'quorate-20260606T031500Z.db',
      phase: 'prepared',
      coordinator: 'n0',
      startedAtMs: 5,
    });
  });

  it('has no backup name for an undo', () => {
    expect(
      describeRunningRestore(restoreRecord({ kind: 'undo', undoes: 'ffeeddccbbaa9988', source: null }))?.name,
    ).toBeNull();
  });
});

describe('isSuperseded', () => {
  it.each([
    ['done', 2, false],
    ['done', 3, true],
    ['aborted', 1, false],
    ['aborted', 2, true],
    ['switched', 3, false],
  ] as const)('for a restore to generation 2 that is %s, in generation %i, is %s', (phase, generation, expected) => {
    expect(isSuperseded(restoreRecord({}, { phase }), generation)).toBe(expected);
  });
});
