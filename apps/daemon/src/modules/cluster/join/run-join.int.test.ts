// Tests a join on the joining host, using a temporary data directory and an HTTPS server with scripted cluster
// responses. No etcd is involved.

import { setMaxListeners } from 'node:events';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { AppError } from '@quorate/core/errors/app-error';
import { failCheck, passCheck } from '@quorate/core/join/check-result';
import type { CommitRequest, CommitResponse, PrepareResponse } from '@quorate/core/join/wire';
import { freePorts } from '@quorate/etcd/testing/free-port';
import { publicKeySha256 } from '@quorate/pki/chain';
import { readCsr } from '@quorate/pki/csr';
import { issueLeaf } from '@quorate/pki/leaf';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { readJoinerState } from './joiner-state';
import type { JoiningHost } from './joining-host';
import { type JoinRequest, type RunJoinDeps, releaseReservation, runJoin } from './run-join';
import {
  makeCommitResponse,
  makeDataDir,
  makeInstallPaths,
  readHostFiles,
  removeDataDir,
  writeOldData,
} from './testing/installing-host';
import { createInstantClock } from './testing/instant-clock';
import {
  createScriptedCluster,
  type ReceivedRequest,
  type ScriptedCluster,
  type ScriptedReplica,
} from './testing/scripted-cluster';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const HOST = '127.0.24.61';
const TIMERS = { heartbeatMs: 100, electionMs: 1_000 };
const VERSIONS = { quorate: '0.1.0', etcd: '3.5.16' };
const PREPARE_ROUTE = 'POST /v1/cluster/join/prepare';
const COMMIT_ROUTE = 'POST /v1/cluster/join';

let cluster: ScriptedCluster;
let replica: ScriptedReplica;
let commitResponse: CommitResponse;
let peerPort = 0;
let replicaPort = 0;
beforeAll(async () => {
  [cluster, { commitResponse }] = await Promise.all([createScriptedCluster(), makeCommitResponse()]);
  replica = await cluster.replica('127.0.24.62');
  [peerPort = 0, replicaPort = 0] = await freePorts(HOST, 2);
});
afterAll(() => replica?.close());

let dataDir: string;
let checks: readonly JoinCheck[];
let commit: (received: ReceivedRequest, count: number) => AppError | CommitResponse | Promise<CommitResponse>;
beforeEach(async () => {
  dataDir = await makeDataDir();
  checks = [passCheck({ id: 'token', side: 'cluster', detail: 'valid' })];
  commit = () => commitResponse;
  replica.reset();
  replica.script((received, count) => {
    if (received.route === PREPARE_ROUTE) return makePrepareResponse();
    if (received.route === COMMIT_ROUTE) return commit(received, count);
    return { phase: 'undone' };
  });
});
afterEach(() => removeDataDir(dataDir));

const makePrepareResponse = (): PrepareResponse => ({
  checks: [...checks],
  clusterId: cluster.ca.clusterId,
  servedBy: 'n0',
  serverTime: new Date().toISOString(),
  timers: TIMERS,
  versions: VERSIONS,
  dbSizeBytes: 0,
  replicaUrls: [replica.url],
  peerUrls: [replica.url],
});
const host = (): JoiningHost => ({
  paths: makeInstallPaths(dataDir),
  name: 'n1',
  urls: {
    peer: `https://${HOST}:${peerPort}`,
    listenPeer: `https://${HOST}:${peerPort}`,
    replica: `https://${HOST}:${replicaPort}`,
    public: null,
  },
  replicaAddress: { host: HOST, port: replicaPort },
  clusterToken: 'quorate-cluster',
  versions: VERSIONS,
  timers: TIMERS,
});
const request = (overrides: Partial<JoinRequest> = {}): JoinRequest => ({
  urls: [replica.url],
  caFingerprint: cluster.ca.fingerprint,
  token: { text: 'qrt_join_token\n' },
  timeoutMs: 2_000,
  ...overrides,
});
const run = async (overrides: { dieAt?: string; request?: Partial<JoinRequest> } = {}) => {
  const failpoints: string[] = [];
  const lines: string[] = [];
  const deps: RunJoinDeps = {
    // Use the real time, because the preflight checks compare the clocks of both sides.
    clock: { ...createInstantClock(), now: Date.now },
    report: (line) => void lines.push(line),
    failpoint: (point) => {
      failpoints.push(point);
      if (point === overrides.dieAt) throw new Error(`died at ${point}`);
    },
    rememberMembers: (members) => writeFile(join(dataDir, 'members.json'), JSON.stringify(members)),
    writeIdentity: (identity) => writeFile(join(dataDir, 'identity.json'), JSON.stringify(identity)),
  };
  const joined = await runJoin(deps, { host: host(), request: request(overrides.request) }, NEVER);
  return { ...joined, points: failpoints, lines };
};
/** Builds a commit response with certificates that the scripted cluster's CA issued for the joining host's key. */
const issueResponseFor = async ({ csrPem }: CommitRequest): Promise<CommitResponse> => {
  const subject = { clusterId: cluster.ca.clusterId, generation: 3, memberName: 'n1', hosts: [HOST] };
  const { publicKeyPem } = await readCsr(csrPem);
  const leaf = (kind: 'peer' | 'replica' | 'server') => issueLeaf(cluster.ca, { ...subject, kind }, publicKeyPem);
  return {
    ...commitResponse,
    clusterId: cluster.ca.clusterId,
    caCertPem: cluster.ca.certPem,
    certificates: { peerPem: await leaf('peer'), replicaPem: await leaf('replica'), serverPem: await leaf('server') },
    replicaUrls: ['https://127.0.25.30:9', replica.url],
  };
};
const commits = () =>
  replica.requests.filter(({ route }) => route === COMMIT_ROUTE).map(({ body }) => body as CommitRequest);
