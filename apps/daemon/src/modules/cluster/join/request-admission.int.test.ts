// Tests how a joining host connects and requests admission. The replicas are two HTTPS servers with scripted responses,
// and sleeps return immediately.

import { setMaxListeners } from 'node:events';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { failCheck, passCheck, warnCheck } from '@quorate/core/join/check-result';
import type { CommitResponse, PrepareResponse } from '@quorate/core/join/wire';
import { publicKeySha256 } from '@quorate/pki/chain';
import { readCsr } from '@quorate/pki/csr';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type CommitInput, openSession, requestAdmission, toPreflightError } from './request-admission';
import { makeCommitResponse } from './testing/installing-host';
import { createInstantClock, type InstantClock } from './testing/instant-clock';
import { makeJoiner } from './testing/join-fixtures';
import {
  createScriptedCluster,
  type ScriptedCluster,
  type ScriptedReplica,
  type ScriptedResponse,
} from './testing/scripted-cluster';

const NEVER = new AbortController().signal;
// Each TLS handshake keeps an abort listener on this signal until its timeout has elapsed.
setMaxListeners(0, NEVER);
const COMMIT_ROUTE = 'POST /v1/cluster/join';

let cluster: ScriptedCluster;
let replicaA: ScriptedReplica;
let replicaB: ScriptedReplica;
let commitResponse: CommitResponse;
let keyPem: string;
beforeAll(async () => {
  [cluster, { commitResponse, keyPem }] = await Promise.all([createScriptedCluster(), makeCommitResponse()]);
  [replicaA, replicaB] = await Promise.all([cluster.replica('127.0.24.31'), cluster.replica('127.0.24.32')]);
});
afterAll(async () => {
  await replicaA?.close();
  await replicaB?.close();
});

let clock: InstantClock;
let lines: string[];
let failpoints: string[];
let prepareCount = 0;
beforeEach(() => {
  replicaA.reset();
  replicaB.reset();
  clock = createInstantClock();
  lines = [];
  failpoints = [];
  prepareCount = 0;
});

const makePrepareResponse = (replicaUrls: readonly string[]): PrepareResponse => ({
  checks: [],
  clusterId: cluster.ca.clusterId,
  servedBy: 'n0',
  serverTime: new Date().toISOString(),
  timers: { heartbeatMs: 100, electionMs: 1_000 },
  versions: { quorate: '0.1.0', etcd: '3.5.16' },
  dbSizeBytes: 0,
  replicaUrls: [...replicaUrls],
  peerUrls: [],
});
const input = (urls: readonly string[], overrides: Partial<CommitInput> = {}): CommitInput => ({
  ticket: { urls, token: 'qrt_join_a_token', caFingerprint: cluster.ca.fingerprint },
  joiner: makeJoiner(1, { publicKeySha256: publicKeySha256(keyPem) }),
  keyPem,
  timeoutMs: 5_000,
  prepare: async () => {
    prepareCount += 1;
    return makePrepareResponse(urls);
  },
  ...overrides,
});
const run = (urls: readonly string[], overrides: Partial<CommitInput> = {}, signal = NEVER) =>
  requestAdmission(
    { clock, failpoint: (point) => void failpoints.push(point), report: (line) => void lines.push(line) },
    input(urls, overrides),
    signal,
  );
/** Returns a script that rejects the first `times` commit requests and then admits the host. */
const rejectTimes =
  (code: ErrorCode, times: number, data: Record<string, unknown> = {}) =>
  (_request: unknown, count: number) =>
    count <= times ? new AppError(code, { message: `${code} for now`, data }) : commitResponse;
const admit = () => commitResponse;

