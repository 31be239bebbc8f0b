// Tests remote joins with tokens in a real etcd. The joining host is a fake HTTP server, and sleeps return immediately.

import { createHash } from 'node:crypto';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import type { AdoptInput, AdoptState, HostJoinState } from '@quorate/core/api/adopt';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createRemoteJoins, type RemoteJoins } from './remote-join';
import {
  type AdmittingReplica,
  FINGERPRINT,
  makeMutationContext,
  NEVER_ABORTED,
  startAdmittingReplica,
} from './testing/admitting-replica';
import { createInstantClock } from './testing/instant-clock';
import { makeJoin, makeJoiner } from './testing/join-fixtures';

const HOST_ADDRESS = '127.0.27.42';
const NO_JOIN: HostJoinState = {
  phase: 'none',
  tokenId: null,
  name: null,
  lines: [],
  error: null,
  requestedAt: null,
  endedAt: null,
};
const ERROR = { code: 'JOIN_CHECK_FAILED', message: 'port 2380 is not reachable', hint: 'Open the port.' };

let replica: AdmittingReplica;
let shutdown: AbortController;
let undone: string[];
/** The fake host. Tests replace `join` and `state` to choose its responses. */
let host: {
  url: string;
  join: (token: string, name?: string) => object | AppError;
  state: () => HostJoinState;
  close: () => Promise<void>;
};
beforeAll(async () => {
  replica = await startAdmittingReplica('127.0.27.31');
});
afterAll(() => replica?.server.stop());
beforeEach(async () => {
  await replica.reset();
  shutdown = new AbortController();
  undone = [];
  host = await startHost();
});
afterEach(async () => {
  shutdown.abort();
  await host.close();
});

