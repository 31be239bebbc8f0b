import { createHash, randomBytes } from 'node:crypto';
import { readdir, readFile, rename, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { FileUploadSchema, ListFilesOutputSchema } from '@quorate/core/api/files';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keysIn } from '../platform/store/keys';
import { createLocalReplica, etcdctlAt, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.141.1';
const HUGE = 2 ** 50;
let replica: LocalReplica;
let token: string;

const tokenFor = async (role: string, scope: string): Promise<string> =>
  CreateApiTokenOutputSchema.parse(
    await replica.call('mutation', 'access.tokens.create', { name: role + scope, role, scopes: [scope] }),
  ).plaintext;

beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  await replica.serve({ files: { quota_bytes: HUGE, max_bytes: HUGE } });
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
  token = await tokenFor('operator', 'files');
}, 60_000);
afterAll(() => replica?.remove());

const sumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
const send = (method: string, path: string, { body, headers }: { body?: Buffer | object; headers?: object } = {}) => {
  const typed = Buffer.isBuffer(body)
    ? { type: 'application/octet-stream', body }
    : body && { type: 'application/json', body: JSON.stringify(body) };
  return fetch(`http://${ADDRESS}:8080${path}`, {
    method,
    headers: {
      ...(path.includes('ticket=') ? {} : { authorization: `Bearer ${token}` }),
      ...(typed && { 'content-type': typed.type }),
      ...headers,
    },
    ...(typed && { body: typed.body }),
  });
};
const ask = async (...asked: Parameters<typeof send>) => {
  const answer = await send(...asked);
  return { status: answer.status, ...((await answer.json()) as object) };
};
const put = (name: string, body: Buffer, headers: object = {}) =>
  ask('PUT', `/v1/files/${name}/content?sha256=${sumOf(body)}`, { body, headers });
const begin = (name: string, sizeBytes: number, sha256: string) =>
  ask('POST', `/v1/files/${name}/upload`, { body: { sizeBytes, sha256 } });
const fetched = async (name: string, headers: object = {}) =>
  Buffer.from(await (await send('GET', `/v1/files/${name}/content`, { headers })).arrayBuffer());
const listed = async (name: string) =>
  ListFilesOutputSchema.parse(await ask('GET', '/v1/files')).files.find((file) => file.name === name);
const shelf = async (): Promise<string> =>
  join(replica.dataDir, 'files', (await readdir(join(replica.dataDir, 'files')))[0] ?? '');
const onDisk = async (bytes: Buffer) =>
  (await readdir(await shelf())).filter((name) => name.startsWith(sumOf(bytes))).map((name) => name.slice(64));

