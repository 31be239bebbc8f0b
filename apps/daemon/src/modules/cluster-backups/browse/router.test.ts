// Tests the REST routes for browsing backups, with a real HTTP server and a fake service.

import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { BrowseService } from './browse';

const NAME = 'quorate-20260606T031500Z.db';
const OTHER = 'quorate-20260607T031500Z.db';
const side = (name: string) => ({ name, revision: '9' });
const head: RecordHead = {
  path: 'access/setup',
  kind: 'access/setup',
  sizeBytes: 3,
  createRevision: '1',
  modRevision: '2',
  isLeased: false,
};
const record = (overrides: Partial<SnapshotRecord> = {}): SnapshotRecord => ({
  ...head,
  form: 'json',
  value: { sha256: '[redacted]' },
  problem: null,
  isRedacted: true,
  ...overrides,
});

let calls: unknown[];
const fakeService: BrowseService = {
  kinds: async (name) => ({
    snapshot: side(name),
    kinds: [{ kind: 'access/setup', family: 'access', records: 1, bytes: null, isInternal: false }],
  }),
  list: async (input) => {
    calls.push(input);
    return { snapshot: side(input.name), records: [head], searched: 1, nextCursor: head.path };
  },
  show: async ({ name }, { secrets }) => ({
    snapshot: side(name),
    record: secrets ? record({ value: { sha256: 'ab' }, isRedacted: false }) : record(),
  }),
  diff: async (input) => {
    calls.push(input);
    if (input.cursor === 'old') throw new AppError('STALE_EDIT', { message: 'forgotten' });
    const difference = { path: head.path, kind: head.kind, change: 'removed' as const, before: head, after: null };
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
    fields: [{ field: '', before: 1 }],
  }),
  lastSeen: async (input) => {
    calls.push(input);
    throw new AppError('SNAPSHOT_NOT_LOCAL', { message: 'n2 has one', data: { replicas: ['n2'] } });
  },
};

let server: ServedPublic;
beforeAll(async () => {
  server = await servePublic({ fake: fakeServices({ browse: fakeService }) });
});
afterAll(() => server?.close());
beforeEach(() => {
  calls = [];
});
const get = (path: string) => fetch(`${server.url}/v1/backups/${path}`, { headers: asAdmin });

describe('the backup browser REST API', () => {
  it('counts kinds, and lists records with default parameters', async () => {
    expect(await (await get(`${NAME}/records/kinds`)).json()).toMatchObject({
      kinds: [{ kind: 'access/setup', bytes: null }],
    });
    expect(await (await get(`${NAME}/records`)).json()).toMatchObject({ records: [head], nextCursor: head.path });
    await get(`${NAME}/records?prefix=access%2F&text=x&limit=5&cursor=access%2Fa`);
    expect(calls).toEqual([
      { name: NAME, prefix: '', limit: 50 },
      { name: NAME, prefix: 'access/', text: 'x', limit: 5, cursor: 'access/a' },
    ]);
  });

  it('redacts secrets in a GET request and reveals them in a POST request', async () => {
    expect(await (await get(`${NAME}/records/value?path=access%2Fsetup`)).json()).toMatchObject({
      record: { value: { sha256: '[redacted]' } },
    });
    const revealed = await fetch(`${server.url}/v1/backups/${NAME}/records/reveal`, {
      method: 'POST',
      headers: { ...asAdmin, 'content-type': 'application/json' },
      body: JSON.stringify({ path: 'access/setup' }),
    });
    expect([revealed.status, await revealed.json()]).toMatchObject([
      200,
      { record: { value: { sha256: 'ab' }, isRedacted: false } },
    ]);
  });

  it('compares with the live store by default', async () => {
    expect(await (await get(`${NAME}/diff?change=removed&includeInternal=true`)).json()).toMatchObject({
      after: { name: 'live' },
      differences: [{ change: 'removed' }],
    });
    await get(`${NAME}/diff?against=${OTHER}`);
    expect(calls).toEqual([
      { name: NAME, against: 'live', prefix: '', change: 'removed', includeInternal: true, limit: 50 },
      { name: NAME, against: OTHER, prefix: '', includeInternal: false, limit: 50 },
    ]);
    expect(await (await get(`${NAME}/diff/record?path=access%2Fsetup`)).json()).toMatchObject({
      fields: [{ field: '', before: 1 }],
    });
  });

  it('maps service errors and invalid input to HTTP status codes', async () => {
    const elsewhere = await get(`${NAME}/records/last-seen?path=a`);
    expect([elsewhere.status, await elsewhere.json()]).toMatchObject([
      409,
      { code: 'SNAPSHOT_NOT_LOCAL', data: { replicas: ['n2'] } },
    ]);
    expect(calls).toEqual([{ name: NAME, path: 'a', limit: 5 }]);
    expect((await get(`${NAME}/diff?cursor=old`)).status).toBe(412);
    for (const path of [
      `not-a-name/records`,
      `${NAME}/diff?against=yesterday`,
      `${NAME}/records?limit=0`,
      `${NAME}/records/value`,
      `${NAME}/diff?change=moved`,
    ])
      expect([path, (await get(path)).status]).toEqual([path, 400]);
  });
});
