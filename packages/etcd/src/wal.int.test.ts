import { cp, mkdtemp, open, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startPrivateEtcd } from './private-etcd';
import { findEtcdTool, testPath } from './testing/etcd-binary';
import { freeze, thaw } from './testing/freeze';
import { startTestCluster, type TestCluster } from './testing/test-cluster';
import { commitWalTail, lookAtWal, readWal, skimWal, type WalFacts, walDirOf } from './wal';
import { encodeWalRecord, varintField, WAL_RECORD } from './wal-record';

const NEVER = new AbortController().signal;
const put = (key: string, value: string) => ({
  compares: [],
  then: [{ kind: 'put' as const, key, value: Buffer.from(value) }],
});

describe('the log of a leader that died with writes which its followers never saw', () => {
  let directory: string;
  let cluster: TestCluster;
  let leaderDir: string;
  let facts: WalFacts;
  let revision: bigint;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'quorate-wal-'));
    cluster = await startTestCluster(['127.0.87.11', '127.0.87.12', '127.0.87.13']);
    const first = cluster.members[0];
    if (!first) throw new Error('three members were started');
    for (let i = 0; i < 20; i += 1) await first.client.txn(put(`known/${i}`, 'x'));
    const { leaderId } = await first.client.status();
    const statuses = await Promise.all(
      cluster.members.map(async (member) => ({ member, id: (await member.client.status()).memberId })),
    );
    const leader = statuses.find(({ id }) => id === leaderId)?.member;
    if (!leader) throw new Error('one of them leads');
    const followers = cluster.members.filter((member) => member !== leader);
    for (const { process } of followers) await freeze(process().pid);
    await expect(leader.client.txn(put('tail', 'unknown'), { timeoutMs: 1_000 })).rejects.toMatchObject({
      data: { outcome: 'unknown' },
    });
    revision = (await leader.client.status()).revision;
    await leader.kill();
    for (const { process } of followers) thaw(process().pid);
    leaderDir = leader.flags.dataDir;
    facts = await readWal(leaderDir);
  });
  afterAll(async () => {
    await cluster?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  const copyTo = async (name: string): Promise<string> => {
    await cp(leaderDir, join(directory, name), { recursive: true });
    return join(directory, name);
  };
  const replay = async (dataDir: string) => {
    const options = {
      binary: findEtcdTool('etcd'),
      path: testPath(),
      dataDir,
      directory,
      name: 'm0',
      logger: silentLogger,
      forceNewCluster: true,
    };
    const { client, stop } = await startPrivateEtcd(options, NEVER);
    try {
      return {
        members: (await client.memberList()).length,
        revision: (await client.status()).revision,
        tail: (await client.get('tail')) === null ? null : 'there',
      };
    } finally {
      await stop();
    }
  };

  it('ends, for whoever only asks that, where it ends for whoever reads all of it', async () => {
    const { end: _, ...told } = facts;
    expect(await skimWal(leaderDir)).toEqual({ ...told, isPlain: true });
    expect(await skimWal(join(directory, 'nothing'))).toBeNull();
  });

  it('goes further than what the leader knew to be committed', () => {
    expect(facts.lastIndex).toBeGreaterThan(facts.commitIndex);
    expect(facts.lastTerm).toBe(facts.term);
    expect(facts.memberId).toBeGreaterThan(0n);
    expect(facts.end.isTorn).toBe(false);
    expect(Date.now() - facts.lastWriteAtMs).toBeLessThan(60_000);
  });

  it('loses these writes when etcd is forced to go on alone', async () => {
    expect(await replay(await copyTo('plain'))).toEqual({ members: 1, revision, tail: null });
  });

  it('keeps them once the log is marked as committed to its end', async () => {
    const dataDir = await copyTo('committed');
    const committed = await commitWalTail(dataDir);
    expect(committed).toMatchObject({
      commitIndex: facts.lastIndex,
      lastIndex: facts.lastIndex,
      lastTerm: facts.lastTerm,
      memberId: facts.memberId,
    });
    expect(await commitWalTail(dataDir)).toMatchObject({ end: committed.end });
    expect(await replay(dataDir)).toEqual({ members: 1, revision: revision + 1n, tail: 'there' });
  });

  it('that ends in a torn record is cut there, as etcd would', async () => {
    const dataDir = await copyTo('torn');
    const { end } = await readWal(dataDir);
    const file = await open(end.file, 'r+');
    // The frame of a record of 600 bytes, of which none was written.
    await file.write(Buffer.from([0x58, 2, 0, 0, 0, 0, 0, 0]), 0, 8, end.offset);
    await file.close();
    expect(await readWal(dataDir)).toMatchObject({
      lastIndex: facts.lastIndex,
      end: { isTorn: true, offset: end.offset },
    });
    expect(await skimWal(dataDir)).toMatchObject({ lastIndex: facts.lastIndex, isPlain: false });
    expect((await commitWalTail(dataDir)).end.isTorn).toBe(false);
    expect(await replay(dataDir)).toMatchObject({ tail: 'there' });
  });

  it('with a flipped byte is DATA_DIR_CORRUPT', async () => {
    const dataDir = await copyTo('flipped');
    const { end } = await readWal(dataDir);
    const file = await open(end.file, 'r+');
    await file.write(Buffer.from([0x77]), 0, 1, end.offset - 12);
    await file.close();
    await expect(readWal(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT', data: { file: end.file } });
    await expect(lookAtWal(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });

  it('is looked at without the files before its last entry, also where a newer one holds only an older snapshot', async () => {
    const dataDir = await copyTo('several');
    const { end } = await readWal(dataDir);
    const named = (sequence: number) =>
      join(walDirOf(dataDir), `${String(sequence).padStart(16, '0')}-${'0'.repeat(16)}.wal`);
    await rename(end.file, named(1));
    await writeFile(named(0), Buffer.alloc(64, 0x11));
    await writeFile(named(2), encodeWalRecord(WAL_RECORD.snapshot, varintField(1, facts.lastIndex - 1n), end.crc));
    await expect(readWal(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
    expect(await lookAtWal(dataDir)).toMatchObject({ lastIndex: facts.lastIndex, term: facts.term });
  });
});

describe('a directory without a log', () => {
  it('is DATA_DIR_CORRUPT', async () => {
    await expect(readWal('/nowhere/at/all')).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
