// Tests the REST API for replicated files on a single in-process replica.

import { createHash, randomBytes } from 'node:crypto';
import { readdir, readFile, rename, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { FileUploadSchema, ListFilesOutputSchema } from '@quorate/core/api/files';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keysForKind } from '../platform/store/keys';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.141.1';
const HUGE = 2 ** 50;
let replica: LocalReplica;
let token: string;

const createToken = async (role: string, scope: string): Promise<string> =>
  CreateApiTokenOutputSchema.parse(
    await replica.call('mutation', 'access.tokens.create', { name: role + scope, role, scopes: [scope] }),
  ).plaintext;

beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  await replica.serve({ files: { quota_bytes: HUGE, max_bytes: HUGE } });
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
  token = await createToken('operator', 'files');
}, 60_000);
afterAll(() => replica?.remove());

const sha256Hex = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
const send = (method: string, path: string, { body, headers }: { body?: Buffer | object; headers?: object } = {}) => {
  const payload = Buffer.isBuffer(body)
    ? { type: 'application/octet-stream', body }
    : body && { type: 'application/json', body: JSON.stringify(body) };
  return fetch(`http://${ADDRESS}:8080${path}`, {
    method,
    headers: {
      ...(path.includes('ticket=') ? {} : { authorization: `Bearer ${token}` }),
      ...(payload && { 'content-type': payload.type }),
      ...headers,
    },
    ...(payload && { body: payload.body }),
  });
};
const sendJson = async (...args: Parameters<typeof send>) => {
  const response = await send(...args);
  return { status: response.status, ...((await response.json()) as object) };
};
const put = (name: string, body: Buffer, headers: object = {}) =>
  sendJson('PUT', `/v1/files/${name}/content?sha256=${sha256Hex(body)}`, { body, headers });
const startUpload = (name: string, sizeBytes: number, sha256: string) =>
  sendJson('POST', `/v1/files/${name}/upload`, { body: { sizeBytes, sha256 } });
const download = async (name: string, headers: object = {}) =>
  Buffer.from(await (await send('GET', `/v1/files/${name}/content`, { headers })).arrayBuffer());
const findFile = async (name: string) =>
  ListFilesOutputSchema.parse(await sendJson('GET', '/v1/files')).files.find((file) => file.name === name);
/** Returns the directory in which the replica stores file contents, named by their SHA-256 hash. */
const getBlobDir = async (): Promise<string> =>
  join(replica.dataDir, 'files', (await readdir(join(replica.dataDir, 'files')))[0] ?? '');
/** Returns the suffixes of the files on disk that belong to this content. */
const listSuffixesOnDisk = async (bytes: Buffer) =>
  (await readdir(await getBlobDir())).filter((name) => name.startsWith(sha256Hex(bytes))).map((name) => name.slice(64));