const outcomeOf = (attempt: Promise<unknown>) =>
  attempt.then(
    () => 'done',
    (error: unknown) => (error instanceof AppError ? error.code : String(error)),
  );

describe('runJoin', () => {
  it('installs a member on an empty host', async () => {
    const { state, initialCluster, points: failpoints, lines } = await run();
    expect(state.phase).toBe('installed');
    expect(initialCluster).toBe(commitResponse.initialCluster);
    expect(failpoints).toEqual([
      'joiner:reserved',
      'joiner:checked',
      'joiner:learner-added',
      'joiner:cleared',
      'joiner:installed',
    ]);
    expect(lines).toContain('pass token (cluster): valid');
    expect(lines.at(-1)).toBe(`admitted as learner ${commitResponse.memberId}`);
    expect(JSON.parse((await readHostFiles(dataDir))['members.json'] ?? '')).toEqual(commitResponse.members);
    expect(JSON.parse((await readHostFiles(dataDir))['identity.json'] ?? '')).toEqual({
      clusterId: commitResponse.clusterId,
      memberName: 'n1',
      generationSinceMs: null,
      generation: 3,
      joinId: state.joinId,
    });
  });

  it('sends the token without a trailing newline, and uses the same key in every step', async () => {
    await run();
    const key = await readFile(join(dataDir, 'join', 'join.key'), 'utf8');
    for (const { body } of replica.requests) {
      const { token, joiner } = body as CommitRequest;
      expect([token, joiner.publicKeySha256]).toEqual(['qrt_join_token', publicKeySha256(key)]);
    }
  });

  it.each(['joiner:reserved', 'joiner:checked', 'joiner:learner-added', 'joiner:cleared', 'joiner:installed'])(
    'resumes with the same join ID after a crash at %s',
    async (point) => {
      await writeOldData(dataDir);
      await expect(run({ dieAt: point })).rejects.toThrow(`died at ${point}`);
      const { state } = await run();
      expect(state.phase).toBe('installed');
      expect(new Set(commits().map(({ joiner }) => joiner.joinId))).toEqual(new Set([state.joinId]));
      expect((await readdir(join(dataDir, 'set-aside'))).length).toBe(1);
      expect((await readHostFiles(dataDir))['ca/cluster-ca.crt']).toBe(commitResponse.caCertPem);
    },
  );

  it('sends no further commit request once it has saved the response', async () => {
    await run({ dieAt: 'joiner:learner-added' }).catch(() => undefined);
    await run({ dieAt: 'joiner:cleared' }).catch(() => undefined);
    await run();
    await run();
    expect(commits()).toHaveLength(1);
  });

  it('leaves the host unchanged if a check fails, and keeps the join ID for the next attempt', async () => {
    await writeOldData(dataDir);
    const before = await readHostFiles(dataDir);
    checks = [
      failCheck({ id: 'name', side: 'cluster', detail: 'n1 is taken', fix: 'choose another', code: 'JOIN_NAME_TAKEN' }),
    ];
    await expect(run()).rejects.toMatchObject({ code: 'JOIN_NAME_TAKEN', hint: 'choose another' });
    expect(await readHostFiles(dataDir)).toEqual(before);
    expect(commits()).toEqual([]);
    const { joinId, phase } = (await readJoinerState(dataDir)) ?? {};
    expect(phase).toBe('requested');
    checks = [];
    expect((await run()).state.joinId).toBe(joinId);
  });

  it('restarts once with a new ID and key if the cluster has rolled the join back', async () => {
    commit = (_request, count) =>
      count === 1
        ? new AppError('JOIN_NOT_ACTIVE', {
            message: 'this join was rolled back: evicted',
            data: { undoneReason: 'evicted' },
          })
        : commitResponse;
    const { lines } = await run();
    expect(lines).toContain('this join was rolled back: evicted; restarting the join');
    const joiners = commits().map(({ joiner }) => joiner);
    expect(new Set(joiners.map(({ joinId }) => joinId)).size).toBe(2);
    expect(new Set(joiners.map(({ publicKeySha256: key }) => key)).size).toBe(2);
    await removeDataDir(join(dataDir, 'join'));
    commit = () => new AppError('JOIN_NOT_ACTIVE', { message: 'again', data: { undoneReason: 'evicted' } });
    expect(await outcomeOf(run())).toBe('JOIN_NOT_ACTIVE');
    expect(commits()).toHaveLength(4);
  });
});

