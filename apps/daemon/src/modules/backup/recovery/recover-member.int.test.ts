import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { freeze, thaw } from '@quorate/etcd/testing/freeze';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { readWal, type WalFacts } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type RecoverDeps, recoverMember, undoRecovery } from './recover-member';
import { readRecoveryState, refuseUnfinishedRecovery } from './recovery-state';
import { reportSurvivor } from './survivor';

const NEVER = new AbortController().signal;
const put = (key: string) => ({ compares: [], then: [{ kind: 'put' as const, key, value: Buffer.from('x') }] });
const WISH = {
  memberName: 'm0',
  peerUrl: 'https://127.0.87.31:2380',
  clusterToken: 'test-recovered',
  fromGeneration: 1,
  toGeneration: 2,
  losses: ['perhaps'],
};

let root: string;
let survivorDir: string;
let facts: WalFacts;

/** The log of a leader whose last write no follower saw, and which nobody was told to be committed. */
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-recover-'));
  const cluster: TestCluster = await startTestCluster(['127.0.87.31', '127.0.87.32', '127.0.87.33']);
  try {
    const [any] = cluster.members;
    if (!any) throw new Error('three members were started');
    for (let i = 0; i < 30; i += 1) await any.client.txn(put(`known/${i}`));
    const { leaderId } = await any.client.status();
    const ids = await Promise.all(cluster.members.map(async (member) => (await member.client.status()).memberId));
    const leader = cluster.members[ids.indexOf(leaderId)];
    if (!leader) throw new Error('one of them leads');
    const followers = cluster.members.filter((member) => member !== leader);
    for (const { process } of followers) await freeze(process().pid);
    await leader.client.txn(put('tail'), { timeoutMs: 1_000 }).catch(() => undefined);
    await leader.kill();
    for (const { process } of followers) thaw(process().pid);
    survivorDir = join(root, 'survivor');
    await cp(leader.flags.dataDir, survivorDir, { recursive: true });
    facts = await readWal(survivorDir);
  } finally {
    await cluster.stop();
  }
});
afterAll(() => rm(root, { recursive: true, force: true }));

let dataDir: string;
let says: string[];
class Killed extends Error {}
const deps = (dieAt: string | null = null, part: Partial<RecoverDeps> = {}): RecoverDeps => ({
  etcd: findEtcdTool('etcd'),
  etcdutl: findEtcdTool('etcdutl'),
  searchPath: testPath(),
  failpoint: (name) => {
    if (name === dieAt) throw new Killed(name);
  },
  report: (line) => void says.push(line),
  signal: NEVER,
  clock: systemClock,
  paths: { dataDir, etcdDir: join(dataDir, 'etcd'), pkiDir: join(dataDir, 'pki') },
  writeIdentity: (generation) => writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation })),
  ...part,
});
beforeEach(async () => {
  dataDir = await mkdtemp(join(root, 'data-'));
  says = [];
  await cp(survivorDir, join(dataDir, 'etcd'), { recursive: true });
  await mkdir(join(dataDir, 'pki'));
  await writeFile(join(dataDir, 'pki', 'peer.crt'), 'old');
  await writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation: 1 }));
});

const generation = async (): Promise<unknown> =>
  JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')).generation;