describe('connecting to the cluster', () => {
  it('uses the first address that presents the pinned CA', async () => {
    const session = await openSession(
      { clock },
      {
        urls: ['https://127.0.24.33:9', replicaB.url, replicaA.url],
        caFingerprint: cluster.ca.fingerprint,
        timeoutMs: 0,
      },
      NEVER,
    );
    session.client.close();
    expect(session).toMatchObject({ url: replicaB.url, caCertPem: cluster.ca.certPem });
    expect(replicaB.requests).toEqual([]);
  });

  it('rejects a different CA without sending the token, after asking only whether the CA was rotated', async () => {
    const otherFingerprint = `sha256:${'0'.repeat(64)}`;
    await expect(
      run([replicaA.url], {
        ticket: { urls: [replicaA.url], token: 'qrt_join_a_token', caFingerprint: otherFingerprint },
      }),
    ).rejects.toMatchObject({
      code: 'JOIN_FINGERPRINT_MISMATCH',
    });
    expect(replicaA.requests).toEqual([
      { route: `GET /v1/ca/successor?of=${encodeURIComponent(otherFingerprint)}`, clientName: null, body: null },
    ]);
    expect(clock.slept()).toBe(0);
  });

  it('retries until the timeout, then lists every address with its error', async () => {
    const urls = ['https://127.0.24.33:9', 'https://127.0.24.33:10'];
    await expect(run(urls, { timeoutMs: 3_000 })).rejects.toMatchObject({
      code: 'JOIN_UNREACHABLE',
      message: expect.stringMatching(/127\.0\.24\.33:9 .*127\.0\.24\.33:10/),
      data: { urls },
    });
    expect(clock.slept()).toBe(3_000);
    expect(prepareCount).toBe(0);
  });

  it('stops immediately when aborted', async () => {
    const reason = new AppError('STOPPING', { message: 'stop' });
    await expect(run(['https://127.0.24.33:9'], {}, AbortSignal.abort(reason))).rejects.toBe(reason);
  });
});

describe('requesting admission', () => {
  it('sends the token and the CSR in one request after the checks', async () => {
    replicaA.script(admit);
    expect(await run([replicaA.url])).toEqual(commitResponse);
    expect(failpoints).toEqual(['joiner:checked']);
    expect(replicaA.requests).toHaveLength(1);
    const body = replicaA.requests[0]?.body as { token: string; csrPem: string; joiner: { publicKeySha256: string } };
    expect(replicaA.requests[0]?.route).toBe(COMMIT_ROUTE);
    expect(body.token).toBe('qrt_join_a_token');
    expect((await readCsr(body.csrPem)).publicKeySha256).toBe(body.joiner.publicKeySha256);
    expect(JSON.stringify(body)).not.toContain('PRIVATE KEY');
  });

  it('sends no commit request if a check failed', async () => {
    const failure = new AppError('JOIN_CHECK_FAILED', { message: 'port closed' });
    await expect(run([replicaA.url], { prepare: () => Promise.reject(failure) })).rejects.toBe(failure);
    expect(replicaA.requests).toEqual([]);
  });

  it('rejects a response that does not match the schema', async () => {
    replicaA.script(() => ({ ...commitResponse, generation: 'first' }));
    await expect(run([replicaA.url])).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
  });
});

