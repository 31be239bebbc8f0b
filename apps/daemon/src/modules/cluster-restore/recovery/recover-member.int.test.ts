// Tests quorum recovery with real etcd and etcdutl. Each test starts from a copy of one survivor's data,
// and a failpoint that throws simulates a crash.

import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { freeze, thaw } from '@quorate/etcd/testing/freeze';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { readWal, type WalSummary } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type RecoverDeps, recoverMember } from './recover-member';
import { discardUnfinishedRecovery } from './recovery-state';
import { reportSurvivor } from './survivor';

const NEVER = new AbortController().signal;
const put = (key: string) => ({ compares: [], then: [{ kind: 'put' as const, key, value: Buffer.from('x') }] });
const PARAMS = {
  memberName: 'm0',
  peerUrl: 'https://127.0.87.31:2380',
  clusterToken: 'test-recovered',
  fromGeneration: 1,
  toGeneration: 2,
  losses: ['perhaps'],
};

let root: string;
let survivorDir: string;
let walSummary: WalSummary;

/** Creates the survivor's data: a leader whose last write is in its log, but was never replicated or committed. */
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-recover-'));
  const cluster: TestCluster = await startTestCluster(['127.0.87.31', '127.0.87.32', '127.0.87.33']);
  try {
    const [firstMember] = cluster.members;
    if (!firstMember) throw new Error('expected the cluster to have members');
    for (let i = 0; i < 30; i += 1) await firstMember.client.txn(put(`known/${i}`));
    const { leaderId } = await firstMember.client.status();
    const ids = await Promise.all(cluster.members.map(async (member) => (await member.client.status()).memberId));
    const leader = cluster.members[ids.indexOf(leaderId)];
    if (!leader) throw new Error('expected the cluster to have a leader');
    const followers = cluster.members.filter((member) => member !== leader);
    for (const { process } of followers) await freeze(process().pid);
    await leader.client.txn(put('tail'), { timeoutMs: 1_000 }).catch(() => undefined);
    await leader.kill();
    for (const { process } of followers) thaw(process().pid);
    survivorDir = join(root, 'survivor');
    await cp(leader.flags.dataDir, survivorDir, { recursive: true });
    walSummary = await readWal(survivorDir);
  } finally {
    await cluster.stop();
  }
});
afterAll(() => rm(root, { recursive: true, force: true }));

let dataDir: string;
let progressLines: string[];
class Killed extends Error {}
const deps = (crashAt: string | null = null, overrides: Partial<RecoverDeps> = {}): RecoverDeps => ({
  etcd: findEtcdTool('etcd'),
  etcdutl: findEtcdTool('etcdutl'),
  searchPath: testPath(),
  failpoint: (name) => {
    if (name === crashAt) throw new Killed(name);
  },
  report: (line) => void progressLines.push(line),
  signal: NEVER,
  clock: systemClock,
  paths: { dataDir, etcdDir: join(dataDir, 'etcd'), pkiDir: join(dataDir, 'pki') },
  writeIdentity: (generation) => writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation })),
  ...overrides,
});
beforeEach(async () => {
  dataDir = await mkdtemp(join(root, 'data-'));
  progressLines = [];
  await cp(survivorDir, join(dataDir, 'etcd'), { recursive: true });
  await mkdir(join(dataDir, 'pki'));
  await writeFile(join(dataDir, 'pki', 'peer.crt'), 'old');
  await writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation: 1 }));
});

const generation = async (): Promise<unknown> =>
  JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')).generation;
/** Starts etcd on the active data directory and returns what it contains. */
const readActiveData = async () => {
  const options = {
    binary: findEtcdTool('etcd'),
    path: testPath(),
    dataDir: join(dataDir, 'etcd'),
    directory: dataDir,
    name: 'm0',
    logger: silentLogger,
  };
  const { client, stop } = await startPrivateEtcd(options, NEVER);
  try {
    return {
      known: Number((await client.range({ prefix: 'known/' })).count),
      tail: (await client.get('tail')) !== null,
      members: (await client.memberList()).map(({ name, peerUrls }) => ({ name, peerUrls })),
      clusterId: (await client.status()).clusterId,
      revision: (await client.status()).revision,
    };
  } finally {
    await stop();
  }
};

