// Tests the REST routes for backups and snapshot files against a real HTTP server with a fake backup service.

import { Readable } from 'node:stream';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { OPERATOR_TOKEN } from '../../../api/testing/fake-access';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { ApiServices } from '../../../platform/rpc/services';

const NAME = 'quorate-20260606T031500Z.db';
const CONTENT = 'the whole content of a snapshot';
const asOperator = { authorization: `Bearer ${OPERATOR_TOKEN}` };
const snapshot: Snapshot = {
  name: NAME,
  origin: 'scheduled',
  takenAt: '2026-06-06T03:15:00.000Z',
  currentAt: '2026-06-06T03:15:00.000Z',
  sizeBytes: CONTENT.length,
  sha256: 'ab'.repeat(32),
  revision: '7',
  keys: null,
  isOfThisCluster: true,
  generation: 1,
  durationMs: 5,
  copies: [
    {
      replica: 'n1',
      copiedFrom: null,
      isReachable: true,
      verification: { state: 'pending', at: null, checks: [], restoreMs: null },
    },
  ],
  state: 'pending',
};
const manifest = {
  v: 1,
  name: NAME,
  takenAtMs: 1,
  origin: 'scheduled',
  sizeBytes: CONTENT.length,
  sha256: 'ab'.repeat(32),
  revision: '7',
  keys: null,
  cluster: null,
  versions: { quorate: '0', etcd: '3' },
  durationMs: 5,
  signature: null,
} as const;

const calls: unknown[] = [];
const requireTicket = (ticket: string): void => {
  if (ticket !== 'good') throw new AppError('FORBIDDEN', { message: 'this address is no longer good' });
};
const fakeBackups: ApiServices['backups'] = {
  list: async (input) => {
    calls.push(input);
    return { snapshots: [snapshot], nextCursor: NAME, total: 2 };
  },
  show: async () => snapshot,
  status: async () => ({
    replicas: [],
    newestVerifiedAgeMs: 5,
    newestOffHostAgeMs: null,
    targetAgeMs: 9,
    restoreMs: 3,
  }),
  create: async (input) => {
    calls.push(input);
    return { jobId: 'abcdefgh' };
  },
  verify: async (input) => {
    calls.push(input);
    return { jobId: 'abcdefgi' };
  },
  fetch: async (input) => {
    calls.push(input);
    return { jobId: 'abcdefgj' };
  },
  remove: async (input) => {
    calls.push(input);
    if (!input.force) throw new AppError('CONFLICT', { message: 'the newest verified one' });
    return { deleted: ['n1'], waiting: ['n2'] };
  },
  listDeleted: async () => ({ snapshots: [] }),
  undelete: async () => ({ restored: [], waiting: [] }),
  purge: async () => ({ purged: [] }),
  download: async (name) => ({
    file: `/v1/backups/${name}/file?ticket=good`,
    manifest: `/v1/backups/${name}/manifest?ticket=good`,
    sizeBytes: CONTENT.length,
    sha256: 'ab'.repeat(32),
    expiresAt: '2026-06-06T03:15:00.000Z',
  }),
  upload: async (name) => ({ file: `/v1/backups/${name}/file?ticket=good`, expiresAt: '2026-06-06T03:15:00.000Z' }),
  openFile: async ({ ticket, range }) => {
    requireTicket(ticket);
    const part = range === null ? CONTENT : CONTENT.slice(range.first, range.last + 1);
    return { stream: Readable.from([Buffer.from(part)]), sizeBytes: CONTENT.length, sha256: 'ab'.repeat(32) };
  },
  openManifest: async ({ ticket }) => {
    requireTicket(ticket);
    return manifest;
  },
  receive: async ({ name, ticket, sizeBytes }, content) => {
    requireTicket(ticket);
    let text = '';
    for await (const chunk of content) text += Buffer.from(chunk).toString();
    calls.push({ name, sizeBytes, text });
    return { name, sizeBytes: text.length, sha256: 'ab'.repeat(32), replica: 'n1' };
  },
};

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic({ fake: fakeServices({ backups: fakeBackups }) });
});
afterAll(() => served?.close());
beforeEach(() => {
  calls.length = 0;
});

