import { expect, it } from 'vitest';
import type { VmBackupRecord } from '../resources/definitions/vm-backup';
import { createBackupRecord } from './testing/backup-record';
import { findVerifiedBackup } from './verification';

const passed = { at: '', outcome: 'passed', message: '', consoleText: '' } as const;

it.each<[string, Partial<VmBackupRecord>, number]>([
  ['the latest verified backup', {}, 2],
  ['a backup with an inconclusive boot test', { verification: { ...passed, outcome: 'inconclusive' } }, 2],
  ['no unverified backup', { verification: null }, 1],
  ['no failed backup', { verification: { ...passed, outcome: 'failed' } }, 1],
  ['no corrupt backup', { damage: { at: '', reason: 'missing-data' } }, 1],
  ['no repaired backup', { damage: null }, 1],
  ['no deleted backup', { phase: 'deleted' }, 1],
  ['no backup of another repository', { repository: 'another' }, 1],
])('a verification relies on %s', (_, overrides, expectedDay) => {
  const create = (day: number, changes = {}) => createBackupRecord(day, { verification: passed, ...changes });
  const backups = [create(1), create(2, overrides), create(3)];
  expect(findVerifiedBackup(backups, create(3))?.id).toBe(create(expectedDay).id);
});
