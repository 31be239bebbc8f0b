// Tests the REST routes for restoring individual records, with a real HTTP server and a fake service.

import type { RecordRestore, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { RecordRestoreService } from './record-restore';

const NAME = 'quorate-20260606T031500Z.db';
const ID = 'a'.repeat(32);
const plan: RecordRestorePlan = {
  snapshot: { name: NAME, revision: '9' },
  live: { name: 'live', revision: '12' },
  counts: { create: 1, change: 0, equal: 0, refused: 0 },
  records: [
    {
      path: 'schedules/a',
      kind: 'schedules',
      action: 'create',
      reason: null,
      fields: [],
      snapshotRevision: '3',
      liveRevision: null,
    },
  ],
  rejectedKinds: [],
  onlyLive: 0,
};
const restore: RecordRestore = {
  id: ID,
  snapshot: NAME,
  selection: 'schedules/a',
  by: 'ada',
  at: '2026-06-06T03:15:00.000Z',
  planned: 1,
  written: 1,
  undone: 0,
  undoUntil: '2026-06-07T03:15:00.000Z',
};

let calls: unknown[];
let seeds: string[];
const fakeService: RecordRestoreService = {
  plan: async (input) => {
    calls.push(input);
    return plan;
  },
  apply: async (input, { actor, idempotency }) => {
    calls.push({ ...input, by: actor.name });
    seeds.push(idempotency.seed('x').toString('hex'));
    if (input.revision === '1')
      throw new AppError('STALE_EDIT', {
        message: 'schedules/a changed',
        data: { restoreId: ID, written: 3, planned: 9 },
      });
    return { restore, counts: { equal: 0, refused: 0 } };
  },
  undo: async (input) => {
    calls.push(input);
    return { restore: { ...restore, undone: 1, undoUntil: null }, skipped: [] };
  },
  list: async () => ({ restores: [restore] }),
};

let server: ServedPublic;
beforeAll(async () => {
  server = await servePublic({ fake: fakeServices({ recordRestore: fakeService }) });
});
afterAll(() => server?.close());
beforeEach(() => {
  calls = [];
  seeds = [];
});
const post = (path: string, body: unknown) =>
  fetch(`${server.url}/v1/${path}`, {
    method: 'POST',
    headers: { ...asAdmin, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });

describe('the record restore REST API', () => {
  it('requires either paths or a prefix for a plan, but not both', async () => {
    const planned = await post(`backups/${NAME}/records/restore-plan`, { paths: ['schedules/a'] });
    expect([planned.status, await planned.json()]).toEqual([200, plan]);
    expect((await post(`backups/${NAME}/records/restore-plan`, { prefix: 'schedules/' })).status).toBe(200);
    expect(calls).toEqual([
      { name: NAME, paths: ['schedules/a'] },
      { name: NAME, prefix: 'schedules/' },
    ]);
    for (const body of [{}, { paths: ['a'], prefix: 'b' }, { paths: [] }, { prefix: '' }, { paths: ['a'], more: 1 }])
      expect([body, (await post(`backups/${NAME}/records/restore-plan`, body)).status]).toEqual([body, 400]);
    expect((await post('backups/yesterday/records/restore-plan', { paths: ['a'] })).status).toBe(400);
  });

  it("passes the plan's revision and the requester to the service", async () => {
    const done = await post(`backups/${NAME}/records/restore`, { paths: ['schedules/a'], revision: '12' });
    expect([done.status, await done.json()]).toEqual([200, { restore, counts: { equal: 0, refused: 0 } }]);
    expect(calls).toMatchObject([{ name: NAME, paths: ['schedules/a'], revision: '12', by: expect.any(String) }]);
    expect(seeds[0]).toMatch(/^[0-9a-f]{64}$/);
    expect((await post(`backups/${NAME}/records/restore`, { paths: ['schedules/a'] })).status).toBe(400);
  });

  it('returns the progress of a partial restore in the error', async () => {
    const stopped = await post(`backups/${NAME}/records/restore`, { prefix: 'schedules/', revision: '1' });
    expect([stopped.status, await stopped.json()]).toMatchObject([
      412,
      { code: 'STALE_EDIT', data: { restoreId: ID, written: 3, planned: 9 } },
    ]);
  });

  it('lists restores and undoes a restore', async () => {
    const listed = await fetch(`${server.url}/v1/record-restores`, { headers: asAdmin });
    expect(await listed.json()).toEqual({ restores: [restore] });
    expect(await (await post(`record-restores/${ID}/undo`, {})).json()).toMatchObject({
      restore: { undone: 1 },
      skipped: [],
    });
    await post(`record-restores/${ID}/undo`, { skipChanged: true });
    expect(calls).toEqual([
      { id: ID, skipChanged: false },
      { id: ID, skipChanged: true },
    ]);
    expect((await post('record-restores/nothing/undo', {})).status).toBe(400);
  });
});
