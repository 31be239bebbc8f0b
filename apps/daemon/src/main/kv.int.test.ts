import { connect } from 'node:tls';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ListKvOutputSchema, PutKvOutputSchema } from '@quorate/core/api/kv';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys, keysIn } from '../platform/store/keys';
import { createLocalReplica, etcdctlAt, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.132.1';
const QUOTA = 2_000;
let replica: LocalReplica;
let token: string;

const tokenFor = async (scope: string): Promise<string> =>
  CreateApiTokenOutputSchema.parse(
    await replica.call('mutation', 'access.tokens.create', { name: scope, role: 'operator', scopes: [scope] }),
  ).plaintext;

beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  await replica.serve({ kv: { quota_bytes: QUOTA } });
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
  token = await tokenFor('kv');
}, 60_000);
afterAll(() => replica?.remove());

const send = (
  method: string,
  path: string,
  { body, headers, signal }: { body?: object; headers?: object; signal?: AbortSignal } = {},
) =>
  fetch(`http://${ADDRESS}:8080/v1/kv/${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...headers },
    ...(body && { body: JSON.stringify(body) }),
    ...(signal && { signal }),
  });
const ask = async (...asked: Parameters<typeof send>) => {
  const answer = await send(...asked);
  return { status: answer.status, json: (await answer.json()) as unknown };
};
const put = async (key: string, value: string, more: object = {}) =>
  PutKvOutputSchema.parse((await ask('PUT', `keys/${key}`, { body: { value, ...more } })).json).version;
const list = async (query = '') => ListKvOutputSchema.parse((await ask('GET', `keys${query}`)).json);

/** The first messages of a stream. */
const watch = async (query: string, count: number, headers: object = {}) => {
  const over = new AbortController();
  const { body } = await send('GET', `watch${query}`, { headers, signal: over.signal });
  let text = '';
  const messages = () =>
    [...text.matchAll(/^id: (\S+)\ndata: (.*)\n/gm)].map(([, id = '', data = '']) => ({
      id,
      ...(JSON.parse(data) as object),
    }));
  for await (const chunk of body ?? []) {
    text += Buffer.from(chunk).toString();
    if (messages().length >= count) break;
  }
  over.abort();
  return messages();
};

describe('keys of one’s own', () => {
  it('are written only over the version that was named, and a version never comes back', async () => {
    const first = await put('db/main/master', 'a', { ifVersion: 0 });
    const stale = { status: 412, json: { code: 'STALE_EDIT', data: { version: first } } };
    expect(await ask('PUT', 'keys/db/main/master', { body: { value: 'b', ifVersion: 0 } })).toMatchObject(stale);
    expect(await ask('DELETE', `keys/db/main/master?ifVersion=${first + 1}`)).toMatchObject(stale);
    expect(await ask('GET', 'keys/db/main/master')).toMatchObject({
      status: 200,
      json: { value: 'a', version: first, updatedBy: 'kv' },
    });
    expect((await ask('DELETE', `keys/db/main/master?ifVersion=${first}`)).status).toBe(200);
    expect([
      (await ask('GET', 'keys/db/main/master')).status,
      (await ask('DELETE', 'keys/db/main/master')).status,
    ]).toEqual([404, 404]);
    expect(await put('db/main/master', 'c')).toBeGreaterThan(first);
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 1 }));
    expect(entries).toMatchObject([{ action: 'kv.put', target: 'db/main/master' }]);
  });

  it('are written once for a call that is repeated, and by one of those that race', async () => {
    const again = () =>
      ask('PUT', 'keys/once', { body: { value: 'a', ifVersion: 0 }, headers: { 'idempotency-key': 'the-same' } });
    expect([await again(), await again()]).toEqual([await again(), { status: 200, json: expect.anything() }]);
    const raced = await Promise.all(
      Array.from({ length: 8 }, (_, index) =>
        ask('PUT', 'keys/raced', { body: { value: String(index), ifVersion: 0 } }),
      ),
    );
    expect(raced.map(({ status }) => status).sort()).toEqual([200, ...Array(7).fill(412)]);
  });

  it('are listed by their beginning, page by page', async () => {
    for (const key of ['db/a', 'db/b', 'dba']) await put(key, '');
    const first = await list('?prefix=db/&limit=2');
    expect(first).toMatchObject({ entries: [{ key: 'db/a' }, { key: 'db/b' }], count: 3, quotaBytes: QUOTA });
    expect(await list(`?prefix=db/&cursor=${first.nextCursor}`)).toMatchObject({
      entries: [{ key: 'db/main/master' }],
      nextCursor: null,
    });
    expect([(await list()).maxAgeMs, (await list('?consistency=local')).maxAgeMs]).toEqual([
      undefined,
      expect.any(Number),
    ]);
  });

  it('are watched from where the reader was; anew when that is no longer known', async () => {
    const [reset] = await watch('?key=db/a', 1);
    expect(reset).toMatchObject({ kind: 'reset', entries: [{ key: 'db/a' }] });
    await put('db/ab', 'another key');
    await put('db/a', 'one');
    await ask('DELETE', 'keys/db/a');
    const since = { 'last-event-id': reset?.id };
    expect(await watch('?key=db/a', 2, since)).toMatchObject([
      { kind: 'put', entry: { value: 'one' } },
      { kind: 'delete', key: 'db/a' },
    ]);
    await etcdctlAt(replica, 'compact', String(Number(reset?.id.split('-')[1]) + 3));
    for (const headers of [since, { 'last-event-id': '1-999999999' }])
      expect(await watch('?prefix=db/a', 1, headers)).toMatchObject([{ kind: 'reset', entries: [{ key: 'db/ab' }] }]);
  });

  it('stay within their quota, which is counted anew when its record is damaged; what does not grow is always taken', async () => {
    const { usedBytes } = await list();
    await etcdctlAt(replica, 'put', keys.kvUsage, 'damaged');
    expect((await list()).usedBytes).toBe(usedBytes);
    expect(await ask('PUT', 'keys/large', { body: { value: 'x'.repeat(QUOTA - usedBytes) } })).toMatchObject({
      status: 422,
      json: { code: 'QUOTA_EXCEEDED' },
    });
    await etcdctlAt(replica, 'put', keysIn('kv/keys').keyOf('damaged'), 'x'.repeat(QUOTA));
    await etcdctlAt(replica, 'del', keys.kvUsage);
    await put('db/main/master', 'd');
    expect((await ask('PUT', 'keys/db/main/master', { body: { value: 'longer' } })).status).toBe(422);
    expect((await ask('DELETE', 'keys/damaged')).status).toBe(200);
    expect((await list()).usedBytes).toBeLessThan(usedBytes + 10);
  });

  it('are refused in words when they are no keys, too large, or not for this token', async () => {
    for (const key of ['', 'a//b', 'a/', 'a%20b', '.a', 'k'.repeat(257)])
      expect(await ask('PUT', `keys/${key}`, { body: { value: '' } })).toMatchObject({ status: 400 });
    expect(await ask('PUT', 'keys/a', { body: { value: 'ä'.repeat(20_000) } })).toMatchObject({
      status: 400,
      json: { detail: expect.stringContaining('at most 32 KiB') },
    });
    expect((await ask('GET', 'keys', { headers: { authorization: `Bearer ${await tokenFor('jobs')}` } })).status).toBe(
      403,
    );
  });
});

it('a debug bundle is not for a token that may not read its parts', async () => {
  const made = await replica.call('mutation', 'access.tokens.create', {
    name: 'narrow',
    role: 'admin',
    scopes: ['cluster'],
  });
  const headers = { authorization: `Bearer ${CreateApiTokenOutputSchema.parse(made).plaintext}` };
  const statusOf = async (what: string) =>
    (await fetch(`http://${ADDRESS}:8080/v1/diagnostics/${what}`, { headers })).status;
  expect([await statusOf('hosts'), await statusOf('bundle')]).toEqual([200, 403]);
});

it.each([2379, 2380, 8443])('port %i speaks nothing older than TLS 1.3', async (port) => {
  const refusal = await new Promise((resolve) =>
    connect({ host: ADDRESS, port, maxVersion: 'TLSv1.2', rejectUnauthorized: false }).once('error', resolve),
  );
  expect(refusal).toMatchObject({ code: 'ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION' });
});
