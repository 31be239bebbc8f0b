// Tests the `Idempotency-Key` header and the audit log over HTTP, with two public listeners that share one real etcd.

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { TcpServer } from './http/tcp-server';
import { createPublicServer } from './http-server';
import { createRecordingReplica } from './testing/recording-replica';
import { bearer } from './testing/serve-public';

const asAdmin = bearer('admin');
const asViewer = bearer('viewer');

let etcd: ServiceEtcd;
const servers: TcpServer[] = [];
const urls: string[] = [];
let replica: ReturnType<typeof createRecordingReplica>;
beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.32.14' });
  for (const name of ['n1', 'n2']) {
    replica = createRecordingReplica(etcd.client, { name });
    const { services } = replica;
    const server = await createPublicServer({
      services: () => services,
      logger: silentLogger,
      certificate: null,
      dashboardDir: null,
      behindProxy: false,
    });
    servers.push(server);
    urls.push((await server.listen({ host: '127.0.32.15', port: 0 })).url);
  }
});
afterAll(async () => {
  await Promise.all(servers.map((server) => server.close()));
  await etcd?.stop();
});

const post = async (
  path: string,
  body: unknown,
  options: { readonly replicaIndex?: number; readonly key?: string; readonly headers?: Record<string, string> } = {},
) => {
  const headers = {
    'content-type': 'application/json',
    ...(options.key === undefined ? {} : { 'idempotency-key': options.key }),
    ...asAdmin,
    ...options.headers,
  };
  const response = await fetch(`${urls[options.replicaIndex ?? 0]}${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  return { status: response.status, json: (await response.json()) as Record<string, never> };
};

describe('Idempotency-Key header', () => {
  it('replays the first response over REST and tRPC, on either replica', async () => {
    const first = await post('/v1/nodes/join-tokens', { kind: 'cluster' }, { key: 'page-1' });
    const other = await post('/v1/nodes/join-tokens', { kind: 'cluster' }, { key: 'page-1', replicaIndex: 1 });
    const trpc = await post('/trpc/joinTokens.create', { kind: 'cluster' }, { key: 'page-1', replicaIndex: 1 });
    expect([first.status, other.status, trpc.status]).toEqual([201, 201, 200]);
    expect(other.json).toEqual(first.json);
    expect(trpc.json).toEqual({ result: { data: first.json } });
  });

  it('returns 422 if it is reused for a different request', async () => {
    await post('/v1/nodes/join-tokens', { kind: 'cluster' }, { key: 'page-2' });
    const { status, json } = await post('/v1/nodes/join-tokens', { kind: 'cluster', maxUses: 3 }, { key: 'page-2' });
    expect([status, json.code]).toEqual([422, 'IDEMPOTENCY_MISMATCH']);
  });

  it.each([' ', 'two words', 'x'.repeat(129), 'ü'])('is rejected if it is %j', async (key) => {
    const { status, json } = await post('/v1/nodes/join-tokens', { kind: 'cluster' }, { key: encodeHeader(key) });
    expect([status, json.code]).toEqual([400, 'INVALID_INPUT']);
  });

  it('is rejected on a batch before any call runs', async () => {
    const before = (await replica.log.verify(new AbortController().signal)).entries;
    const batch = await post(
      '/trpc/joinTokens.create,joinTokens.create?batch=1',
      { 0: { kind: 'cluster' }, 1: { kind: 'cluster' } },
      { key: 'page-3' },
    );
    expect(JSON.stringify(batch.json)).toContain('INVALID_INPUT');
    expect((await replica.log.verify(new AbortController().signal)).entries).toBe(before);
  });
});

describe('audit log over HTTP', () => {
  it('can be listed, verified and exported', async () => {
    const list = await fetch(`${urls[0]}/v1/audit?action=joinTokens&limit=2`, { headers: asAdmin });
    const page = (await list.json()) as { entries: { seq: number }[]; nextCursor: string };
    expect(page.entries).toHaveLength(2);
    const exported = await fetch(`${urls[1]}/v1/audit/export`, { headers: asAdmin });
    expect(exported.headers.get('content-type')).toBe('application/x-ndjson');
    const lines = (await exported.text()).trim().split('\n');
    expect(lines.map((line) => (JSON.parse(line) as { seq: number }).seq)).toEqual(
      Array.from(lines, (_, index) => index + 1),
    );
    const verified = await fetch(`${urls[0]}/v1/audit/verify`, { method: 'POST', headers: asAdmin });
    expect(await verified.json()).toMatchObject({ ok: true, entries: lines.length });
  });

  it('is available only to operators and administrators', async () => {
    for (const path of ['/v1/audit', '/v1/audit/export']) {
      expect((await fetch(`${urls[0]}${path}`)).status).toBe(401);
      expect((await fetch(`${urls[0]}${path}`, { headers: asViewer })).status).toBe(403);
    }
  });

  it('records a mutation that was denied to a viewer', async () => {
    expect((await post('/v1/nodes/join-tokens', { kind: 'cluster' }, { headers: asViewer })).status).toBe(403);
    const list = await fetch(`${urls[0]}/v1/audit?limit=1`, { headers: asAdmin });
    expect(await list.json()).toMatchObject({
      entries: [{ action: 'joinTokens.create', result: 'refused', code: 'FORBIDDEN', actor: { role: 'viewer' } }],
    });
  });
});

/** Replaces a single space, which HTTP would trim, with a no-break space. Node.js sends header values as Latin-1. */
const encodeHeader = (key: string): string => (key === ' ' ? '\u00a0' : key);
