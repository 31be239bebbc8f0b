import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { AppError } from '@quorate/core/errors/app-error';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import type { Browse } from '@quorate/daemon/modules/backup/browse/browse';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const NAME = 'quorate-20260606T031500Z.db';
const OTHER = 'quorate-20260607T031500Z.db';
const side = (name: string) => ({ name, revision: '9' });
const head = (at: string): RecordHead => ({
  path: at,
  kind: 'schedules',
  sizeBytes: 3,
  createRevision: '1',
  modRevision: '2',
  isLeased: false,
});
const record = (part: Partial<SnapshotRecord> = {}): SnapshotRecord => ({
  ...head('schedules/a'),
  form: 'json',
  value: { sha256: '[redacted]' },
  problem: null,
  isRedacted: true,
  ...part,
});

let directory: string;
let socket: AdminSocket;
let asked: unknown[];
const browse: Browse = {
  kinds: async (name) => ({
    snapshot: side(name),
    kinds: [{ kind: 'schedules', family: 'schedules', records: 2, bytes: 10, isInternal: false }],
  }),
  list: async (input) => {
    asked.push(input);
    const isFirst = input.cursor === undefined;
    return {
      snapshot: side(input.name),
      records: [head(isFirst ? 'schedules/a' : 'schedules/b')],
      searched: 1,
      nextCursor: isFirst ? 'schedules/a' : null,
    };
  },
  show: async ({ name }, { secrets }) => ({
    snapshot: side(name),
    record: secrets ? record({ value: { sha256: 'ab' }, isRedacted: false }) : record(),
  }),
  diff: async (input) => {
    asked.push(input);
    const difference = {
      path: 'schedules/a',
      kind: 'schedules',
      change: 'removed' as const,
      before: head('schedules/a'),
      after: null,
    };
    return {
      before: side(input.name),
      after: side(input.against),
      differences: [difference],
      searched: 3,
      nextCursor: null,
    };
  },
  compare: async ({ name, against }) => ({
    before: side(name),
    after: side(against),
    records: { before: record(), after: null },
    fields: [{ field: 'queue', before: 'mail' }],
  }),
  lastSeen: async (input) => {
    asked.push(input);
    if (input.name === OTHER)
      throw new AppError('SNAPSHOT_NOT_LOCAL', { message: 'this replica has no copy; n2 has one' });
    return {
      found: { name: input.name, record: head(input.path) },
      searched: [{ name: input.name, outcome: 'there' }],
      nextName: null,
    };
  },
};

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  asked = [];
  const services = fakeServices({ browse });
  socket = await createAdminSocket({
    services: () => services,
    local: { restart: () => undefined, state: () => ({}) as never },
    logger: silentLogger,
  });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const backup = (...args: string[]) => runCommand(['--socket', path.join(directory, 's'), 'backup', ...args]);

describe('quorate backup browse', () => {
  it('shows kinds, then records, then one of them', async () => {
    expect((await backup('browse', NAME)).out).toMatch(/schedules +2 +10 B/);
    const listed = await backup('browse', NAME, '--prefix', 'schedules/', '--all');
    expect(listed.out).toMatch(/schedules\/a[\s\S]*schedules\/b/);
    expect(asked).toEqual([
      { name: NAME, prefix: 'schedules/', limit: 200 },
      { name: NAME, prefix: 'schedules/', limit: 200, cursor: 'schedules/a' },
    ]);
    expect((await backup('browse', NAME, '--text', 'x', '--limit', '7')).status).toBe(0);
    expect(asked.at(-1)).toEqual({ name: NAME, prefix: '', text: 'x', limit: 7 });
    expect((await backup('browse', NAME, '--record', 'schedules/a')).out).toContain('"sha256": "[redacted]"');
  });

  it('shows secrets only when it is told to', async () => {
    const { out } = await backup('browse', NAME, '--record', 'schedules/a', '--secrets', '--json');
    expect(JSON.parse(out)).toMatchObject({ record: { value: { sha256: 'ab' } } });
  });

  it('names a snapshot that cannot be one', async () => {
    expect(await backup('browse', 'yesterday')).toMatchObject({
      status: 64,
      err: expect.stringContaining('quorate-<UTC time>-<digits>.db'),
    });
  });
});

describe('quorate backup diff', () => {
  it('compares with the live store, or with another snapshot', async () => {
    expect((await backup('diff', NAME)).out).toContain('- schedules/a');
    await backup('diff', NAME, OTHER, '--prefix', 'schedules/', '--change', 'removed', '--internal');
    expect(asked).toEqual([
      { name: NAME, against: 'live', prefix: '', includeInternal: false, limit: 50 },
      { name: NAME, against: OTHER, prefix: 'schedules/', change: 'removed', includeInternal: true, limit: 50 },
    ]);
    expect((await backup('diff', NAME, '--record', 'schedules/a')).out).toContain('queue\n  - "mail"');
    expect((await backup('diff', NAME, '--change', 'moved')).status).toBe(64);
  });
});

describe('quorate backup find', () => {
  it('says which snapshot still has a record', async () => {
    const found = await backup('find', NAME, 'schedules/a', '--limit', '9');
    expect(found.out).toContain(`quorate backup browse ${NAME} --record schedules/a`);
    expect(asked).toEqual([{ name: NAME, path: 'schedules/a', limit: 9 }]);
    expect(await backup('find', NAME, 'schedules/a', '--limit', '99')).toMatchObject({
      status: 64,
      err: expect.stringContaining('--limit'),
    });
    expect(await backup('find', OTHER, 'schedules/a')).toMatchObject({
      status: 65,
      err: expect.stringContaining('n2 has one'),
    });
  });
});
