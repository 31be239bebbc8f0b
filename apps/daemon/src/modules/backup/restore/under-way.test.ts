import { RESTORE_PHASES } from '@quorate/core/restore/operation';
import { describe, expect, it } from 'vitest';
import { RESTORE_ID, restoreRecord } from './testing/records';
import { dataSince, restoreUnderWay } from './under-way';

describe('since when the data are served', () => {
  const steps = [
    { atMs: 5, text: 'preparing' },
    { atMs: 9, text: 'the data have changed places' },
  ];

  it('is since the last step of what put them in place', () => {
    expect((['switched', 'done'] as const).map((phase) => dataSince(restoreRecord({}, { phase, steps })))).toEqual([
      9, 9,
    ]);
  });

  it('is ever since, where nothing was put in place', () => {
    expect(dataSince(null)).toBe(0);
    expect(
      (['prepared', 'committed', 'aborted'] as const).map((phase) => dataSince(restoreRecord({}, { phase, steps }))),
    ).toEqual([0, 0, 0]);
    expect(dataSince(restoreRecord({}, { phase: 'done' }))).toBe(0);
  });
});

describe('what the cluster is told of a restore', () => {
  it('names it for as long as it is not over on this replica', () => {
    const shown = RESTORE_PHASES.filter((phase) => restoreUnderWay(restoreRecord({}, { phase })) !== null);
    expect(shown).toEqual(['preparing', 'prepared', 'committed', 'switched', 'failed', 'returning']);
    expect(restoreUnderWay(null)).toBeNull();
  });

  it('says which snapshot, who was asked and when', () => {
    expect(restoreUnderWay(restoreRecord({ beganAtMs: 5 }))).toEqual({
      id: RESTORE_ID,
      name: 'quorate-20260606T031500Z.db',
      phase: 'prepared',
      coordinator: 'n0',
      beganAtMs: 5,
    });
  });

  it('has no snapshot for an undo', () => {
    expect(restoreUnderWay(restoreRecord({ kind: 'undo', undoes: 'ffeeddccbbaa9988', source: null }))?.name).toBeNull();
  });
});
