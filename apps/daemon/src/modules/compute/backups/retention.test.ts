import type { VerificationOutcome } from '@quorate/core/compute/backup-calls';
import { expect, it } from 'vitest';
import { findExpiredBackups, willExpireAnother } from './retention';
import type { ResticBackupRecord } from './store';
import { createBackupRecord } from './testing/backup-record';

const verified = (outcome: VerificationOutcome) => ({
  verification: { at: '', outcome, message: '', consoleText: '' },
});
const nightly = { policy: 'nightly' };
const scheduled = { takenBy: 'schedule:nightly' };

it.each<[string, Partial<ResticBackupRecord>[], number[]]>([
  ['counts the manual backups of all users together', [{ takenBy: 'bob' }, nightly, scheduled, {}], [1]],
  ['counts each policy separately', [{}, nightly, { policy: 'weekly' }, scheduled, nightly], [2]],
  ['counts the manual runs of a schedule separately', [scheduled, { takenBy: 'schedule:nightly/manual' }], []],
  ['counts each schedule separately', [{}, scheduled, { takenBy: 'schedule:weekly' }, scheduled], [2]],
  ['ignores copies', [{ copyOf: 'backup000009' }, {}], []],
  ['keeps the newest verified backup', [verified('passed'), verified('passed'), verified('inconclusive'), {}], [3, 1]],
  ['does not let failed backups displace others', [{}, {}, verified('failed'), verified('failed')], [3, 1]],
])('retention %s', (_, history, expiredDays) => {
  const backups = history.map((overrides, index) => createBackupRecord(index + 1, overrides));
  const latest = createBackupRecord(history.length, history.at(-1));
  const retention = { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  const expired = findExpiredBackups(backups, { latest, retention, nowMs: latest.takenAtMs });
  expect(expired.map(({ takenAtMs }) => new Date(takenAtMs).getUTCDate())).toEqual(expiredDays);
});

it('predicts whether a planned backup will replace an older backup', () => {
  const planned = createBackupRecord(2, { phase: 'taking', content: null });
  const backups = [createBackupRecord(1, verified('passed'))];
  const retention = { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  expect(willExpireAnother(planned, { backups, retention })).toBe(true);
  expect(willExpireAnother(planned, { backups, retention: { ...retention, newest: 2 } })).toBe(false);
});