describe('replicated files', () => {
  it('are uploaded in one request, downloaded fully or by range, and audited, even when empty', async () => {
    const bytes = randomBytes(2_500_000);
    expect(await put('a.iso', bytes)).toMatchObject({
      status: 201,
      isSafe: true,
      copies: 1,
      createdBy: 'operatorfiles',
    });
    expect(sha256Hex(await download('a.iso'))).toBe(sha256Hex(bytes));
    expect(await download('a.iso', { range: 'bytes=2000000-2000009' })).toEqual(bytes.subarray(2_000_000, 2_000_010));
    expect(await put('empty', Buffer.alloc(0))).toMatchObject({ status: 201 });
    expect(await download('empty')).toHaveLength(0);
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 10 }));
    expect(entries.filter(({ action }) => action === 'files.upload').map(({ target }) => target)).toEqual([
      'empty',
      'a.iso',
    ]);
    expect(JSON.stringify(entries)).not.toContain('ticket');
  });

  it('resume an interrupted upload, and cannot be downloaded until it completes', async () => {
    const bytes = randomBytes(3_000);
    const { content } = FileUploadSchema.parse(await startUpload('b', 3_000, sha256Hex(bytes)));
    expect(await sendJson('PUT', content, { body: bytes.subarray(0, 1_000) })).toMatchObject({
      status: 202,
      phase: 'uploading',
      isSafe: false,
    });
    expect(await sendJson('GET', '/v1/files/b/content')).toMatchObject({ code: 'FILE_UNAVAILABLE' });
    expect(await startUpload('b', 3_000, sha256Hex(bytes))).toMatchObject({ offset: 1_000 });
    expect(await sendJson('PUT', `${content}&offset=2000`, { body: bytes.subarray(2_000) })).toMatchObject({
      code: 'FILE_UNAVAILABLE',
    });
    expect(await sendJson('PUT', `${content}&offset=1000`, { body: bytes })).toMatchObject({ code: 'INVALID_INPUT' });
    expect(await sendJson('PUT', `${content}&offset=1000`, { body: bytes.subarray(1_000) })).toMatchObject({
      status: 201,
    });
    expect(await download('b')).toEqual(bytes);
  });

  it('are rejected if the checksum is wrong or missing, or the name is taken or invalid', async () => {
    const bytes = randomBytes(100);
    expect(
      await sendJson('PUT', `/v1/files/c/content?sha256=${sha256Hex(bytes)}`, { body: randomBytes(100) }),
    ).toMatchObject({
      status: 422,
      code: 'FILE_CORRUPT',
    });
    expect(await listSuffixesOnDisk(bytes)).toEqual([]);
    expect(await put('a.iso', bytes)).toMatchObject({ code: 'CONFLICT' });
    expect(await put('.hidden', bytes)).toMatchObject({ code: 'INVALID_INPUT' });
    expect(await sendJson('PUT', '/v1/files/d/content', { body: bytes })).toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('are rejected before the upload if they exceed the size limit, the quota or the free disk space', async () => {
    const sha256 = 'f'.repeat(64);
    expect(await startUpload('large', HUGE + 1, sha256)).toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    expect(await startUpload('large', HUGE, sha256)).toMatchObject({ code: 'QUOTA_EXCEEDED' });
    expect(await startUpload('large', HUGE / 2, sha256)).toMatchObject({ code: 'DISK_FULL' });
    expect(await findFile('large')).toBeUndefined();
  });

  it('can be written only by operators with the files scope, and a ticket is valid for one file and one direction', async () => {
    const bytes = randomBytes(10);
    for (const other of [await createToken('viewer', 'files'), await createToken('operator', 'kv')])
      expect(await put('e', bytes, { authorization: `Bearer ${other}` })).toMatchObject({ status: 403 });
    expect(await sendJson('GET', '/v1/files/a.iso/content', { headers: { authorization: '' } })).toMatchObject({
      status: 401,
    });
    const { content } = FileUploadSchema.parse(await startUpload('e', 10, sha256Hex(bytes)));
    expect(await sendJson('GET', content)).toMatchObject({ status: 403 });
    expect(await sendJson('PUT', content.replace('/e/', '/b/'), { body: bytes })).toMatchObject({ status: 403 });
  });

  it('are deleted from disk when their last name is deleted', async () => {
    const bytes = randomBytes(100);
    for (const name of ['one', 'two']) await put(name, bytes);
    expect(await sendJson('DELETE', `/v1/files/one?sha256=${'0'.repeat(64)}`)).toMatchObject({ code: 'STALE_EDIT' });
    await sendJson('DELETE', '/v1/files/one');
    await put('later', randomBytes(1));
    expect(await download('two')).toEqual(bytes);
    await sendJson('DELETE', '/v1/files/two');
    await expect.poll(() => listSuffixesOnDisk(bytes)).toEqual([]);
    expect(await put('one', bytes)).toMatchObject({ status: 201 });
    expect(await download('one')).toEqual(bytes);
  });

  it('get their name record back if it was lost and the file was not deleted in this generation', async () => {
    const bytes = randomBytes(100);
    await put('kept', bytes);
    await runEtcdctl(replica, 'put', keysForKind('files/deleted').getKey(`99-${sha256Hex(bytes)}`), '{"v":1}');
    await runEtcdctl(replica, 'del', keysForKind('files/names').getKey('kept'));
    await expect.poll(() => findFile('kept')).toMatchObject({ isSafe: true, createdBy: 'found on n0' });
  });

  it('are restored if the last copy was marked as corrupt but is actually intact', async () => {
    const bytes = randomBytes(100);
    await put('misread', bytes);
    const path = join(await getBlobDir(), sha256Hex(bytes));
    await rename(path, `${path}.corrupt`);
    await expect.poll(() => findFile('misread'), { timeout: 20_000 }).toMatchObject({ copies: 1 });
    expect(await download('misread')).toEqual(bytes);
  });

  it('are not served after silent corruption, and are repaired by uploading them again', async () => {
    const bytes = randomBytes(100);
    await put('rots', bytes);
    const path = join(await getBlobDir(), sha256Hex(bytes));
    // The content must change without the modification time, or the replica would verify the file before the download.
    await utimes(path, 1, 1);
    const readVerifiedTime = () => findFile('rots').then(() => readFile(`${path}.json`, 'utf8'));
    await expect.poll(readVerifiedTime).toContain('"modifiedAtMs":1000,');
    const corrupt = join(await getBlobDir(), 'corrupt');
    await writeFile(corrupt, randomBytes(100));
    await utimes(corrupt, 1, 1);
    await rename(corrupt, path);
    expect(await sendJson('GET', '/v1/files/rots/content')).toMatchObject({ code: 'FILE_CORRUPT' });
    expect(await findFile('rots')).toMatchObject({ copies: 0, isSafe: false });
    expect(await put('rots', bytes)).toMatchObject({ status: 201 });
    expect([await download('rots'), await listSuffixesOnDisk(bytes)]).toEqual([bytes, ['', '.json']]);
  });
});
