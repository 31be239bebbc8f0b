import type { RecordRestore, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { RecordRestores } from './record-restore';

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
  refusedKinds: [],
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

let asked: unknown[];
let seeds: string[];
const port: RecordRestores = {
  plan: async (input) => {
    asked.push(input);
    return plan;
  },
  apply: async (input, { actor, once }) => {
    asked.push({ ...input, by: actor.name });
    seeds.push(once.seed('x').toString('hex'));
    if (input.revision === '1')
      throw new AppError('STALE_EDIT', {
        message: 'schedules/a changed',
        data: { restoreId: ID, written: 3, planned: 9 },
      });
    return { restore, counts: { equal: 0, refused: 0 } };
  },
  undo: async (input) => {
    asked.push(input);
    return { restore: { ...restore, undone: 1, undoUntil: null }, skipped: [] };
  },
  list: async () => ({ restores: [restore] }),
};

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic({ fake: fakeServices({ recordRestore: port }) });
});
afterAll(() => served?.close());
beforeEach(() => {
  asked = [];
  seeds = [];
});
const post = (path: string, body: unknown) =>
  fetch(`${served.url}/v1/${path}`, {
    method: 'POST',
    headers: { ...asAdmin, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });

describe('putting records back over REST', () => {
  it('plans by paths or by prefix, never by both or neither', async () => {
    const planned = await post(`backups/${NAME}/records/restore-plan`, { paths: ['schedules/a'] });
    expect([planned.status, await planned.json()]).toEqual([200, plan]);
    expect((await post(`backups/${NAME}/records/restore-plan`, { prefix: 'schedules/' })).status).toBe(200);
    expect(asked).toEqual([
      { name: NAME, paths: ['schedules/a'] },
      { name: NAME, prefix: 'schedules/' },
    ]);
    for (const body of [{}, { paths: ['a'], prefix: 'b' }, { paths: [] }, { prefix: '' }, { paths: ['a'], more: 1 }])
      expect([body, (await post(`backups/${NAME}/records/restore-plan`, body)).status]).toEqual([body, 400]);
    expect((await post('backups/yesterday/records/restore-plan', { paths: ['a'] })).status).toBe(400);
  });

  it('applies at the revision of the plan, and says who asked', async () => {
    const done = await post(`backups/${NAME}/records/restore`, { paths: ['schedules/a'], revision: '12' });
    expect([done.status, await done.json()]).toEqual([200, { restore, counts: { equal: 0, refused: 0 } }]);
    expect(asked).toMatchObject([{ name: NAME, paths: ['schedules/a'], revision: '12', by: expect.any(String) }]);
    expect(seeds[0]).toMatch(/^[0-9a-f]{64}$/);
    expect((await post(`backups/${NAME}/records/restore`, { paths: ['schedules/a'] })).status).toBe(400);
  });

  it('says how far it came when it was stopped', async () => {
    const stopped = await post(`backups/${NAME}/records/restore`, { prefix: 'schedules/', revision: '1' });
    expect([stopped.status, await stopped.json()]).toMatchObject([
      412,
      { code: 'STALE_EDIT', data: { restoreId: ID, written: 3, planned: 9 } },
    ]);
  });

  it('lists and undoes', async () => {
    const listed = await fetch(`${served.url}/v1/record-restores`, { headers: asAdmin });
    expect(await listed.json()).toEqual({ restores: [restore] });
    expect(await (await post(`record-restores/${ID}/undo`, {})).json()).toMatchObject({
      restore: { undone: 1 },
      skipped: [],
    });
    await post(`record-restores/${ID}/undo`, { skipChanged: true });
    expect(asked).toEqual([
      { id: ID, skipChanged: false },
      { id: ID, skipChanged: true },
    ]);
    expect((await post('record-restores/nothing/undo', {})).status).toBe(400);
  });
});
