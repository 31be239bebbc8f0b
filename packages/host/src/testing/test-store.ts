/// <reference path="./s3rver.d.ts" />
/**
 * An S3 server for tests. It runs s3rver behind a listener that verifies request signatures, which s3rver does not do,
 * and that can inject failures.
 */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import S3rver from 's3rver';
import { isSignedWith } from './check-signature';

export type TestStore = {
  readonly endpoint: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Returns the received requests in order, such as `PUT /bucket/key?partNumber=1`. */
  readonly requests: () => readonly string[];
  /**
   * Makes all following PUT and POST requests fail with this status and S3 error code. Null restores normal behavior.
   */
  readonly failWrites: (error: { readonly status: number; readonly code: string } | null) => void;
  /** Drops the connection of each following request after this many body bytes. Null restores normal behavior. */
  readonly dropConnectionsAfter: (bytes: number | null) => void;
  readonly stop: () => Promise<void>;
};

const SECRET = 'S3RVER';

type Options = {
  readonly address: string;
  readonly bucket: string;
  /** Default: a free port. */
  readonly port?: number;
  /** Serves HTTPS with this certificate. */
  readonly tls?: { readonly certPem: string; readonly keyPem: string };
};

/** Starts a store with one empty bucket. `stop` deletes its data. */
export const startTestStore = async ({ address, bucket, port = 0, tls }: Options): Promise<TestStore> => {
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
  const waitForTurn = createDirectoryTurns();
  const requests: string[] = [];
  let writeError: { readonly status: number; readonly code: string } | null = null;
  let dropAfterBytes: number | null = null;
  const handleRequest = (request: IncomingMessage, response: ServerResponse): void => {
    requests.push(`${request.method} ${request.url}`);
    if (writeError !== null && (request.method === 'PUT' || request.method === 'POST')) {
      respondWithError(request, response, writeError);
      return;
    }
    if (!isSignedWith(request, SECRET)) {
      respondWithError(request, response, { status: 403, code: 'SignatureDoesNotMatch' });
      return;
    }
    void waitForTurn(request, response).then(() => {
      if (dropAfterBytes !== null) dropConnectionAfter(request, dropAfterBytes);
      serve(request, response);
    });
  };
  const server =
    tls === undefined
      ? createServer(handleRequest)
      : createTlsServer({ cert: tls.certPem, key: tls.keyPem }, handleRequest);
  server.listen(port, address);
  await once(server, 'listening');
  return {
    endpoint: `${tls === undefined ? 'http' : 'https'}://${address}:${(server.address() as AddressInfo).port}`,
    // s3rver has only this built-in account.
    accessKeyId: 'S3RVER',
    secretAccessKey: SECRET,
    requests: () => requests,
    failWrites: (error) => {
      writeError = error;
    },
    dropConnectionsAfter: (bytes) => {
      dropAfterBytes = bytes;
    },
    stop: async () => {
      server.closeAllConnections();
      await new Promise((done) => server.close(done));
      await rm(directory, { recursive: true, force: true });
    },
  };
};

/**
 * Returns a function that keeps a PUT and a DELETE in the same directory from running at once. s3rver 3.7.1 removes a
 * directory with its last object, and a concurrent upload into that directory then ends the process.
 */
const createDirectoryTurns = () => {
  const running = new Set<{ readonly method: string; readonly directory: string; readonly closed: Promise<void> }>();
  return async ({ method, url = '' }: IncomingMessage, response: ServerResponse): Promise<void> => {
    if (method !== 'PUT' && method !== 'DELETE') return;
    const directory = dirname(url.split('?')[0] ?? '');
    const earlier = [...running].filter((other) => other.method !== method && other.directory === directory);
    const turn = { method, directory, closed: new Promise<void>((resolve) => response.once('close', resolve)) };
    running.add(turn);
    void turn.closed.then(() => running.delete(turn));
    await Promise.all(earlier.map(({ closed }) => closed));
  };
};

const respondWithError = (
  request: IncomingMessage,
  response: ServerResponse,
  { status, code }: { readonly status: number; readonly code: string },
): void => {
  request.resume();
  response
    .writeHead(status, { 'content-type': 'application/xml' })
    .end(`<Error><Code>${code}</Code><Message>as the test wants it</Message></Error>`);
};

const dropConnectionAfter = (request: IncomingMessage, dropAfterBytes: number): void => {
  let remainingBytes = dropAfterBytes;
  request.on('data', (chunk: Buffer) => {
    remainingBytes -= chunk.length;
    if (remainingBytes <= 0) request.socket.destroy();
  });
};