describe('when the cluster rejects the request', () => {
  it.each([
    'JOIN_TOKEN_INVALID',
    'JOIN_TOKEN_EXHAUSTED',
    'JOIN_NAME_TAKEN',
    'JOIN_PEER_URL_TAKEN',
    'JOIN_CLUSTER_TOKEN_MISMATCH',
    'JOIN_VERSION_INCOMPATIBLE',
    'FORBIDDEN',
    'INVALID_INPUT',
    'RATE_LIMITED',
  ] as const)('does not retry %s', async (code) => {
    replicaA.script(rejectTimes(code, 99));
    await expect(run([replicaA.url])).rejects.toMatchObject({
      code,
      message: `${code} for now`,
      data: { refusedBy: replicaA.url },
    });
    expect(replicaA.requests).toHaveLength(1);
    expect(clock.slept()).toBe(0);
  });

  it.each([
    'CONFLICT',
    'MEMBERSHIP_NOT_STABLE',
    'NO_LEADER',
    'NO_QUORUM',
    'TIMEOUT',
    'ETCD_UNAVAILABLE',
    'LEARNER_READ_ONLY',
    'CA_KEY_MISSING',
    'STARTING',
    'STOPPING',
  ] as const)('retries %s without repeating the checks', async (code) => {
    replicaA.script(rejectTimes(code, 2));
    expect(await run([replicaA.url])).toEqual(commitResponse);
    expect(replicaA.requests).toHaveLength(3);
    expect(prepareCount).toBe(1);
    expect(lines).toEqual([`${code} for now`]);
  });

  it('throws the last error after the timeout', async () => {
    replicaA.script(rejectTimes('NO_LEADER', 99));
    await expect(run([replicaA.url], { timeoutMs: 2_000 })).rejects.toMatchObject({ code: 'NO_LEADER' });
    expect(clock.slept()).toBe(2_000);
  });

  it('makes a new reservation if the previous one expired', async () => {
    replicaA.script(rejectTimes('JOIN_NOT_ACTIVE', 1));
    expect(await run([replicaA.url])).toEqual(commitResponse);
    expect(prepareCount).toBe(2);
    expect(failpoints).toEqual(['joiner:checked', 'joiner:checked']);
  });

  it('does not retry a join that was rolled back', async () => {
    replicaA.script(rejectTimes('JOIN_NOT_ACTIVE', 99, { undoneReason: 'evicted' }));
    await expect(run([replicaA.url])).rejects.toMatchObject({
      code: 'JOIN_NOT_ACTIVE',
      data: { undoneReason: 'evicted' },
    });
    expect(prepareCount).toBe(1);
  });

  it('waits in the queue beyond the normal timeout, and reports the wait once', async () => {
    replicaA.script(rejectTimes('JOIN_QUEUED', 10, { position: 2 }));
    expect(await run([replicaA.url], { timeoutMs: 250 })).toEqual(commitResponse);
    expect(clock.slept()).toBe(1_250);
    expect(lines).toEqual(['JOIN_QUEUED for now']);
  });

  it('stops waiting in the queue after 15 minutes', async () => {
    clock = createInstantClock({ factor: 120 });
    replicaA.script(rejectTimes('JOIN_QUEUED', 1_000));
    await expect(run([replicaA.url], { timeoutMs: 61_000 })).rejects.toMatchObject({ code: 'JOIN_QUEUED' });
    expect(Math.floor(clock.slept() / 60_000)).toBe(15);
  });
});

describe('when a replica fails during the join', () => {
  it('continues on another replica without repeating the checks', async () => {
    replicaA.script(() => 'cut');
    replicaB.script(admit);
    expect(await run([replicaA.url, replicaB.url])).toEqual(commitResponse);
    expect([replicaA.requests.length, replicaB.requests.length, prepareCount]).toEqual([1, 1, 1]);
  });

  it('fails over to a replica that only the prepare response listed', async () => {
    replicaA.script(rejectTimes('STOPPING', 99));
    replicaB.script(admit);
    const prepare = async () => makePrepareResponse([replicaA.url, replicaB.url]);
    expect(await run([replicaA.url], { prepare })).toEqual(commitResponse);
    expect([replicaA.requests.length, replicaB.requests.length]).toEqual([1, 1]);
  });

  it('retries the same replica if it is the only one', async () => {
    replicaA.script((_request, count): ScriptedResponse => (count < 3 ? 'cut' : commitResponse));
    expect(await run([replicaA.url])).toEqual(commitResponse);
    expect(replicaA.requests).toHaveLength(3);
  });
});

describe('toPreflightError', () => {
  const common = { side: 'cluster', detail: 'found' } as const;

  it('returns null if no check failed, even with warnings', () => {
    expect(toPreflightError([])).toBeNull();
    expect(
      toPreflightError([passCheck({ ...common, id: 'token' }), warnCheck({ ...common, id: 'clock', fix: 'set it' })]),
    ).toBeNull();
  });

  it('uses the code and hint of the first failure in check order, and lists all failures', () => {
    const error = toPreflightError([
      failCheck({ ...common, id: 'dial-peer', detail: 'port closed', fix: 'open it', code: 'JOIN_CHECK_FAILED' }),
      failCheck({ ...common, id: 'name', detail: 'name taken', fix: 'choose another', code: 'JOIN_NAME_TAKEN' }),
    ]);
    expect(error).toMatchObject({
      code: 'JOIN_NAME_TAKEN',
      hint: 'choose another',
      message: 'port closed; name taken',
      data: { checks: ['dial-peer', 'name'] },
    });
  });

  it('uses JOIN_CHECK_FAILED for an error code that this version does not know', () => {
    const failed = { ...failCheck({ ...common, id: 'queue', fix: 'wait', code: 'JOIN_QUEUED' }), code: 'A_LATER_CODE' };
    expect(toPreflightError([failed])?.code).toBe('JOIN_CHECK_FAILED');
  });
});
