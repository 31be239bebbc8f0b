// Tests what the REST routes of cluster backups, recovery kits and schedules add to their services, on a real replica.

import { createHash } from 'node:crypto';
import { BackupPolicyOutputSchema } from '@quorate/core/api/backup-policy';
import { CreateRecoveryKitOutputSchema } from '@quorate/core/api/recovery-kit';
import { beforeAll, describe, expect, it } from 'vitest';
import { runEtcdctl } from './testing/local-replica';
import { ADA, useRealApi } from './testing/real-api';

const api = useRealApi('127.0.60.8');

/** @param line - The method and the path after `/v1`. */
const call = (line: string, body?: object, headers: Record<string, string> = api.as.admin) => {
  const [method = '', path] = line.split(' ');
  const content = body && { body: JSON.stringify(body), headers: { ...headers, 'content-type': 'application/json' } };
  return fetch(`${api.url}/v1${path}`, { method, headers, ...content });
};
const getStatus = async (...args: Parameters<typeof call>) => (await call(...args)).status;
const getJson = async <T>(...args: Parameters<typeof call>) => (await (await call(...args)).json()) as T;

describe('a cluster backup', () => {
  let path: string;
  let content: Buffer;
  beforeAll(async () => {
    for (const key of ['a', 'b', 'c']) await api.replica.call('mutation', 'kv.put', { key, value: 'x'.repeat(30_000) });
    const created = await call('POST /backups', {}, api.as.operator);
    expect(created.status).toBe(202);
    const job = created.headers.get('location')?.replace('/v1', '');
    await (await call(`GET ${job}/watch`)).text();
    const { snapshots } = await getJson<{ snapshots: { name: string }[] }>('GET /backups');
    path = `/backups/${snapshots[0]?.name}`;
    content = Buffer.from(await (await call(`GET ${path}/file`)).arrayBuffer());
  });

  it('is sent completely, with its manifest, to a ticket holder', async () => {
    const { file, manifest } = await getJson<{ file: string; manifest: string }>(`POST ${path}/download`, {});
    const response = await fetch(api.url + file);
    const sha256 = createHash('sha256').update(content).digest('hex');
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'content-length': String(content.length),
      'content-disposition': `attachment; filename="${path.split('/')[2]}"`,
      etag: `"${sha256}"`,
    });
    expect(content.equals(Buffer.from(await response.arrayBuffer()))).toBe(true);
    expect(await (await fetch(api.url + manifest)).json()).toMatchObject({ sha256 });
  });

  it('is withheld from unauthenticated clients, operators and invalid tickets', async () => {
    expect(await getStatus(`GET ${path}/file`, undefined, {})).toBe(401);
    expect(await getStatus(`GET ${path}/file`, undefined, api.as.operator)).toBe(403);
    expect(await getStatus(`DELETE ${path}`, undefined, api.as.operator)).toBe(403);
    for (const line of [`GET ${path}/file`, `GET ${path}/manifest`, `PUT ${path}/file`])
      expect(await getStatus(`${line}?ticket=bad`, undefined, { 'content-type': 'application/octet-stream' })).toBe(
        403,
      );
  });

  it.each([
    ['bytes=4-8', 206, 4, 9],
    ['bytes=23-', 206, 23, undefined],
    ['bytes=-5', 200, 0, undefined],
    ['bytes=8-4', 200, 0, undefined],
    ['bytes=0-1,4-5', 200, 0, undefined],
  ])('responds to Range %s with status %i', async (range, status, start, end) => {
    const response = await call(`GET ${path}/file`, undefined, { ...api.as.admin, range });
    const expected = content.subarray(start, end);
    expect([response.status, expected.equals(Buffer.from(await response.arrayBuffer()))]).toEqual([status, true]);
    if (status === 206)
      expect(response.headers.get('content-range')).toBe(
        `bytes ${start}-${start + expected.length - 1}/${content.length}`,
      );
  });

  it('is uploaded as binary data beyond the normal size limit of a body', async () => {
    const upload = (type: string) =>
      fetch(`${api.url}/v1/backups/quorate-20260606T031500Z.db/file`, {
        method: 'PUT',
        headers: { ...api.as.admin, 'content-type': type },
        body: content,
      });
    expect(content.length).toBeGreaterThan(2 ** 16);
    expect((await upload('text/plain')).status).toBe(415);
    const response = await upload('application/octet-stream');
    expect([response.status, await response.json()]).toMatchObject([201, { sizeBytes: content.length }]);
  });

  it('is compared with the live store by default, and rejects invalid requests for its records', async () => {
    expect(await getJson(`GET ${path}/diff?includeInternal=true`)).toMatchObject({ after: { name: 'live' } });
    for (const query of ['diff?against=yesterday', 'diff?change=moved', 'records?limit=0', 'records/value'])
      expect([query, await getStatus(`GET ${path}/${query}`)]).toEqual([query, 400]);
    for (const body of [{}, { paths: ['a'], prefix: 'b' }, { paths: [] }, { prefix: '' }])
      expect([body, await getStatus(`POST ${path}/records/restore-plan`, body)]).toEqual([body, 400]);
    expect(await getStatus(`POST ${path}/records/restore`, { paths: ['schedules/a'] })).toBe(400);
  });
});

