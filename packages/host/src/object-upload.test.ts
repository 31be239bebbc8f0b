/** Tests uploads against a stub server, which records the requests and can leave a part unanswered. */

import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { MIB } from '@quorate/core/units';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openObjectStore } from './object-store';
import { errorBody } from './testing/stub-store';

const content = randomBytes(9 * MIB);
const md5 = (bytes: Buffer) => createHash('md5').update(bytes);

/** `etag` replaces the correct ETag. With `onPart`, the server calls that function instead of responding to a part. */
const startStub = async ({ etag, onPart }: { readonly etag?: string; readonly onPart?: () => void } = {}) => {
  const methods: string[] = [];
  const parts: { readonly body: Buffer; readonly md5Header: unknown }[] = [];
  const server = createServer(async (request, response) => {
    const body = await buffer(request);
    methods.push(request.method ?? '');
    if (request.method === 'PUT') parts.push({ body, md5Header: request.headers['content-md5'] });
    if (request.method === 'PUT' && onPart !== undefined) return onPart();
    // This key lacks the permission to list the multipart uploads, which must not block an upload.
    if (request.method === 'GET') return void response.writeHead(403).end(errorBody('AccessDenied'));
    if (request.method === 'DELETE') return void response.writeHead(204).end();
    const stored = Buffer.concat(parts.map((part) => part.body));
    response.setHeader('etag', `"${etag ?? md5(stored).digest('hex')}"`);
    if (request.method === 'HEAD') response.setHeader('content-length', stored.length);
    response.end(request.method === 'POST' ? '<Result><UploadId>1</UploadId></Result>' : '');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const store = await openObjectStore({
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    accessKeyId: 'a',
    secretAccessKey: 'b',
    bucket: 'backups',
    region: 'us-east-1',
    pathStyle: true,
    caPem: null,
    proxySettings: DIRECT,
  });
  onTestFinished(() => {
    store.close();
    server.close().closeAllConnections();
  });
  const pacedBytes: number[] = [];
  const put = (bytes: Buffer, { sizeBytes = bytes.length, signal = new AbortController().signal } = {}) =>
    store.putStream(
      'key',
      { content: Readable.from([bytes]), sizeBytes },
      { pace: async (count) => void pacedBytes.push(count), signal: createTestPass(signal) },
    );
  return { put, methods, parts, pacedBytes };
};

describe('an upload', { timeout: 60_000 }, () => {
  it.each([
    [0, [0]],
    [8 * MIB, [8 * MIB]],
    [9 * MIB, [8 * MIB, MIB]],
  ])('of %i bytes paces each part and sends its MD5 hash', async (sizeBytes, partSizes) => {
    const { put, parts, pacedBytes } = await startStub();
    await put(content.subarray(0, sizeBytes));
    expect(pacedBytes).toEqual(partSizes);
    expect(parts.map(({ md5Header }) => md5Header)).toEqual(parts.map(({ body }) => md5(body).digest('base64')));
  });

  it('fails if the store reports another checksum', async () => {
    const { put } = await startStub({ etag: '0'.repeat(32) });
    await expect(put(content)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });

  it('is aborted instead of completed if the content fails at its end', async () => {
    const { put, methods } = await startStub();
    await expect(put(content, { sizeBytes: content.length + 1 })).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    expect(methods).toEqual(['GET', 'POST', 'PUT', 'DELETE']);
  });

  it('cancels a running request and is aborted when its signal aborts', async () => {
    const stopping = new AbortController();
    const { put, methods } = await startStub({ onPart: () => stopping.abort(new Error('enough')) });
    await expect(put(content, { signal: stopping.signal })).rejects.toThrow('enough');
    expect(methods).toEqual(['GET', 'POST', 'PUT', 'DELETE']);
  });
});
