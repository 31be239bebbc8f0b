// Tests the key-value store's REST API on an in-process replica, plus two security checks that reuse the replica.

import { connect } from 'node:tls';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ListKvOutputSchema, PutKvOutputSchema } from '@quorate/core/api/kv';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys, keysForKind } from '../platform/store/keys';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.132.1';
const QUOTA = 2_000;
let replica: LocalReplica;
let token: string;

const createToken = async (scope: string): Promise<string> =>
  CreateApiTokenOutputSchema.parse(
    await replica.call('mutation', 'access.tokens.create', { name: scope, role: 'operator', scopes: [scope] }),
  ).plaintext;

beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  await replica.serve({ kv: { quota_bytes: QUOTA } });
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
  token = await createToken('kv');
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
const sendJson = async (...args: Parameters<typeof send>) => {
  const response = await send(...args);
  return { status: response.status, json: (await response.json()) as unknown };
};
const put = async (key: string, value: string, extraFields: object = {}) =>
  PutKvOutputSchema.parse((await sendJson('PUT', `keys/${key}`, { body: { value, ...extraFields } })).json).version;
const list = async (query = '') => ListKvOutputSchema.parse((await sendJson('GET', `keys${query}`)).json);

/** Opens a watch stream and returns its first `count` messages. */
const watch = async (query: string, count: number, headers: object = {}) => {
  const controller = new AbortController();
  const { body } = await send('GET', `watch${query}`, { headers, signal: controller.signal });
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
  controller.abort();
  return messages();
};

describe('the key-value store', () => {
  it('writes only if the version matches, and never reuses a version', async () => {
    const first = await put('db/main/master', 'a', { ifVersion: 0 });
    const stale = { status: 412, json: { code: 'STALE_EDIT', data: { version: first } } };
    expect(await sendJson('PUT', 'keys/db/main/master', { body: { value: 'b', ifVersion: 0 } })).toMatchObject(stale);
    expect(await sendJson('DELETE', `keys/db/main/master?ifVersion=${first + 1}`)).toMatchObject(stale);
    expect(await sendJson('GET', 'keys/db/main/master')).toMatchObject({
      status: 200,
      json: { value: 'a', version: first, updatedBy: 'kv' },
    });
    expect((await sendJson('DELETE', `keys/db/main/master?ifVersion=${first}`)).status).toBe(200);
    expect([
      (await sendJson('GET', 'keys/db/main/master')).status,
      (await sendJson('DELETE', 'keys/db/main/master')).status,
    ]).toEqual([404, 404]);
    expect(await put('db/main/master', 'c')).toBeGreaterThan(first);
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 1 }));
    expect(entries).toMatchObject([{ action: 'kv.put', target: 'db/main/master' }]);
  });

  it('applies a retried request once, and lets exactly one concurrent writer win', async () => {
    const putWithSameKey = () =>
      sendJson('PUT', 'keys/once', { body: { value: 'a', ifVersion: 0 }, headers: { 'idempotency-key': 'the-same' } });
    expect([await putWithSameKey(), await putWithSameKey()]).toEqual([
      await putWithSameKey(),
      { status: 200, json: expect.anything() },
    ]);
    const raced = await Promise.all(
      Array.from({ length: 8 }, (_, index) =>
        sendJson('PUT', 'keys/raced', { body: { value: String(index), ifVersion: 0 } }),
      ),
    );
    expect(raced.map(({ status }) => status).sort()).toEqual([200, ...Array(7).fill(412)]);
  });

  it('lists keys by prefix, with pagination', async () => {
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

  it('resumes a watch from the last event, and resets the watch if that revision is unavailable', async () => {
    const [reset] = await watch('?key=db/a', 1);
    expect(reset).toMatchObject({ kind: 'reset', entries: [{ key: 'db/a' }] });
    await put('db/ab', 'another key');
    await put('db/a', 'one');
    await sendJson('DELETE', 'keys/db/a');
    const since = { 'last-event-id': reset?.id };
    expect(await watch('?key=db/a', 2, since)).toMatchObject([
      { kind: 'put', entry: { value: 'one' } },
      { kind: 'delete', key: 'db/a' },
    ]);
    await runEtcdctl(replica, 'compact', String(Number(reset?.id.split('-')[1]) + 3));
    for (const headers of [since, { 'last-event-id': '1-999999999' }])
      expect(await watch('?prefix=db/a', 1, headers)).toMatchObject([{ kind: 'reset', entries: [{ key: 'db/ab' }] }]);
  });

  it('enforces the quota, recounts a corrupt usage record, and always accepts writes that do not add data', async () => {
    const { usedBytes } = await list();
    await runEtcdctl(replica, 'put', keys.kvUsage, 'damaged');
    expect((await list()).usedBytes).toBe(usedBytes);
    expect(await sendJson('PUT', 'keys/large', { body: { value: 'x'.repeat(QUOTA - usedBytes) } })).toMatchObject({
      status: 422,
      json: { code: 'QUOTA_EXCEEDED' },
    });
    await runEtcdctl(replica, 'put', keysForKind('kv/keys').getKey('damaged'), 'x'.repeat(QUOTA));
    await runEtcdctl(replica, 'del', keys.kvUsage);
    await put('db/main/master', 'd');
    expect((await sendJson('PUT', 'keys/db/main/master', { body: { value: 'longer' } })).status).toBe(422);
    expect((await sendJson('DELETE', 'keys/damaged')).status).toBe(200);
    expect((await list()).usedBytes).toBeLessThan(usedBytes + 10);
  });

  it('rejects invalid keys, oversized values and tokens without the kv scope', async () => {
    for (const key of ['', 'a//b', 'a/', 'a%20b', '.a', 'k'.repeat(257)])
      expect(await sendJson('PUT', `keys/${key}`, { body: { value: '' } })).toMatchObject({ status: 400 });
    expect(await sendJson('PUT', 'keys/a', { body: { value: 'ä'.repeat(20_000) } })).toMatchObject({
      status: 400,
      json: { detail: expect.stringContaining('at most 32 KiB') },
    });
    expect(
      (await sendJson('GET', 'keys', { headers: { authorization: `Bearer ${await createToken('jobs')}` } })).status,
    ).toBe(403);
  });
});

it('denies the debug bundle to a token that cannot read all of its contents', async () => {
  const created = await replica.call('mutation', 'access.tokens.create', {
    name: 'narrow',
    role: 'admin',
    scopes: ['cluster'],
  });
  const headers = { authorization: `Bearer ${CreateApiTokenOutputSchema.parse(created).plaintext}` };
  const getHttpStatus = async (endpoint: string) =>
    (await fetch(`http://${ADDRESS}:8080/v1/diagnostics/${endpoint}`, { headers })).status;
  expect([await getHttpStatus('hosts'), await getHttpStatus('bundle')]).toEqual([200, 403]);
});

it.each([2379, 2380, 8443])('port %i rejects TLS versions older than 1.3', async (port) => {
  const error = await new Promise((resolve) =>
    connect({ host: ADDRESS, port, maxVersion: 'TLSv1.2', rejectUnauthorized: false }).once('error', resolve),
  );
  expect(error).toMatchObject({ code: 'ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION' });
});