it('accepts the returned backup policy in an update, but only from an administrator with its ETag', async () => {
  const read = async () => {
    const response = await call('GET /backups/policy', undefined, api.as.operator);
    const { rules } = BackupPolicyOutputSchema.parse(await response.json()).policy;
    return { rules, headers: { ...api.as.admin, 'if-match': response.headers.get('etag') ?? '' } };
  };
  const { rules, headers } = await read();
  expect(await getStatus('PUT /backups/policy', rules, api.as.operator)).toBe(403);
  expect(await getStatus('DELETE /backups/policy', undefined, api.as.operator)).toBe(403);
  expect(await getStatus('PUT /backups/policy', { ...rules, retention: 0 })).toBe(400);
  expect(await getStatus('PUT /backups/policy', { ...rules, retention: 3 }, headers)).toBe(200);
  expect(await getStatus('DELETE /backups/policy', undefined, headers)).toBe(412);
  expect(await getStatus('GET /backups/policy/preview?enabled=true&interval=1h&retention=2')).toBe(200);
  expect((await read()).rules.retention).toBe(3);
});

describe('a recovery kit', () => {
  const passphrase = 'five grey herons and a cat';

  it('is refused for a wrong password, an operator and a short passphrase', async () => {
    const { headers } = await api.signIn();
    expect(await getStatus('POST /recovery-kit', { passphrase, password: 'a wrong password' }, headers)).toBe(401);
    expect(await getStatus('POST /recovery-kit', { passphrase }, api.as.operator)).toBe(403);
    expect(await getStatus('POST /recovery-kit', { passphrase: 'short', password: ADA.password }, headers)).toBe(400);
    expect(await getJson('GET /recovery-kit', undefined, api.as.viewer)).toEqual({ last: null, problem: 'never' });
  });

  it('is audited, and is not stored for a retry', async () => {
    const headers = { ...(await api.signIn()).headers, 'idempotency-key': 'a-key-of-this-request' };
    const create = async () =>
      CreateRecoveryKitOutputSchema.parse(
        await getJson('POST /recovery-kit', { passphrase, password: ADA.password }, headers),
      );
    const { fileName, kit } = await create();
    expect(await getJson('GET /audit?limit=1')).toMatchObject({ entries: [{ target: fileName, result: 'done' }] });
    const { stdout } = await runEtcdctl(api.replica, 'get', '--prefix', '/');
    for (const secret of [passphrase, kit.text.split('\n')[1]]) expect(stdout).not.toContain(secret);
    expect((await create()).kit.text).not.toBe(kit.text);
  });
});

describe('a schedule', () => {
  const request = { timing: { cron: '0 3 * * *' }, job: { kind: 'report.make' } };

  it('is changed only with its current ETag', async () => {
    await call('PUT /schedules/nightly', request);
    for (const [line, body] of [
      ['PUT /schedules/nightly', { ...request, timing: { every: '90s' } }],
      ['POST /schedules/nightly/pause', undefined],
      ['DELETE /schedules/nightly', undefined],
    ] as const) {
      const etag = (await call('GET /schedules/nightly')).headers.get('etag') ?? '';
      const send = (ifMatch: string) => getStatus(line, body, { ...api.as.admin, 'if-match': ifMatch });
      expect([line, await send('"1"'), await send(etag)]).toEqual([line, 412, 200]);
    }
  });

  it.each([
    ['both cron and every', { ...request, timing: { cron: '* * * * *', every: '1h' } }],
    ['an interval below a second', { ...request, timing: { every: '500ms' } }],
    ['a job delay', { ...request, job: { kind: 'report.make', delay: '1s' } }],
    ['an unknown policy for missed ticks', { ...request, missed: 'some' }],
  ])('is rejected with %s', async (_name, body) => {
    expect(await getStatus('PUT /schedules/invalid', body)).toBe(400);
  });
});
