import { describe, expect, it } from 'vitest';
import { describeDeletion } from './describe-deletion';
import { createCopy, createSnapshot } from './testing/snapshots';

const newest = createSnapshot('2026-11-21T03:15:00.000Z');
const older = createSnapshot('2026-11-20T03:15:00.000Z');

describe('describeDeletion', () => {
  it('requires the word "delete" for an older backup and lists what remains', () => {
    expect(describeDeletion(older, [newest, older])).toEqual({
      consequences: [
        'The backup file and its manifest will be deleted from r1. You can undelete the backup during the recovery period, unless that period is set to 0.',
        '1 verified backup will remain. The latest is quorate-20261121T031500Z.db.',
      ],
      confirmationText: 'delete',
      force: false,
    });
  });

  it('requires the full name for the latest verified backup', () => {
    const plan = describeDeletion(newest, [newest, older]);
    expect(plan).toMatchObject({ confirmationText: newest.name, force: true });
    expect(plan.consequences).toContain('This is the latest verified backup.');
  });

  it('warns that no verified backup remains, even if the list has not loaded', () => {
    expect(describeDeletion(newest, []).consequences).toContain('No verified backups will remain.');
    expect(describeDeletion(newest, []).force).toBe(true);
  });

  it('does not count failed backups or backups of other clusters as remaining', () => {
    const failed = createSnapshot('2026-11-19T03:15:00.000Z', { state: 'failed' });
    const foreign = createSnapshot('2026-11-18T03:15:00.000Z', { isOfThisCluster: false });
    expect(describeDeletion(newest, [newest, failed, foreign]).consequences).toContain(
      'No verified backups will remain.',
    );
    expect(describeDeletion(foreign, [newest, foreign])).toMatchObject({
      confirmationText: 'delete',
      force: false,
    });
  });

  it('names the offline replicas whose copies will be deleted later', () => {
    const replicated = createSnapshot('2026-11-20T03:15:00.000Z', {
      copies: [createCopy('r1'), createCopy('r2', { isReachable: false, copiedFrom: 'r1' })],
    });
    expect(describeDeletion(replicated, [newest, replicated]).consequences).toContain(
      'r2 is offline. Its copy will be deleted when it reconnects.',
    );
  });
});