describe('files on a replica', () => {
  it('go in with one request and come out whole or in part, also an empty one; the audit log tells of it', async () => {
    const bytes = randomBytes(2_500_000);
    expect(await put('a.iso', bytes)).toMatchObject({
      status: 201,
      isSafe: true,
      copies: 1,
      createdBy: 'operatorfiles',
    });
    expect(sumOf(await fetched('a.iso'))).toBe(sumOf(bytes));
    expect(await fetched('a.iso', { range: 'bytes=2000000-2000009' })).toEqual(bytes.subarray(2_000_000, 2_000_010));
    expect(await put('empty', Buffer.alloc(0))).toMatchObject({ status: 201 });
    expect(await fetched('empty')).toHaveLength(0);
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 10 }));
    expect(entries.filter(({ action }) => action === 'files.upload').map(({ target }) => target)).toEqual([
      'empty',
      'a.iso',
    ]);
    expect(JSON.stringify(entries)).not.toContain('ticket');
  });

  it('go on where they broke off, and are not given out before', async () => {
    const bytes = randomBytes(3_000);
    const { content } = FileUploadSchema.parse(await begin('b', 3_000, sumOf(bytes)));
    expect(await ask('PUT', content, { body: bytes.subarray(0, 1_000) })).toMatchObject({
      status: 202,
      phase: 'uploading',
      isSafe: false,
    });
    expect(await ask('GET', '/v1/files/b/content')).toMatchObject({ code: 'FILE_UNAVAILABLE' });
    expect(await begin('b', 3_000, sumOf(bytes))).toMatchObject({ offset: 1_000 });
    expect(await ask('PUT', `${content}&offset=2000`, { body: bytes.subarray(2_000) })).toMatchObject({
      code: 'FILE_UNAVAILABLE',
    });
    expect(await ask('PUT', `${content}&offset=1000`, { body: bytes })).toMatchObject({ code: 'INVALID_INPUT' });
    expect(await ask('PUT', `${content}&offset=1000`, { body: bytes.subarray(1_000) })).toMatchObject({ status: 201 });
    expect(await fetched('b')).toEqual(bytes);
  });

  it('are refused with other bytes than were announced, and under a name that is taken', async () => {
    const bytes = randomBytes(100);
    expect(await ask('PUT', `/v1/files/c/content?sha256=${sumOf(bytes)}`, { body: randomBytes(100) })).toMatchObject({
      status: 422,
      code: 'FILE_CORRUPT',
    });
    expect(await onDisk(bytes)).toEqual([]);
    expect(await put('a.iso', bytes)).toMatchObject({ code: 'CONFLICT' });
    expect(await put('.hidden', bytes)).toMatchObject({ code: 'INVALID_INPUT' });
    expect(await ask('PUT', '/v1/files/d/content', { body: bytes })).toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('are refused beyond the size of one, the quota of all and the room on the disk, before a byte is sent', async () => {
    const sha256 = 'f'.repeat(64);
    expect(await begin('large', HUGE + 1, sha256)).toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    expect(await begin('large', HUGE, sha256)).toMatchObject({ code: 'QUOTA_EXCEEDED' });
    expect(await begin('large', HUGE / 2, sha256)).toMatchObject({ code: 'DISK_FULL' });
    expect(await listed('large')).toBeUndefined();
  });

  it('are written by operators with the scope alone; a ticket is good for one file and one direction', async () => {
    const bytes = randomBytes(10);
    for (const other of [await tokenFor('viewer', 'files'), await tokenFor('operator', 'kv')])
      expect(await put('e', bytes, { authorization: `Bearer ${other}` })).toMatchObject({ status: 403 });
    expect(await ask('GET', '/v1/files/a.iso/content', { headers: { authorization: '' } })).toMatchObject({
      status: 401,
    });
    const { content } = FileUploadSchema.parse(await begin('e', 10, sumOf(bytes)));
    expect(await ask('GET', content)).toMatchObject({ status: 403 });
    expect(await ask('PUT', content.replace('/e/', '/b/'), { body: bytes })).toMatchObject({ status: 403 });
  });

  it('leave the disk with their last name', async () => {
    const bytes = randomBytes(100);
    for (const name of ['one', 'two']) await put(name, bytes);
    expect(await ask('DELETE', `/v1/files/one?sha256=${'0'.repeat(64)}`)).toMatchObject({ code: 'STALE_EDIT' });
    await ask('DELETE', '/v1/files/one');
    await put('later', randomBytes(1));
    expect(await fetched('two')).toEqual(bytes);
    await ask('DELETE', '/v1/files/two');
    await expect.poll(() => onDisk(bytes)).toEqual([]);
    expect(await put('one', bytes)).toMatchObject({ status: 201 });
    expect(await fetched('one')).toEqual(bytes);
  });

  it('get their name again when the record is gone and nobody deleted them in this generation', async () => {
    const bytes = randomBytes(100);
    await put('kept', bytes);
    await etcdctlAt(replica, 'put', keysIn('files/deleted').keyOf(`99-${sumOf(bytes)}`), '{"v":1}');
    await etcdctlAt(replica, 'del', keysIn('files/names').keyOf('kept'));
    await expect.poll(() => listed('kept')).toMatchObject({ isSafe: true, createdBy: 'found on n0' });
  });

  it('come back when the last copy was put aside and is right after all', async () => {
    const bytes = randomBytes(100);
    await put('misread', bytes);
    const path = join(await shelf(), sumOf(bytes));
    await rename(path, `${path}.damaged`);
    await expect.poll(() => listed('misread'), { timeout: 20_000 }).toMatchObject({ copies: 1 });
    expect(await fetched('misread')).toEqual(bytes);
  });

  it('are not given out when they have rotted without a trace, and are mended by putting them again', async () => {
    const bytes = randomBytes(100);
    await put('rots', bytes);
    const path = join(await shelf(), sumOf(bytes));
    await writeFile(path, randomBytes(100));
    await utimes(path, 1, 1);
    await writeFile(
      `${path}.json`,
      JSON.stringify({ ...JSON.parse(await readFile(`${path}.json`, 'utf8')), modifiedAtMs: 1_000 }),
    );
    expect(await ask('GET', '/v1/files/rots/content')).toMatchObject({ code: 'FILE_CORRUPT' });
    expect(await listed('rots')).toMatchObject({ copies: 0, isSafe: false });
    expect(await put('rots', bytes)).toMatchObject({ status: 201 });
    expect([await fetched('rots'), await onDisk(bytes)]).toEqual([bytes, ['', '.json']]);
  });
});
