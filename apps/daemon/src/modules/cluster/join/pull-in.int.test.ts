import { createHash } from 'node:crypto';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import type { HostJoinState, PullInInput, PullInState } from '@quorate/core/api/push-join';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createPullIn, type PullIn } from './pull-in';
import {
  type AdmittingReplica,
  FINGERPRINT,
  NEVER,
  startAdmittingReplica,
  tokenChange,
} from './testing/admitting-replica';
import { createHastyClock } from './testing/hasty-clock';
import { makeJoin, makeJoiner } from './testing/join-fixtures';

const HOST_ADDRESS = '127.0.27.42';
const NO_JOIN: HostJoinState = {
  phase: 'none',
  tokenId: null,
  name: null,
  lines: [],
  error: null,
  askedAt: null,
  endedAt: null,
};
const ERROR = { code: 'JOIN_CHECK_FAILED', message: 'port 2380 is not reachable', hint: 'Open the port.' };

let replica: AdmittingReplica;
let ending: AbortController;
let undone: string[];
/** What the host says, in JSON or as an error; and what it was asked with. */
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
  ending = new AbortController();
  undone = [];
  host = await startHost();
});
afterEach(async () => {
  ending.abort();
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
    const answer = request.method === 'POST' ? host.join(body.token ?? '', body.name) : host.state();
    const sent = answer instanceof AppError ? toProblem(answer, 'r') : answer;
    response.writeHead(answer instanceof AppError ? toProblem(answer, 'r').status : 200).end(JSON.stringify(sent));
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

const pullInOf = (part: { joins?: () => Promise<readonly JoinRecord[]> } = {}): PullIn =>
  createPullIn({
    clock: createHastyClock({ factor: 10 }),
    logger: silentLogger,
    signal: ending.signal,
    caFingerprint: () => FINGERPRINT,
    clusterToken: 'quorate-cluster',
    names: () => ['n1', 'n2'],
    tokens: replica.tokenService,
    joins: part.joins ?? (async (signal) => (await replica.joins.list({ signal })).records.map(({ value }) => value)),
    undo: async (join, signal) => void undone.push(join.joinId, signal.aborted ? 'late' : 'in time'),
    progress: () => null,
  });
const wish = (part: Partial<PullInInput> = {}): PullInInput => ({
  url: host.url,
  credential: 'secret-of-the-host',
  force: false,
  checkOnly: false,
  ...part,
});
const tokenStates = async () => (await replica.tokenService.list(NEVER)).map(({ state }) => state);
const until = async (pullIn: PullIn, tokenId: string, phase: PullInState['phase']): Promise<PullInState> => {
  for (const deadline = performance.now() + 20_000; performance.now() < deadline; ) {
    const state = await pullIn.state(tokenId, NEVER);
    if (state.phase === phase) return state;
    // Answers from memory alone would leave sockets and timers no turn.
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
  throw new Error(`the push did not come to be ${phase}`);
};
const recordOf = (tokenId: string, part: Partial<JoinRecord>): JoinRecord =>
  makeJoin(1, {
    tokenId,
    phase: 'catching-up',
    admittedAtMs: 1,
    memberId: '1a',
    joiner: makeJoiner(1, { name: 'fresh' }),
    ...part,
  });

describe('a host that accepts', () => {
  it('was given a token for itself alone, good once and for a quarter of an hour', async () => {
    const asked = await pullInOf().start(wish(), tokenChange());
    expect(asked).toMatchObject({ phase: 'accepted', name: 'fresh', url: host.url, error: null });
    const [token] = await replica.tokenService.list(NEVER);
    expect(token).toMatchObject({
      id: asked.tokenId,
      maxUses: 1,
      state: 'active',
      name: `remote join of ${new URL(host.url).host}`,
    });
    expect(Date.parse(token?.expiresAt ?? '') - Date.parse(token?.createdAt ?? '')).toBe(15 * 60_000);
  });

  it('is promoted once its record says so, on a replica that did not push it too', async () => {
    let tokenId = '';
    const joins = async () => (tokenId === '' ? [] : [recordOf(tokenId, { phase: 'promoted' })]);
    const pullIn = pullInOf({ joins });
    tokenId = (await pullIn.start(wish(), tokenChange())).tokenId;
    expect(await pullIn.state(tokenId, NEVER)).toMatchObject({ phase: 'promoted', url: host.url, error: null });
    expect(await pullInOf({ joins }).state(tokenId, NEVER)).toMatchObject({
      phase: 'promoted',
      url: null,
      name: 'fresh',
    });
  });

  it('and fails later is told in its own words, and the token is revoked', async () => {
    const pullIn = pullInOf();
    const { tokenId } = await pullIn.start(wish(), tokenChange());
    host.state = () => ({ ...NO_JOIN, phase: 'failed', tokenId, error: ERROR });
    expect(await until(pullIn, tokenId, 'failed')).toMatchObject({ error: ERROR });
    await expect.poll(tokenStates).toEqual(['revoked']);
  });

  it('and is heard of no more has failed by the time its token is long over', async () => {
    host.state = () => ({ ...NO_JOIN, phase: 'failed', tokenId: 'another', error: ERROR });
    const pullIn = pullInOf();
    const { tokenId } = await pullIn.start(wish(), tokenChange());
    expect(await until(pullIn, tokenId, 'failed')).toMatchObject({ error: { code: 'JOIN_TIMEOUT' } });
    await expect.poll(tokenStates).toEqual(['revoked']);
  });

  it('whose join the cluster undid has failed with that reason when the host is silent', async () => {
    let tokenId = '';
    const joins = async () =>
      tokenId === '' ? [] : [recordOf(tokenId, { phase: 'undone', undoneReason: 'no progress for 5m' })];
    const pullIn = pullInOf({ joins });
    tokenId = (await pullIn.start(wish(), tokenChange())).tokenId;
    const failed = await until(pullIn, tokenId, 'failed');
    expect(failed.error).toMatchObject({
      code: 'JOIN_ROLLED_BACK',
      message: expect.stringContaining('no progress for 5m'),
    });
  });
});

describe('a host with the name of a member', () => {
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

  it('gets the next one that is free, unless somebody chose it', async () => {
    expect(await pullInOf().start(wish(), tokenChange())).toMatchObject({ phase: 'accepted', name: 'n3' });
    await expect(pullInOf().start(wish({ name: 'n1' }), tokenChange())).rejects.toMatchObject({ code: 'HOST_REFUSED' });
  });
});

describe('a host that failed with a place reserved', () => {
  it('gives the place back at once', async () => {
    let tokenId = '';
    const joins = async () =>
      tokenId === '' ? [] : [recordOf(tokenId, { phase: 'checked', admittedAtMs: null, memberId: null })];
    const pullIn = pullInOf({ joins });
    host.state = () => ({ ...NO_JOIN, phase: 'failed', tokenId, error: ERROR });
    tokenId = (await pullIn.start(wish(), tokenChange())).tokenId;
    await until(pullIn, tokenId, 'failed');
    expect(undone).toEqual([recordOf(tokenId, {}).id, 'in time']);
  });
});

describe('a host that refuses', () => {
  it('leaves no usable token, and its words', async () => {
    host.join = () => new AppError('JOIN_LOCAL_DATA', { message: 'this host is n1 of cluster x', hint: 'Use force.' });
    const error = await pullInOf().start(wish(), tokenChange()).then(null, toAppError);
    expect(error).toMatchObject({
      code: 'HOST_REFUSED',
      hint: 'Use force.',
      data: { host: { code: 'JOIN_LOCAL_DATA' } },
    });
    expect(await tokenStates()).toEqual(['revoked']);
  });

  it('is not asked at all, and no token is made, when its CA is that of this cluster', async () => {
    const error = await pullInOf()
      .start(wish({ hostCaFingerprint: FINGERPRINT }), tokenChange())
      .then(null, toAppError);
    expect(error).toMatchObject({ code: 'CONFLICT' });
    expect(await tokenStates()).toEqual([]);
  });
});

describe('a check alone', () => {
  it('tells what every failed check stands for, and leaves no usable token', async () => {
    const failed = {
      id: 'name',
      side: 'cluster',
      verdict: 'fail',
      detail: 'n1 is taken',
      fix: 'Choose another.',
      code: 'JOIN_NAME_TAKEN',
    };
    host.join = () => ({ accepted: false, name: 'n1', checks: [failed] });
    const checked = await pullInOf().start(wish({ checkOnly: true, name: 'n1' }), tokenChange());
    expect(checked).toMatchObject({
      phase: 'checked',
      checks: [failed],
      error: { code: 'JOIN_NAME_TAKEN', hint: 'Choose another.' },
    });
    expect(await tokenStates()).toEqual(['revoked']);
  });
});

describe('the same request once more, after the replica that had it died', () => {
  const again = () =>
    tokenChange({ once: { seed: (label) => createHash('sha256').update(label).digest(), isRepeat: true } });

  it('does not ask a host that joins already', async () => {
    const { token } = await replica.tokenService.create({ kind: 'cluster' }, again());
    host.join = () => new AppError('INTERNAL', { message: 'it must not be asked' });
    const joins = async () => [recordOf(token.id, {})];
    expect(await pullInOf({ joins }).start(wish(), again())).toMatchObject({ tokenId: token.id, phase: 'joining' });
    expect(await tokenStates()).toEqual(['active']);
  });

  it('leaves the token alone when the host restarts just now', async () => {
    const url = host.url;
    await host.close();
    expect(await pullInOf().start(wish({ url }), again())).toMatchObject({ phase: 'accepted', url: null });
    expect(await tokenStates()).toEqual(['active']);
  });
});

describe('a push that nobody made', () => {
  it('is NOT_FOUND', async () => {
    await expect(pullInOf().state('zzzzzzzzzz', NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