describe('recoverMember', () => {
  it('keeps all data, including uncommitted entries, in a new single-member cluster with a much higher revision', async () => {
    expect(walSummary.lastIndex).toBeGreaterThan(walSummary.commitIndex);
    const state = await recoverMember(deps(), PARAMS);
    expect(state).toMatchObject({ phase: 'done', summary: { keys: '31' }, losses: ['perhaps'] });
    expect(await generation()).toBe(2);
    const served = await readActiveData();
    expect(served).toMatchObject({ known: 30, tail: true, members: [{ name: 'm0', peerUrls: [PARAMS.peerUrl] }] });
    expect(served.clusterId).not.toBe(walSummary.clusterId);
    expect(served.revision).toBe(BigInt(state.summary?.revision ?? 0) + 1_000_000_000n);
    expect(await readdir(join(dataDir, 'set-aside', state.folder ?? ''))).toEqual(
      expect.arrayContaining(['identity.json', 'member', 'pki']),
    );
    expect(await readdir(join(dataDir, 'recovery'))).toEqual(['state.json']);
    expect(progressLines.join('\n')).toMatch(/replayed the write-ahead log up to index \d+: revision \d+, 31 keys/);
  });

  it('finishes after a crash at any step, and blocks startup while the data is partly moved', async () => {
    for (const step of ['copied', 'restored', 'verified', 'clearing', 'cleared', 'installed']) {
      await expect(recoverMember(deps(`recover:${step}`), PARAMS), step).rejects.toThrow(Killed);
      if (['copied', 'restored', 'verified'].includes(step)) continue;
      await expect(discardUnfinishedRecovery(dataDir), step).rejects.toMatchObject({ code: 'RECOVERY_UNFINISHED' });
    }
    expect((await recoverMember(deps(), { ...PARAMS, losses: ['not asked again'] })).losses).toEqual(['perhaps']);
    await discardUnfinishedRecovery(dataDir);
    expect(await generation()).toBe(2);
    expect(await readActiveData()).toMatchObject({ known: 30, tail: true });
  });

  it.each(['started', 'verified'])('can be discarded after a crash at "%s"', { tags: ['extended'] }, async (step) => {
    await expect(recoverMember(deps(`recover:${step}`), PARAMS)).rejects.toThrow(Killed);
    await discardUnfinishedRecovery(dataDir);
    expect(await generation()).toBe(1);
    expect(await readFile(join(dataDir, 'pki', 'peer.crt'), 'utf8')).toBe('old');
    expect(await readWal(join(dataDir, 'etcd'))).toMatchObject({
      memberId: walSummary.memberId,
      lastIndex: walSummary.lastIndex,
      commitIndex: walSummary.commitIndex,
    });
  });

  it('does not reuse the revisions of a restore that was undone', async () => {
    await recoverMember(deps(null, { reached: 1_000_000_020n }), PARAMS);
    expect((await readActiveData()).revision).toBe(2_000_000_020n);
  });

  it('leaves the data in place if etcdutl rejects the database', { tags: ['extended'] }, async () => {
    await expect(recoverMember(deps(null, { etcdutl: '/bin/false' }), PARAMS)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    expect(await readWal(join(dataDir, 'etcd'))).toMatchObject({
      memberId: walSummary.memberId,
      commitIndex: walSummary.commitIndex,
    });
    expect(await generation()).toBe(1);
  });
});

describe('reportSurvivor', () => {
  const sources = () => ({
    wal: walSummary,
    hasCaKey: true,
    members: [{ id: 'a', name: 'm0', role: 'voter' as const }],
    nowMs: 5,
  });

  it('reports the member ID and the log indexes as strings', () => {
    const identity = { clusterId: '0123456789abcdef', memberName: 'm0', generation: 1 };
    expect(reportSurvivor({ ...sources(), identity })).toMatchObject({
      memberId: walSummary.memberId.toString(16),
      lastIndex: `${walSummary.lastIndex}`,
      commitIndex: `${walSummary.commitIndex}`,
      takenAtMs: 5,
    });
  });

  it('throws DATA_DIR_CORRUPT if the host has no identity', () => {
    expect(() => reportSurvivor({ ...sources(), identity: null })).toThrow(
      expect.objectContaining({ code: 'DATA_DIR_CORRUPT' }),
    );
  });
});

describe('the recovery state file', () => {
  it('throws DATA_DIR_CORRUPT if it is unreadable instead of being treated as absent', async () => {
    await mkdir(join(dataDir, 'recovery'));
    await writeFile(join(dataDir, 'recovery', 'state.json'), '{"v":1');
    await expect(discardUnfinishedRecovery(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
