import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { createLocalApi } from './local-api';

type Respond = (response: ServerResponse) => void;
const lose: Respond = (response) => void response.destroy();
const succeed: Respond = (response) => void response.end(JSON.stringify({ result: { data: 'new password' } }));
const rejectKey: Respond = (response) => {
  const problem = toProblem(new AppError('CA_KEY_MISSING', { message: 'no cluster key' }), 'request');
  response.writeHead(503).end(JSON.stringify({ error: { data: { problem } } }));
};

/** Sends a mutation to a fake daemon that returns these responses in order. Without responses, no daemon listens. */
const sendMutation = async (responses: readonly Respond[], forMs: number) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-local-'));
  const socketPath = join(dir, 'admin.sock');
  const keys: unknown[] = [];
  const server = createServer((request, response) => {
    responses[keys.length]?.(response);
    keys.push(request.headers['idempotency-key']);
  });
  onTestFinished(async () => {
    server.close();
    await rm(dir, { recursive: true });
  });
  if (responses.length > 0) await once(server.listen(socketPath), 'listening');
  const callApi = createLocalApi(socketPath, { forMs, onStart: () => undefined });
  const result = await callApi({
    kind: 'mutation',
    procedure: 'access.users.resetPassword',
    input: {},
    schema: z.string(),
  }).catch((error: unknown) => error);
  return { result, keys };
};

describe('a mutation over the admin socket', () => {
  it('is resent with the same idempotency key if its response is lost', { timeout: 30_000 }, async () => {
    const { result, keys } = await sendMutation([lose, succeed], 60_000);
    expect(result).toBe('new password');
    expect(keys).toEqual([expect.any(String), keys[0]]);
  });

  it('is reported as unknown if no response arrives in time', async () => {
    expect((await sendMutation([lose], 0)).result).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it('fails immediately if the daemon is not running', async () => {
    expect((await sendMutation([], 60_000)).result).toMatchObject({ code: 'DAEMON_UNREACHABLE' });
  });

  it('is sent without an idempotency key to a replica that lacks the cluster key', async () => {
    expect(await sendMutation([rejectKey, succeed], 60_000)).toEqual({
      result: 'new password',
      keys: [expect.any(String), undefined],
    });
  });
});