const call = (method: string, path: string, body?: object, headers: Record<string, string> = asAdmin) =>
  fetch(`${served.url}/v1/backups${path}`, {
    method,
    headers: { ...headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });

describe('backups REST API', () => {
  it('lists backups, shows one backup and returns the status', async () => {
    expect(await (await call('GET', `?limit=3&cursor=${NAME}`)).json()).toMatchObject({
      snapshots: [{ name: NAME }],
      nextCursor: NAME,
    });
    expect(calls).toEqual([{ limit: 3, cursor: NAME }]);
    expect(await (await call('GET', `/${NAME}`)).json()).toMatchObject({ snapshot: { state: 'pending' } });
    expect(await (await call('GET', '/status')).json()).toMatchObject({
      status: { newestVerifiedAgeMs: 5, targetAgeMs: 9 },
    });
    expect((await call('GET', '/not-a-snapshot.db')).status).toBe(400);
  });

  it('starts snapshot and verification jobs and links to them', async () => {
    const created = await call('POST', '', {}, asOperator);
    expect([created.status, created.headers.get('location'), await created.json()]).toEqual([
      202,
      '/v1/jobs/abcdefgh',
      { jobId: 'abcdefgh', links: { self: '/v1/jobs/abcdefgh' } },
    ]);
    expect((await call('POST', `/${NAME}/verify`, { replica: 'n2' }, asOperator)).headers.get('location')).toBe(
      '/v1/jobs/abcdefgi',
    );
    expect(calls).toEqual([{ replica: null }, { name: NAME, replica: 'n2' }]);
  });

  it('lets an operator start a fetch job', async () => {
    const started = await call('POST', `/${NAME}/fetch`, {}, asOperator);
    expect([started.status, started.headers.get('location')]).toEqual([202, '/v1/jobs/abcdefgj']);
    expect(calls).toEqual([{ name: NAME, replica: null }]);
    expect((await call('POST', `/${NAME}/fetch`, { replica: 7 }, asOperator)).status).toBe(400);
  });

  it('allows only admins to delete, and requires force for the newest verified backup', async () => {
    expect((await call('DELETE', `/${NAME}`, undefined, asOperator)).status).toBe(403);
    expect((await call('DELETE', `/${NAME}`)).status).toBe(409);
    expect(await (await call('DELETE', `/${NAME}`, { force: true, replica: 'n2' })).json()).toEqual({
      deleted: ['n1'],
      waiting: ['n2'],
    });
    expect(calls.at(-1)).toEqual({ name: NAME, replica: 'n2', force: true });
  });
});

describe('snapshot file routes', () => {
  it('send the complete file with its length to an admin or a ticket holder', async () => {
    for (const [path, headers] of [
      [`/${NAME}/file`, asAdmin],
      [`/${NAME}/file?ticket=good`, {}],
    ] as const) {
      const response = await call('GET', path, undefined, headers);
      expect([response.status, response.headers.get('content-length'), response.headers.get('etag')]).toEqual([
        200,
        String(CONTENT.length),
        `"${'ab'.repeat(32)}"`,
      ]);
      expect(response.headers.get('content-disposition')).toBe(`attachment; filename="${NAME}"`);
      expect(await response.text()).toBe(CONTENT);
    }
  });

  it('reject unauthenticated clients, operators and invalid tickets', async () => {
    expect((await call('GET', `/${NAME}/file`, undefined, {})).status).toBe(401);
    expect((await call('GET', `/${NAME}/file`, undefined, asOperator)).status).toBe(403);
    expect((await call('GET', `/${NAME}/file?ticket=bad`, undefined, {})).status).toBe(403);
    expect((await call('GET', `/${NAME}/manifest?ticket=bad`, undefined, {})).status).toBe(403);
    expect(
      (await call('PUT', `/${NAME}/file?ticket=bad`, undefined, { 'content-type': 'application/octet-stream' })).status,
    ).toBe(403);
  });

  it.each([
    ['bytes=4-8', 206, 'whole', `bytes 4-8/${CONTENT.length}`],
    ['bytes=23-', 206, 'snapshot', null],
    ['bytes=-5', 200, CONTENT, null],
    ['bytes=8-4', 200, CONTENT, null],
    ['bytes=0-1,4-5', 200, CONTENT, null],
  ])('respond to Range %s with status %i', async (range, status, text, contentRange) => {
    const response = await call('GET', `/${NAME}/file`, undefined, { ...asAdmin, range });
    expect([response.status, await response.text()]).toEqual([status, text]);
    if (contentRange !== null) expect(response.headers.get('content-range')).toBe(contentRange);
  });

  it('send the manifest', async () => {
    const response = await call('GET', `/${NAME}/manifest`);
    expect([response.headers.get('content-disposition'), await response.json()]).toEqual([
      `attachment; filename="${NAME}.json"`,
      manifest,
    ]);
  });

  it('accept a binary upload that exceeds the normal body size limit', async () => {
    const text = 'x'.repeat(300_000);
    const put = (type: string) =>
      fetch(`${served.url}/v1/backups/${NAME}/file`, {
        method: 'PUT',
        headers: { ...asAdmin, 'content-type': type },
        body: text,
      });
    const response = await put('application/octet-stream');
    expect([response.status, await response.json()]).toEqual([
      201,
      { name: NAME, sizeBytes: 300_000, sha256: 'ab'.repeat(32), replica: 'n1' },
    ]);
    expect(calls).toEqual([{ name: NAME, sizeBytes: 300_000, text }]);
    expect((await put('text/plain')).status).toBe(415);
  });
});
