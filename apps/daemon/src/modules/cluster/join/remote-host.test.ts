import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { afterEach, describe, expect, it } from 'vitest';
import { openRemoteHost } from './remote-host';

const NEVER = new AbortController().signal;
const CREDENTIAL = 'a-bearer-secret-of-the-host';
const PIN = `sha256:${'ab'.repeat(32)}`;
const ASK = { cpUrls: ['https://10.0.0.1:8443'], token: 't', caFingerprint: PIN, force: false, checkOnly: false };
const ADDRESS = '127.0.27.41';

const servers: http.Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

type Seen = { readonly url: string | undefined; readonly authorization: string | undefined };
/** A host in plain HTTP that answers as it is told, and remembers what it was asked. */
const serve = async (answer: (response: http.ServerResponse) => void): Promise<{ url: string; seen: Seen[] }> => {
  const seen: Seen[] = [];
  const server = http.createServer((request, response) => {
    seen.push({ url: request.url, authorization: request.headers.authorization });
    request.resume();
    answer(response);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, ADDRESS, resolve));
  return { url: `http://${ADDRESS}:${(server.address() as AddressInfo).port}`, seen };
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
const refusalOf = (attempt: Promise<unknown>): Promise<AppError> =>
  attempt.then(() => Promise.reject(new Error('it was not refused')), toAppError);
const askRefused = async (url: string): Promise<AppError> => refusalOf((await open(url)).join(ASK, NEVER));

describe('a URL of a host', () => {
  it.each([
    ['http://10.0.0.12:8080', 'plain HTTP'],
    ['http://example.com', 'plain HTTP'],
    ['https://user:pw@10.0.0.12:8080', 'https://host:port'],
    ['https://10.0.0.12:8080/v1', 'https://host:port'],
    ['file:///etc/passwd', 'https://host:port'],
    ['nonsense', 'https://host:port'],
  ])('%s is refused before anything is connected', async (url, words) => {
    expect(await refusalOf(open(url))).toMatchObject({
      code: 'INVALID_INPUT',
      message: expect.stringContaining(words),
    });
  });

  it('needs the fingerprint of its CA for https, and cannot have one for http', async () => {
    expect(await refusalOf(open('https://127.0.27.41:9'))).toMatchObject({
      code: 'INVALID_INPUT',
      hint: expect.stringContaining('quorated ca fingerprint'),
    });
    expect(await refusalOf(open('http://127.0.27.41:9', PIN))).toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('that nobody answers at is HOST_UNREACHABLE, with what to look at', async () => {
    expect(await refusalOf(open('https://127.0.27.41:9', PIN))).toMatchObject({
      code: 'HOST_UNREACHABLE',
      hint: expect.stringContaining('8080'),
    });
    expect(await askRefused('http://127.0.27.41:9')).toMatchObject({ code: 'HOST_UNREACHABLE' });
  });
});

describe('a host that is asked', () => {
  it('gets the credential, and its answer is what the schema names', async () => {
    const { url, seen } = await serve(json(202, { accepted: true, name: 'fresh', checks: [], extra: 'not passed on' }));
    expect(await (await open(url)).join(ASK, NEVER)).toEqual({ accepted: true, name: 'fresh', checks: [] });
    expect(seen).toEqual([{ url: '/v1/host/join', authorization: `Bearer ${CREDENTIAL}` }]);
  });

  it.each(['UNAUTHENTICATED', 'FORBIDDEN', 'RATE_LIMITED'] as const)(
    'and says %s is told as its refusal, not as that of the caller',
    async (code) => {
      const { url } = await serve(problem(new AppError(code, { message: 'm' })));
      const error = await askRefused(url);
      expect(error).toMatchObject({ code: 'HOST_CREDENTIAL_REFUSED' });
      expect(JSON.stringify([error.message, error.hint, error.data])).not.toContain(CREDENTIAL);
    },
  );

  it('and refuses is quoted: code, words, remedy and failed checks', async () => {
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
    expect(await askRefused(url)).toMatchObject({
      code: 'HOST_REFUSED',
      hint: 'Choose another.',
      data: { host: { code: 'JOIN_NAME_TAKEN', message: 'taken', hint: 'Choose another.' }, failed },
    });
    expect(JSON.stringify((await askRefused(url)).data)).not.toContain('stays there');
  });

  it('and sends elsewhere is not followed', async () => {
    const target = await serve(json(202, { accepted: true, name: 'x', checks: [] }));
    const { url } = await serve(
      (response) => void response.writeHead(307, { location: `${target.url}/v1/host/join` }).end(),
    );
    expect(await askRefused(url)).toMatchObject({ code: 'HOST_UNREACHABLE' });
    expect(target.seen).toEqual([]);
  });

  it.each([
    ['something else than JSON', (response: http.ServerResponse) => void response.end('<html>')],
    ['another shape', json(200, { hello: 'world' })],
    ['a problem of nobody knows what', json(400, { error: 'x' })],
    ['too much', (response: http.ServerResponse) => void response.end(JSON.stringify('x'.repeat(300_000)))],
  ])('and answers %s is not a host of ours, and nothing of it is quoted', async (_, answer) => {
    const { url } = await serve(answer);
    const error = await askRefused(url);
    expect(error.code).toBe('HOST_UNREACHABLE');
    expect(error.message).not.toMatch(/html|hello|xxx/);
  });
});
