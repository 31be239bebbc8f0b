import { describe, expect, it } from 'vitest';
import { describeDeletion } from './describe-deletion';
import { copyOf, snapshotAt } from './testing/snapshots';

const newest = snapshotAt('2026-11-21T03:15:00.000Z');
const older = snapshotAt('2026-11-20T03:15:00.000Z');

describe('describeDeletion', () => {
  it('wants a word for one of many, and says what is left', () => {
    expect(describeDeletion(older, [newest, older], Date.now())).toEqual({
      consequences: [
        'The backup file and its manifest will be permanently deleted from r1.',
        '1 verified backup will remain. The latest is quorate-20261121T031500Z.db.',
      ],
      word: 'delete',
      force: false,
    });
  });

  it('wants the whole name for the newest verified one', () => {
    const plan = describeDeletion(newest, [newest, older], Date.now());
    expect(plan).toMatchObject({ word: newest.name, force: true });
    expect(plan.consequences).toContain('This is the latest verified backup.');
  });

  it('says that nothing proven is left, also when the list is not there yet', () => {
    expect(describeDeletion(newest, [], Date.now()).consequences).toContain('No verified backups will remain.');
    expect(describeDeletion(newest, [], Date.now()).force).toBe(true);
  });

  it('does not count what was imported or failed as something to fall back to', () => {
    const failed = snapshotAt('2026-11-19T03:15:00.000Z', { state: 'failed' });
    const foreign = snapshotAt('2026-11-18T03:15:00.000Z', { isOfThisCluster: false });
    expect(describeDeletion(newest, [newest, failed, foreign], Date.now()).consequences).toContain(
      'No verified backups will remain.',
    );
    expect(describeDeletion(foreign, [newest, foreign], Date.now())).toMatchObject({ word: 'delete', force: false });
  });

  it('says where a copy goes only later', () => {
    const spread = snapshotAt('2026-11-20T03:15:00.000Z', {
      copies: [copyOf('r1'), copyOf('r2', { isReachable: false, copiedFrom: 'r1' })],
    });
    expect(describeDeletion(spread, [newest, spread], Date.now()).consequences).toContain(
      'r2 is offline. Its copy will be deleted when it reconnects.',
    );
  });
});
