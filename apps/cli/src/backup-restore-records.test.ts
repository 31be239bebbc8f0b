// Tests restoring individual records from a backup, against the daemon's admin socket with a fake service.

import type { PlannedRecord, RecordRestore, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordRestoreService } from '@quorate/daemon/modules/cluster-restore/record-restore/record-restore';
import { beforeEach, describe, expect, it } from 'vitest';
import { useStubReplica } from './testing/stub-replica';
import { formatRecordRestorePlan, formatRecordRestores } from './view/record-restore';

const NAME = 'quorate-20260606T031500Z.db';
const ID = 'a'.repeat(32);
const record = (recordPath: string, overrides: Partial<PlannedRecord> = {}): PlannedRecord => ({
  path: recordPath,
  kind: 'schedules',
  action: 'create',
  reason: null,
  fields: [],
  snapshotRevision: '3',
  liveRevision: null,
  ...overrides,
});
const plan: RecordRestorePlan = {
  snapshot: { name: NAME, revision: '9' },
  live: { name: 'live', revision: '12' },
  counts: { create: 1, change: 1, equal: 4, refused: 1 },
  records: [
    record('schedules/gone'),
    record('schedules/a', { action: 'change', fields: ['timing.cron', 'isPaused'] }),
    record('schedules/\u001bb', { action: 'refused', reason: 'is not in the snapshot' }),
  ],
  rejectedKinds: [{ kind: 'access/sessions', records: 2, reason: 'never' }],
  onlyLive: 3,
};
const restore: RecordRestore = {
  id: ID,
  snapshot: NAME,
  selection: 'schedules/*',
  by: 'ada',
  at: '2026-06-06T03:15:00.000Z',
  planned: 2,
  written: 2,
  undone: 0,
  undoUntil: '2026-06-07T03:15:00.000Z',
};

let requests: unknown[];
const recordRestoreService: RecordRestoreService = {
  plan: async (input) => {
    requests.push(['plan', input]);
    return plan;
  },
  apply: async (input) => {
    requests.push(['apply', input]);
    return { restore, counts: { equal: 4, refused: 1 } };
  },
  undo: async (input) => {
    requests.push(['undo', input]);
    if (!input.skipChanged)
      throw new AppError('STALE_EDIT', {
        message: 'schedules/a changed since',
        hint: 'Undo the others: --skip-changed',
      });
    return { restore: { ...restore, undone: 1, undoUntil: null }, skipped: ['schedules/a'] };
  },
  list: async () => ({ restores: [restore] }),
};

const replica = useStubReplica();
beforeEach(() => {
  requests = [];
  replica.services = { recordRestore: recordRestoreService };
});
const backup = (...args: string[]) => replica.run(['cluster', 'backup', ...args]);

describe('quorate cluster backup restore-records', () => {
  it('restores the records under each specified prefix', async () => {
    const { status } = await backup(
      'restore-records',
      NAME,
      '--prefix',
      'schedules/',
      '--prefix',
      'access/users/',
      '--yes',
    );
    expect(status).toBe(0);
    const applied = requests.filter((request) => Array.isArray(request) && request[0] === 'apply');
    expect(applied).toEqual([
      ['apply', expect.objectContaining({ prefix: 'schedules/' })],
      ['apply', expect.objectContaining({ prefix: 'access/users/' })],
    ]);
  });

  it('prints the plan and changes nothing with --dry-run', async () => {
    const { out } = await backup('restore-records', NAME, '--prefix', 'schedules/', '--dry-run');
    expect(out).toBe(formatRecordRestorePlan(plan));
    expect(out).toContain(
      '+ schedules/gone\n~ schedules/a  timing.cron, isPaused\n! schedules/ b  is not in the snapshot\n',
    );
    expect(out).toContain('! access/sessions: 2 records cannot be restored: never\n');
    expect(out).toContain('1 to create (+), 1 to update (~), 4 unchanged, 1 rejected (!), 3 not in the backup (kept)');
    expect(requests).toEqual([['plan', { name: NAME, prefix: 'schedules/' }]]);
    expect(JSON.parse((await backup('restore-records', NAME, '--path', 'a', 'b', '--dry-run', '--json')).out)).toEqual(
      plan,
    );
    expect(requests.at(-1)).toEqual(['plan', { name: NAME, paths: ['a', 'b'] }]);
  });

  it('requires confirmation and applies the plan at the revision that it showed', async () => {
    expect(await backup('restore-records', NAME, '--path', 'schedules/gone')).toMatchObject({
      status: 64,
      err: expect.stringContaining('--yes'),
    });
    expect(requests).toEqual([['plan', { name: NAME, paths: ['schedules/gone'] }]]);
    const { out } = await backup('restore-records', NAME, '--path', 'schedules/gone', '--yes');
    expect(out).toContain(
      `Restored 2 records (4 unchanged, 1 rejected).\nTo undo this within 24 hours, run: quorate cluster backup restore-records --undo ${ID}\n`,
    );
    expect(requests.at(-1)).toEqual(['apply', { name: NAME, paths: ['schedules/gone'], revision: '12' }]);
  });

  it('requires exactly one of --path and --prefix', async () => {
    expect(await backup('restore-records', NAME)).toMatchObject({
      status: 64,
      err: expect.stringContaining('one of --path and --prefix'),
    });
    expect((await backup('restore-records', NAME, '--path', 'a', '--prefix', 'b')).status).toBe(64);
    expect(requests).toEqual([]);
  });
});

describe('quorate cluster backup restore-records --undo', () => {
  it('lists the restores that can be undone', async () => {
    expect((await backup('restore-records', '--undo')).out).toMatch(/schedules\/\* +quorate-20260606T031500Z\.db +ada/);
    expect(
      formatRecordRestores([{ ...restore, written: 1, undoUntil: null }], Date.parse(restore.at) + 60_000),
    ).toMatch(/1 of 2 +0 +no/);
    expect(formatRecordRestores([restore], Date.parse(restore.at) + 60_000)).toContain('expires in 23 h 59 min');
    expect(formatRecordRestores([], 0)).toContain('No records were restored');
  });

  it('undoes a restore, and skips modified records with --skip-changed', async () => {
    expect(await backup('restore-records', '--undo', ID)).toMatchObject({
      status: 75,
      err: expect.stringContaining('--skip-changed'),
    });
    const { out } = await backup('restore-records', '--undo', ID, '--skip-changed');
    expect(out).toBe(
      `Reverted 1 of 2 records restored from ${NAME}.\n! schedules/a  skipped (modified after the restore)\n`,
    );
    expect(requests).toEqual([
      ['undo', { id: ID, skipChanged: false }],
      ['undo', { id: ID, skipChanged: true }],
    ]);
  });
});
