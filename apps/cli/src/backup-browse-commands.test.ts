// Tests the commands that inspect the records in a cluster backup, against the daemon's admin socket with a fake browse
// service.

import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { AppError } from '@quorate/core/errors/app-error';
import type { BrowseService } from '@quorate/daemon/modules/cluster-backups/browse/browse';
import { beforeEach, describe, expect, it } from 'vitest';
import { useStubReplica } from './testing/stub-replica';

const NAME = 'quorate-20260606T031500Z.db';
const OTHER = 'quorate-20260607T031500Z.db';
const backupRef = (name: string) => ({ name, revision: '9' });
const recordHead = (recordPath: string): RecordHead => ({
  path: recordPath,
  kind: 'schedules',
  sizeBytes: 3,
  createRevision: '1',
  modRevision: '2',
  isLeased: false,
});
const record = (overrides: Partial<SnapshotRecord> = {}): SnapshotRecord => ({
  ...recordHead('schedules/a'),
  form: 'json',
  value: { sha256: '[redacted]' },
  problem: null,
  isRedacted: true,
  ...overrides,
});

let requests: unknown[];
const browse: BrowseService = {
  kinds: async (name) => ({
    snapshot: backupRef(name),
    kinds: [{ kind: 'schedules', family: 'schedules', records: 2, bytes: 10, isInternal: false }],
  }),
  list: async (input) => {
    requests.push(input);
    const isFirst = input.cursor === undefined;
    return {
      snapshot: backupRef(input.name),
      records: [recordHead(isFirst ? 'schedules/a' : 'schedules/b')],
      searched: 1,
      nextCursor: isFirst ? 'schedules/a' : null,
    };
  },
  show: async ({ name }, { secrets }) => ({
    snapshot: backupRef(name),
    record: secrets ? record({ value: { sha256: 'ab' }, isRedacted: false }) : record(),
  }),
  diff: async (input) => {
    requests.push(input);
    const difference = {
      path: 'schedules/a',
      kind: 'schedules',
      change: 'removed' as const,
      before: recordHead('schedules/a'),
      after: null,
    };
    return {
      before: backupRef(input.name),
      after: backupRef(input.against),
      differences: [difference],
      searched: 3,
      nextCursor: null,
    };
  },
  compare: async ({ name, against }) => ({
    before: backupRef(name),
    after: backupRef(against),
    records: { before: record(), after: null },
    fields: [{ field: 'queue', before: 'mail' }],
  }),
  lastSeen: async (input) => {
    requests.push(input);
    if (input.name === OTHER)
      throw new AppError('SNAPSHOT_NOT_LOCAL', { message: 'this host has no copy; n2 has one' });
    return {
      found: { name: input.name, record: recordHead(input.path) },
      searched: [{ name: input.name, outcome: 'found' }],
      nextName: null,
    };
  },
};

const replica = useStubReplica();
beforeEach(() => {
  requests = [];
  replica.services = { browse };
});
const backup = (...args: string[]) => replica.run(['cluster', 'backup', ...args]);

describe('quorate cluster backup browse', () => {
  it('lists record kinds, lists records, and shows one record', async () => {
    expect((await backup('browse', NAME)).out).toMatch(/schedules +2 +10 B/);
    const listed = await backup('browse', NAME, '--prefix', 'schedules/', '--all');
    expect(listed.out).toMatch(/schedules\/a[\s\S]*schedules\/b/);
    expect(requests).toEqual([
      { name: NAME, prefix: 'schedules/', limit: 200 },
      { name: NAME, prefix: 'schedules/', limit: 200, cursor: 'schedules/a' },
    ]);
    expect((await backup('browse', NAME, '--text', 'x', '--limit', '7')).status).toBe(0);
    expect(requests.at(-1)).toEqual({ name: NAME, prefix: '', text: 'x', limit: 7 });
    expect((await backup('browse', NAME, '--record', 'schedules/a')).out).toContain('"sha256": "[redacted]"');
  });

  it('shows secrets with --secrets', async () => {
    const { out } = await backup('browse', NAME, '--record', 'schedules/a', '--secrets', '--json');
    expect(JSON.parse(out)).toMatchObject({ record: { value: { sha256: 'ab' } } });
  });

  it('rejects an invalid backup name', async () => {
    expect(await backup('browse', 'yesterday')).toMatchObject({
      status: 64,
      err: expect.stringContaining('quorate-<UTC time>-<digits>.db'),
    });
  });
});

describe('quorate cluster backup diff', () => {
  it('compares a backup with the live data or with another backup', async () => {
    expect((await backup('diff', NAME)).out).toContain('- schedules/a');
    await backup('diff', NAME, OTHER, '--prefix', 'schedules/', '--change', 'removed', '--internal');
    expect(requests).toEqual([
      { name: NAME, against: 'live', prefix: '', includeInternal: false, limit: 50 },
      { name: NAME, against: OTHER, prefix: 'schedules/', change: 'removed', includeInternal: true, limit: 50 },
    ]);
    expect((await backup('diff', NAME, '--record', 'schedules/a')).out).toContain('queue\n  - "mail"');
    expect((await backup('diff', NAME, '--change', 'moved')).status).toBe(64);
  });
});

describe('quorate cluster backup browse --find', () => {
  it('reports which backup still contains a record', async () => {
    const found = await backup('browse', '--find', NAME, 'schedules/a', '--limit', '9');
    expect(found.out).toContain(`quorate cluster backup browse ${NAME} --record schedules/a`);
    expect(requests).toEqual([{ name: NAME, path: 'schedules/a', limit: 9 }]);
    expect(await backup('browse', '--find', NAME, 'schedules/a', '--limit', '99')).toMatchObject({
      status: 64,
      err: expect.stringContaining('--limit'),
    });
    expect(await backup('browse', '--find', OTHER, 'schedules/a')).toMatchObject({
      status: 65,
      err: expect.stringContaining('n2 has one'),
    });
  });
});
