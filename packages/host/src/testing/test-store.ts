/// <reference path="./s3rver.d.ts" />
/** An object store of its own for a test: s3rver, behind a listener that checks signatures (s3rver does not) and can be told to fail. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import S3rver from 's3rver';
import { isSignedWith } from './check-signature';

export type TestStore = {
  readonly endpoint: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** "PUT /bucket/key?partNumber=1", in the order they came. */
  readonly requests: () => readonly string[];
  /** From now on all that write are answered so; null: as they should be. */
  readonly refuse: (answer: { readonly status: number; readonly code: string } | null) => void;
  /** From now on connections are broken after so many bytes of a request; null: no more. */
  readonly cutAfter: (bytes: number | null) => void;
  readonly stop: () => Promise<void>;
};

const SECRET = 'S3RVER';

type Options = {
  readonly address: string;
  readonly bucket: string;
  /** With a certificate of its own. */
  readonly tls?: { readonly certPem: string; readonly keyPem: string };
};

export const startTestStore = async ({ address, bucket, tls }: Options): Promise<TestStore> => {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-s3-'));
  const store = new S3rver({
    silent: true,
    directory,
    resetOnClose: false,
    vhostBuckets: false,
    configureBuckets: [{ name: bucket }],
  });
  await store.configureBuckets();
  const serve = store.callback();
  const requests: string[] = [];
  let refusal: { readonly status: number; readonly code: string } | null = null;
  let limit: number | null = null;
  const answer = (request: IncomingMessage, response: ServerResponse): void => {
    requests.push(`${request.method} ${request.url}`);
    if (refusal !== null && (request.method === 'PUT' || request.method === 'POST')) {
      answerError(request, response, refusal);
      return;
    }
    if (!isSignedWith(request, SECRET)) {
      answerError(request, response, { status: 403, code: 'SignatureDoesNotMatch' });
      return;
    }
    if (limit !== null) cutSoon(request, limit);
    serve(request, response);
  };
  const server =
    tls === undefined ? createServer(answer) : createTlsServer({ cert: tls.certPem, key: tls.keyPem }, answer);
  server.listen(0, address);
  await once(server, 'listening');
  return {
    endpoint: `${tls === undefined ? 'http' : 'https'}://${address}:${(server.address() as AddressInfo).port}`,
    // The one account that it knows.
    accessKeyId: 'S3RVER',
    secretAccessKey: SECRET,
    requests: () => requests,
    refuse: (answer) => {
      refusal = answer;
    },
    cutAfter: (bytes) => {
      limit = bytes;
    },
    stop: async () => {
      server.closeAllConnections();
      await new Promise((done) => server.close(done));
      await rm(directory, { recursive: true, force: true });
    },
  };
};

const answerError = (
  request: IncomingMessage,
  response: ServerResponse,
  { status, code }: { readonly status: number; readonly code: string },
): void => {
  request.resume();
  response
    .writeHead(status, { 'content-type': 'application/xml' })
    .end(`<Error><Code>${code}</Code><Message>as the test wants it</Message></Error>`);
};

const cutSoon = (request: IncomingMessage, limit: number): void => {
  let left = limit;
  request.on('data', (chunk: Buffer) => {
    left -= chunk.length;
    if (left <= 0) request.socket.destroy();
  });
};