describe('join token', () => {
  it('can be read from a file', async () => {
    const path = join(dataDir, 'join-token');
    await writeFile(path, 'qrt_join_from_file\n');
    await run({ request: { token: { path } } });
    expect(commits()[0]?.token).toBe('qrt_join_from_file');
  });

  it('fails before any request if the token file is missing or empty', async () => {
    const path = join(dataDir, 'join-token');
    await expect(run({ request: { token: { path } } })).rejects.toMatchObject({
      code: 'JOIN_TOKEN_INVALID',
      message: `the token file ${path} does not exist`,
    });
    await writeFile(path, ' \n');
    await expect(run({ request: { token: { path } } })).rejects.toMatchObject({
      code: 'JOIN_TOKEN_INVALID',
      message: `the token file ${path} is empty`,
    });
    expect(replica.requests).toEqual([]);
  });

  it('is no longer needed after the cluster has admitted the host', async () => {
    await run({ dieAt: 'joiner:learner-added' }).catch(() => undefined);
    expect((await run({ request: { token: { path: join(dataDir, 'nowhere') } } })).state.phase).toBe('installed');
  });
});

describe('releaseReservation', () => {
  const release = (overrides: Partial<JoinRequest> = {}) =>
    releaseReservation({ clock: createInstantClock() }, { dataDir, request: request(overrides) });

  it('authenticates with the token before the admission', async () => {
    commit = () => new AppError('JOIN_NAME_TAKEN', { message: 'taken' });
    await run().catch(() => undefined);
    const { joinId } = (await readJoinerState(dataDir)) ?? {};
    expect(await release()).toBe('undone');
    expect(replica.requests.at(-1)).toMatchObject({
      route: `POST /v1/cluster/join/${joinId}/undo`,
      body: { token: 'qrt_join_token', reason: 'the joining host aborted the join' },
      clientName: null,
    });
  });

  it.each(['joiner:learner-added', 'joiner:cleared', 'joiner:installed'])(
    'authenticates with the certificate after the admission (%s), even without a token',
    async (point) => {
      commit = ({ body }) => issueResponseFor(body as CommitRequest);
      await run({ dieAt: point }).catch(() => undefined);
      const { joinId } = (await readJoinerState(dataDir)) ?? {};
      expect(await release({ token: { path: join(dataDir, 'nowhere') } })).toBe('undone');
      expect(replica.requests.at(-1)).toMatchObject({
        route: `POST /v1/cluster/join/${joinId}/undo`,
        body: { token: null },
        clientName: 'n1',
      });
    },
  );

  it('retries until a replica has rolled the join back', async () => {
    commit = () => new AppError('JOIN_NAME_TAKEN', { message: 'taken' });
    await run().catch(() => undefined);
    replica.reset();
    replica.script((_request, count) =>
      count < 3 ? new AppError('NO_LEADER', { message: 'electing' }) : { phase: 'undone' },
    );
    expect(await release()).toBe('undone');
    expect(replica.requests).toHaveLength(3);
  });

  it('reports that the host is already a voter', async () => {
    commit = () => new AppError('JOIN_NAME_TAKEN', { message: 'taken' });
    await run().catch(() => undefined);
    replica.script(() => ({ phase: 'promoted' }));
    expect(await release()).toBe('voter');
    replica.script(() => new AppError('CONFLICT', { message: 'n1 is a voter already' }));
    expect(await release()).toBe('voter');
  });

  it('reports that the cluster could not be notified, instead of throwing', async () => {
    expect(await release()).toBe('untold');
    replica.script(() => 'cut');
    await run().catch(() => undefined);
    expect(await release()).toBe('untold');
    replica.script(() => new AppError('FORBIDDEN', { message: 'this join was started with a different host key' }));
    expect(await release()).toBe('untold');
  });
});
