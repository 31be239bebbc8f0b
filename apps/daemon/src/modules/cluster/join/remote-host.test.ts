import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { afterEach, describe, expect, it } from 'vitest';
import { openRemoteHost } from './remote-host';

const NEVER = new AbortController().signal;
const CREDENTIAL = 'a-bearer-secret-of-the-host';
const FINGERPRINT = `sha256:${'ab'.repeat(32)}`;
const JOIN_INPUT = {
  cpUrls: ['https://10.0.0.1:8443'],
  token: 't',
  caFingerprint: FINGERPRINT,
  force: false,
  checkOnly: false,
};
const ADDRESS = '127.0.27.41';

const servers: http.Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

type RecordedRequest = { readonly url: string | undefined; readonly authorization: string | undefined };
/** Starts a plain HTTP server that responds with the given handler and records its requests. */
const serve = async (
  respond: (response: http.ServerResponse) => void,
): Promise<{ url: string; requests: RecordedRequest[] }> => {
  const requests: RecordedRequest[] = [];
  const server = http.createServer((request, response) => {
    requests.push({ url: request.url, authorization: request.headers.authorization });
    request.resume();
    respond(response);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, ADDRESS, resolve));
  return { url: `http://${ADDRESS}:${(server.address() as AddressInfo).port}`, requests };
};
const json = (status: number, body: unknown) => (response: http.ServerResponse) => {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
};
const problem = (error: AppError) => {
  const body = toProblem(error, 'r1');
  return json(body.status, body);
};
const open = (url: string, caFingerprint?: string) =>
  openRemoteHost({ url, credential: CREDENTIAL, caFingerprint }, NEVER);
const captureError = (attempt: Promise<unknown>): Promise<AppError> =>
  attempt.then(() => Promise.reject(new Error('expected the call to fail')), toAppError);
const captureJoinError = async (url: string): Promise<AppError> =>
  captureError((await open(url)).join(JOIN_INPUT, NEVER));

describe('host URL', () => {
  it.each([
    ['http://10.0.0.12:8080', 'plain HTTP'],
    ['http://example.com', 'plain HTTP'],
    ['https://user:pw@10.0.0.12:8080', 'https://host:port'],
    ['https://10.0.0.12:8080/v1', 'https://host:port'],
    ['file:///etc/passwd', 'https://host:port'],
    ['nonsense', 'https://host:port'],
  ])('rejects %s before connecting', async (url, expectedMessage) => {
    expect(await captureError(open(url))).toMatchObject({
      code: 'INVALID_INPUT',
      message: expect.stringContaining(expectedMessage),
    });
  });

  it('requires a CA fingerprint for HTTPS and rejects one for HTTP', async () => {
    expect(await captureError(open('https://127.0.27.41:9'))).toMatchObject({
      code: 'INVALID_INPUT',
      hint: expect.stringContaining('quorated ca fingerprint'),
    });
    expect(await captureError(open('http://127.0.27.41:9', FINGERPRINT))).toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('fails with HOST_UNREACHABLE and a hint if nothing listens at the address', async () => {
    expect(await captureError(open('https://127.0.27.41:9', FINGERPRINT))).toMatchObject({
      code: 'HOST_UNREACHABLE',
      hint: expect.stringContaining('8080'),
    });
    expect(await captureJoinError('http://127.0.27.41:9')).toMatchObject({ code: 'HOST_UNREACHABLE' });
  });
});

describe('join request', () => {
  it('sends the credential and drops response fields that are not in the schema', async () => {
    const { url, requests } = await serve(
      json(202, { accepted: true, name: 'fresh', checks: [], extra: 'not passed on' }),
    );
    expect(await (await open(url)).join(JOIN_INPUT, NEVER)).toEqual({ accepted: true, name: 'fresh', checks: [] });
    expect(requests).toEqual([{ url: '/v1/host/join', authorization: `Bearer ${CREDENTIAL}` }]);
  });

  it.each(['UNAUTHENTICATED', 'FORBIDDEN', 'RATE_LIMITED'] as const)(
    'converts %s from the host to HOST_CREDENTIAL_REFUSED',
    async (code) => {
      const { url } = await serve(problem(new AppError(code, { message: 'm' })));
      const error = await captureJoinError(url);
      expect(error).toMatchObject({ code: 'HOST_CREDENTIAL_REFUSED' });
      expect(JSON.stringify([error.message, error.hint, error.data])).not.toContain(CREDENTIAL);
    },
  );

  it('passes on the code, message, hint and failed checks of a rejection, but no other data', async () => {
    const failed = [
      { id: 'name', side: 'cluster', verdict: 'fail', detail: 'taken', fix: 'choose', code: 'JOIN_NAME_TAKEN' },
    ];
    const { url } = await serve(
      problem(
        new AppError('JOIN_NAME_TAKEN', {
          message: 'taken',
          hint: 'Choose another.',
          data: { failed, secret: 'stays there' },
        }),
      ),
    );
    expect(await captureJoinError(url)).toMatchObject({
      code: 'HOST_REFUSED',
      hint: 'Choose another.',
      data: { host: { code: 'JOIN_NAME_TAKEN', message: 'taken', hint: 'Choose another.' }, failed },
    });
    expect(JSON.stringify((await captureJoinError(url)).data)).not.toContain('stays there');
  });

  it('does not follow redirects', async () => {
    const target = await serve(json(202, { accepted: true, name: 'x', checks: [] }));
    const { url } = await serve(
      (response) => void response.writeHead(307, { location: `${target.url}/v1/host/join` }).end(),
    );
    expect(await captureJoinError(url)).toMatchObject({ code: 'HOST_UNREACHABLE' });
    expect(target.requests).toEqual([]);
  });

  it.each([
    ['a response that is not JSON', (response: http.ServerResponse) => void response.end('<html>')],
    ['a response of the wrong shape', json(200, { hello: 'world' })],
    ['an unknown error format', json(400, { error: 'x' })],
    [
      'an oversized response',
      (response: http.ServerResponse) => void response.end(JSON.stringify('x'.repeat(300_000))),
    ],
  ])('treats %s as HOST_UNREACHABLE and does not quote the response', async (_, respond) => {
    const { url } = await serve(respond);
    const error = await captureJoinError(url);
    expect(error.code).toBe('HOST_UNREACHABLE');
    expect(error.message).not.toMatch(/html|hello|xxx/);
  });
});