/** What the data in place serve. */
const serve = async () => {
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

describe('a survivor that goes on alone', () => {
  it('keeps all it had, the end of its log included, as the one member of another cluster with revisions far beyond', async () => {
    expect(facts.lastIndex).toBeGreaterThan(facts.commitIndex);
    const state = await recoverMember(deps(), WISH);
    expect(state).toMatchObject({ phase: 'done', proof: { keys: '31' }, losses: ['perhaps'] });
    expect(await generation()).toBe(2);
    const served = await serve();
    expect(served).toMatchObject({ known: 30, tail: true, members: [{ name: 'm0', peerUrls: [WISH.peerUrl] }] });
    expect(served.clusterId).not.toBe(facts.clusterId);
    expect(served.revision).toBe(BigInt(state.proof?.revision ?? 0) + 1_000_000_000n);
    expect(await readdir(join(dataDir, 'set-aside', state.folder ?? ''))).toEqual(
      expect.arrayContaining(['identity.json', 'member', 'pki']),
    );
    expect(await readdir(join(dataDir, 'recovery'))).toEqual(['state.json']);
    expect(says.join('\n')).toMatch(/replayed the write-ahead log up to index \d+: revision \d+, 31 keys/);
  });

  it('and died after every step: does not start, and goes on with the same command', async () => {
    for (const step of ['copied', 'restored', 'proven', 'clearing', 'cleared', 'installed']) {
      await expect(recoverMember(deps(`recover:${step}`), WISH), step).rejects.toThrow(Killed);
      await expect(refuseUnfinishedRecovery(dataDir), step).rejects.toMatchObject({ code: 'RECOVERY_UNFINISHED' });
    }
    expect((await recoverMember(deps(), { ...WISH, losses: ['not asked again'] })).losses).toEqual(['perhaps']);
    await refuseUnfinishedRecovery(dataDir);
    expect(await generation()).toBe(2);
    expect(await serve()).toMatchObject({ known: 30, tail: true });
  });

  it.each(['begun', 'proven', 'clearing', 'installed'])(
    'and died after "%s": can be taken back, and is as it was',
    { tags: ['extended'] },
    async (step) => {
      await expect(recoverMember(deps(`recover:${step}`), WISH)).rejects.toThrow(Killed);
      await undoRecovery(deps());
      await refuseUnfinishedRecovery(dataDir);
      expect(await generation()).toBe(1);
      expect(await readFile(join(dataDir, 'pki', 'peer.crt'), 'utf8')).toBe('old');
      expect(await readWal(join(dataDir, 'etcd'))).toMatchObject({
        memberId: facts.memberId,
        lastIndex: facts.lastIndex,
        commitIndex: facts.commitIndex,
      });
    },
  );

  it('whose undo dies after every step: does not start, and is taken back by the same command', {
    tags: ['extended'],
  }, async () => {
    await recoverMember(deps(), WISH);
    for (const step of ['undoing', 'returning', 'returned']) {
      await expect(undoRecovery(deps(`recover:${step}`)), step).rejects.toThrow(Killed);
      await expect(refuseUnfinishedRecovery(dataDir)).rejects.toMatchObject({
        message: expect.stringContaining('undo'),
      });
      await expect(recoverMember(deps(), WISH)).rejects.toMatchObject({ code: 'RECOVERY_UNFINISHED' });
    }
    const undone = await undoRecovery(deps());
    expect(await generation()).toBe(1);
    expect((await readWal(join(dataDir, 'etcd'))).memberId).toBe(facts.memberId);
    expect(await readdir(join(dataDir, 'set-aside', undone.undoneFolder ?? ''))).toContain('member');
    expect(await readRecoveryState(dataDir)).toMatchObject({ phase: 'undone', toGeneration: 2 });
    await expect(undoRecovery(deps())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('gives out no revision of a restore or a recovery that was taken back', async () => {
    await recoverMember(deps(null, { reached: 1_000_000_020n }), WISH);
    expect((await serve()).revision).toBe(2_000_000_020n);
    await undoRecovery(deps());
    await recoverMember(deps(), { ...WISH, toGeneration: 3 });
    expect((await serve()).revision).toBe(3_000_000_020n);
  });

  it('whose old data are gone cannot be taken back, and stays as it is', { tags: ['extended'] }, async () => {
    const { folder } = await recoverMember(deps(), WISH);
    await rm(join(dataDir, 'set-aside', folder ?? ''), { recursive: true });
    await expect(undoRecovery(deps())).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringContaining(`set-aside/${folder}`),
    });
    expect(await generation()).toBe(2);
  });

  it('whose database etcdutl refuses keeps its data where they are', { tags: ['extended'] }, async () => {
    await expect(recoverMember(deps(null, { etcdutl: '/bin/false' }), WISH)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    expect(await readWal(join(dataDir, 'etcd'))).toMatchObject({
      memberId: facts.memberId,
      commitIndex: facts.commitIndex,
    });
    await undoRecovery(deps());
    expect(await generation()).toBe(1);
  });
});

describe('the report of a survivor', () => {
  const sources = () => ({
    wal: facts,
    hasCaKey: true,
    members: [{ id: 'a', name: 'm0', role: 'voter' as const }],
    nowMs: 5,
  });

  it('tells what its log says, as the others print it', () => {
    const identity = { clusterId: '0123456789abcdef', memberName: 'm0', generation: 1 };
    expect(reportSurvivor({ ...sources(), identity })).toMatchObject({
      memberId: facts.memberId.toString(16),
      lastIndex: `${facts.lastIndex}`,
      commitIndex: `${facts.commitIndex}`,
      takenAtMs: 5,
    });
  });

  it('needs to know whose data these are', () => {
    expect(() => reportSurvivor({ ...sources(), identity: null })).toThrow(
      expect.objectContaining({ code: 'DATA_DIR_CORRUPT' }),
    );
  });
});

describe('the state of a recovery', () => {
  it('that cannot be read is DATA_DIR_CORRUPT, never "no recovery"', async () => {
    await mkdir(join(dataDir, 'recovery'));
    await writeFile(join(dataDir, 'recovery', 'state.json'), '{"v":1');
    await expect(refuseUnfinishedRecovery(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