const startHost = async (): Promise<typeof host> => {
  const server = http.createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const body =
      chunks.length === 0
        ? {}
        : (JSON.parse(Buffer.concat(chunks).toString('utf8')) as { token?: string; name?: string });
    const result = request.method === 'POST' ? host.join(body.token ?? '', body.name) : host.state();
    const responseBody = result instanceof AppError ? toProblem(result, 'r') : result;
    response
      .writeHead(result instanceof AppError ? toProblem(result, 'r').status : 200)
      .end(JSON.stringify(responseBody));
  });
  await new Promise<void>((resolve) => server.listen(0, HOST_ADDRESS, resolve));
  return {
    url: `http://${HOST_ADDRESS}:${(server.address() as AddressInfo).port}`,
    join: () => ({ accepted: true, name: 'fresh', checks: [] }),
    state: () => NO_JOIN,
    close: async () => {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
};

const makeRemoteJoins = (overrides: { joins?: () => Promise<readonly JoinRecord[]> } = {}): RemoteJoins =>
  createRemoteJoins({
    clock: createInstantClock({ factor: 10 }),
    logger: silentLogger,
    signal: shutdown.signal,
    caFingerprint: () => FINGERPRINT,
    clusterToken: 'quorate-cluster',
    names: () => ['n1', 'n2'],
    tokens: replica.tokenService,
    joins:
      overrides.joins ?? (async (signal) => (await replica.joins.list({ signal })).records.map(({ value }) => value)),
    undo: async (join, signal) => void undone.push(join.joinId, signal.aborted ? 'late' : 'in time'),
    progress: () => null,
  });
const makeInput = (overrides: Partial<AdoptInput> = {}): AdoptInput => ({
  url: host.url,
  credential: 'secret-of-the-host',
  force: false,
  checkOnly: false,
  ...overrides,
});
const tokenStates = async () => (await replica.tokenService.list(NEVER_ABORTED)).map(({ state }) => state);
const waitForPhase = async (
  remoteJoins: RemoteJoins,
  tokenId: string,
  phase: AdoptState['phase'],
): Promise<AdoptState> => {
  for (const deadline = performance.now() + 20_000; performance.now() < deadline;) {
    const state = await remoteJoins.state(tokenId, NEVER_ABORTED);
    if (state.phase === phase) return state;
    // Yield to the event loop, because calls that are served from memory would starve sockets and timers.
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
  throw new Error(`the remote join did not reach the phase ${phase}`);
};
const makeRecord = (tokenId: string, overrides: Partial<JoinRecord>): JoinRecord =>
  makeJoin(1, {
    tokenId,
    phase: 'catching-up',
    admittedAtMs: 1,
    memberId: '1a',
    joiner: makeJoiner(1, { name: 'fresh' }),
    ...overrides,
  });

describe('when the host accepts', () => {
  it('creates a single-use token that is valid for 15 minutes', async () => {
    const started = await makeRemoteJoins().start(makeInput(), makeMutationContext());
    expect(started).toMatchObject({ phase: 'accepted', name: 'fresh', url: host.url, error: null });
    const [token] = await replica.tokenService.list(NEVER_ABORTED);
    expect(token).toMatchObject({
      id: started.tokenId,
      maxUses: 1,
      state: 'active',
      name: `remote join of ${new URL(host.url).host}`,
    });
    expect(Date.parse(token?.expiresAt ?? '') - Date.parse(token?.createdAt ?? '')).toBe(15 * 60_000);
  });

  it('reports the promotion from the join record, also on other replicas', async () => {
    let tokenId = '';
    const joins = async () => (tokenId === '' ? [] : [makeRecord(tokenId, { phase: 'promoted' })]);
    const remoteJoins = makeRemoteJoins({ joins });
    tokenId = (await remoteJoins.start(makeInput(), makeMutationContext())).tokenId;
    expect(await remoteJoins.state(tokenId, NEVER_ABORTED)).toMatchObject({
      phase: 'promoted',
      url: host.url,
      error: null,
    });
    expect(await makeRemoteJoins({ joins }).state(tokenId, NEVER_ABORTED)).toMatchObject({
      phase: 'promoted',
      url: null,
      name: 'fresh',
    });
  });

  it('reports a later failure with the error of the host, and revokes the token', async () => {
    const remoteJoins = makeRemoteJoins();
    const { tokenId } = await remoteJoins.start(makeInput(), makeMutationContext());
    host.state = () => ({ ...NO_JOIN, phase: 'failed', tokenId, error: ERROR });
    expect(await waitForPhase(remoteJoins, tokenId, 'failed')).toMatchObject({ error: ERROR });
    await expect.poll(tokenStates).toEqual(['revoked']);
  });

  it('times out if the host never reports on this join', { tags: ['extended'] }, async () => {
    host.state = () => ({ ...NO_JOIN, phase: 'failed', tokenId: 'another', error: ERROR });
    const remoteJoins = makeRemoteJoins();
    const { tokenId } = await remoteJoins.start(makeInput(), makeMutationContext());
    expect(await waitForPhase(remoteJoins, tokenId, 'failed')).toMatchObject({ error: { code: 'JOIN_TIMEOUT' } });
    await expect.poll(tokenStates).toEqual(['revoked']);
  });

  it('reports the rollback reason of the cluster if the host reports no error', async () => {
    let tokenId = '';
    const joins = async () =>
      tokenId === '' ? [] : [makeRecord(tokenId, { phase: 'undone', undoneReason: 'no progress for 5m' })];
    const remoteJoins = makeRemoteJoins({ joins });
    tokenId = (await remoteJoins.start(makeInput(), makeMutationContext())).tokenId;
    const failed = await waitForPhase(remoteJoins, tokenId, 'failed');
    expect(failed.error).toMatchObject({
      code: 'JOIN_ROLLED_BACK',
      message: expect.stringContaining('no progress for 5m'),
    });
  });
});

describe('when the name of the host is taken', () => {
  const failed = [
    {
      id: 'name',
      side: 'cluster',
      verdict: 'fail',
      detail: 'n1 is taken',
      fix: 'Choose another.',
      code: 'JOIN_NAME_TAKEN',
    },
  ];
  beforeEach(() => {
    host.join = (_, name) =>
      name === 'n3'
        ? { accepted: true, name, checks: [] }
        : new AppError('JOIN_NAME_TAKEN', { message: 'taken', data: { failed } });
  });

  it('uses the next free name, unless the user specified the name', async () => {
    expect(await makeRemoteJoins().start(makeInput(), makeMutationContext())).toMatchObject({
      phase: 'accepted',
      name: 'n3',
    });
    await expect(makeRemoteJoins().start(makeInput({ name: 'n1' }), makeMutationContext())).rejects.toMatchObject({
      code: 'HOST_REFUSED',
    });
  });
});

describe('when the host fails after making a reservation', () => {
  it('releases the reservation immediately', async () => {
    let tokenId = '';
    const joins = async () =>
      tokenId === '' ? [] : [makeRecord(tokenId, { phase: 'checked', admittedAtMs: null, memberId: null })];
    const remoteJoins = makeRemoteJoins({ joins });
    host.state = () => ({ ...NO_JOIN, phase: 'failed', tokenId, error: ERROR });
    tokenId = (await remoteJoins.start(makeInput(), makeMutationContext())).tokenId;
    await waitForPhase(remoteJoins, tokenId, 'failed');
    expect(undone).toEqual([makeRecord(tokenId, {}).id, 'in time']);
  });
});

describe('when the host cannot join', () => {
  it('revokes the token and reports the error of the host', async () => {
    host.join = () => new AppError('JOIN_LOCAL_DATA', { message: 'this host is n1 of cluster x', hint: 'Use force.' });
    const error = await makeRemoteJoins().start(makeInput(), makeMutationContext()).then(null, toAppError);
    expect(error).toMatchObject({
      code: 'HOST_REFUSED',
      hint: 'Use force.',
      data: { host: { code: 'JOIN_LOCAL_DATA' } },
    });
    expect(await tokenStates()).toEqual(['revoked']);
  });

  it('creates no token if the host has the CA of this cluster', async () => {
    const error = await makeRemoteJoins()
      .start(makeInput({ hostCaFingerprint: FINGERPRINT }), makeMutationContext())
      .then(null, toAppError);
    expect(error).toMatchObject({ code: 'CONFLICT' });
    expect(await tokenStates()).toEqual([]);
  });
});

describe('when only the checks are requested', () => {
  it('returns the failed checks and revokes the token', async () => {
    const failed = {
      id: 'name',
      side: 'cluster',
      verdict: 'fail',
      detail: 'n1 is taken',
      fix: 'Choose another.',
      code: 'JOIN_NAME_TAKEN',
    };
    host.join = () => ({ accepted: false, name: 'n1', checks: [failed] });
    const checked = await makeRemoteJoins().start(makeInput({ checkOnly: true, name: 'n1' }), makeMutationContext());
    expect(checked).toMatchObject({
      phase: 'checked',
      checks: [failed],
      error: { code: 'JOIN_NAME_TAKEN', hint: 'Choose another.' },
    });
    expect(await tokenStates()).toEqual(['revoked']);
  });
});

describe('when a request is retried after its replica crashed', () => {
  const retryContext = () =>
    makeMutationContext({
      idempotency: { seed: (label) => createHash('sha256').update(label).digest(), isRetry: true },
    });

  it('does not contact a host that is already joining', async () => {
    const { token } = await replica.tokenService.create({ kind: 'cluster' }, retryContext());
    host.join = () => new AppError('INTERNAL', { message: 'it must not be asked' });
    const joins = async () => [makeRecord(token.id, {})];
    expect(await makeRemoteJoins({ joins }).start(makeInput(), retryContext())).toMatchObject({
      tokenId: token.id,
      phase: 'joining',
    });
    expect(await tokenStates()).toEqual(['active']);
  });

  it('keeps the token if the host is unreachable, because the host may be restarting', async () => {
    const url = host.url;
    await host.close();
    expect(await makeRemoteJoins().start(makeInput({ url }), retryContext())).toMatchObject({
      phase: 'accepted',
      url: null,
    });
    expect(await tokenStates()).toEqual(['active']);
  });
});

describe('when the token ID is unknown', () => {
  it('throws NOT_FOUND', async () => {
    await expect(makeRemoteJoins().state('zzzzzzzzzz', NEVER_ABORTED)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
