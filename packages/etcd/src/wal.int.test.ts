// Tests the write-ahead log reader on the data of a real leader that was killed while its followers were frozen.

import { cp, mkdtemp, open, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { startPrivateEtcd } from './private-etcd';
import { findEtcdTool, testPath } from './testing/etcd-binary';
import { freeze, thaw } from './testing/freeze';
import { startTestCluster, type TestCluster } from './testing/test-cluster';
import { commitWalTail, inspectWal, readWal, skimWal, type WalSummary, walDirPath } from './wal';
import { encodeWalRecord, varintField, WAL_RECORD } from './wal-record';

const NEVER = new AbortController().signal;
const put = (key: string, value: string) => ({
  compares: [],
  then: [{ kind: 'put' as const, key, value: Buffer.from(value) }],
});

describe('the WAL of a leader that died with unreplicated writes', () => {
  const startedAtMs = Date.now();
  let directory: string;
  let cluster: TestCluster;
  let leaderDir: string;
  let summary: WalSummary;
  let revision: bigint;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'quorate-wal-'));
    cluster = await startTestCluster(['127.0.87.11', '127.0.87.12', '127.0.87.13']);
    const first = cluster.members[0];
    if (!first) throw new Error('the cluster has no members');
    for (let i = 0; i < 20; i += 1) await first.client.txn(put(`known/${i}`, 'x'));
    const { leaderId } = await first.client.status();
    const statuses = await Promise.all(
      cluster.members.map(async (member) => ({ member, id: (await member.client.status()).memberId })),
    );
    const leader = statuses.find(({ id }) => id === leaderId)?.member;
    if (!leader) throw new Error('the cluster has no leader');
    const followers = cluster.members.filter((member) => member !== leader);
    for (const { process } of followers) await freeze(process().pid);
    await expect(leader.client.txn(put('tail', 'unknown'), { timeoutMs: 1_000 })).rejects.toMatchObject({
      data: { outcome: 'unknown' },
    });
    revision = (await leader.client.status()).revision;
    await leader.kill();
    for (const { process } of followers) thaw(process().pid);
    leaderDir = leader.flags.dataDir;
    summary = await readWal(leaderDir);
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

  it('gives the same result with skimWal as with readWal', async () => {
    const { end: _, ...expected } = summary;
    expect(await skimWal(leaderDir)).toEqual({ ...expected, endsCleanly: true });
    expect(await skimWal(join(directory, 'nothing'))).toBeNull();
  });

  it('extends beyond the commit index', () => {
    expect(summary.lastIndex).toBeGreaterThan(summary.commitIndex);
    expect(summary.lastTerm).toBe(summary.term);
    expect(summary.memberId).toBeGreaterThan(0n);
    expect(summary.end.isTorn).toBe(false);
    expect(summary.lastWriteAtMs).toBeGreaterThan(startedAtMs);
  });

  it('loses those writes with --force-new-cluster', async () => {
    expect(await replay(await copyTo('plain'))).toEqual({ members: 1, revision, tail: null });
  });

  it('replays a log that lists as many learners as etcd accepts', async () => {
    const single = await startTestCluster(['127.0.87.21']);
    onTestFinished(single.stop);
    const [member] = single.members;
    if (!member) throw new Error('the cluster has no members');
    const count = (await member.client.status()).version.startsWith('3.5.') ? 1 : 2;
    for (let port = 1; port <= count; port += 1) await member.client.memberAddLearner(`https://127.0.87.22:${port}`);
    await member.halt();
    await cp(member.flags.dataDir, join(directory, 'learners'), { recursive: true });
    expect(await replay(join(directory, 'learners'))).toMatchObject({ members: 1 });
  });

  it('keeps those writes after commitWalTail', async () => {
    const dataDir = await copyTo('committed');
    const committed = await commitWalTail(dataDir);
    expect(committed).toMatchObject({
      commitIndex: summary.lastIndex,
      lastIndex: summary.lastIndex,
      lastTerm: summary.lastTerm,
      memberId: summary.memberId,
    });
    expect(await commitWalTail(dataDir)).toMatchObject({ end: committed.end });
    expect(await replay(dataDir)).toEqual({ members: 1, revision: revision + 1n, tail: 'there' });
  });

  it('is truncated at a torn record, as etcd would do', async () => {
    const dataDir = await copyTo('torn');
    const { end } = await readWal(dataDir);
    const file = await open(end.file, 'r+');
    // Write the frame of a 600-byte record without its content.
    await file.write(Buffer.from([0x58, 2, 0, 0, 0, 0, 0, 0]), 0, 8, end.offset);
    await file.close();
    expect(await readWal(dataDir)).toMatchObject({
      lastIndex: summary.lastIndex,
      end: { isTorn: true, offset: end.offset },
    });
    expect(await skimWal(dataDir)).toMatchObject({ lastIndex: summary.lastIndex, endsCleanly: false });
    expect((await commitWalTail(dataDir)).end.isTorn).toBe(false);
    expect(await replay(dataDir)).toMatchObject({ tail: 'there' });
  });

  it('is reported as DATA_DIR_CORRUPT if a byte is modified', async () => {
    const dataDir = await copyTo('flipped');
    const { end } = await readWal(dataDir);
    const file = await open(end.file, 'r+');
    await file.write(Buffer.from([0x77]), 0, 1, end.offset - 12);
    await file.close();
    await expect(readWal(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT', data: { file: end.file } });
    await expect(inspectWal(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });

  it('is inspected without reading older segments, even if the newest has only an older snapshot record', async () => {
    const dataDir = await copyTo('several');
    const { end } = await readWal(dataDir);
    const segmentPath = (sequence: number) =>
      join(walDirPath(dataDir), `${String(sequence).padStart(16, '0')}-${'0'.repeat(16)}.wal`);
    await rename(end.file, segmentPath(1));
    await writeFile(segmentPath(0), Buffer.alloc(64, 0x11));
    await writeFile(
      segmentPath(2),
      encodeWalRecord(WAL_RECORD.snapshot, varintField(1, summary.lastIndex - 1n), end.crc),
    );
    await expect(readWal(dataDir)).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
    expect(await inspectWal(dataDir)).toMatchObject({ lastIndex: summary.lastIndex, term: summary.term });
  });
});

describe('a directory without a log', () => {
  it('is reported as DATA_DIR_CORRUPT', async () => {
    await expect(readWal('/nowhere/at/all')).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
