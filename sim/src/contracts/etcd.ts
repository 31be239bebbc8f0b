/**
 * What Quorate relies on in etcd. `etcd.sim.ts` runs these cases on the model, and `etcd.int.test.ts` on real etcd.
 * They run in order, on one cluster of three members.
 */
import assert from 'node:assert/strict';
import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { readNewestFirst, readRevision } from '@quorate/etcd/database-file';
import { databaseFilePath, readEtcdData } from '@quorate/etcd/etcd-data';
import { restoreSnapshot } from '@quorate/etcd/etcdutl';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { createSnapshotHasher } from '@quorate/etcd/snapshot-hasher';
import { createSnapshotStream } from '@quorate/etcd/snapshot-stream';
import { commitWalTail, readWal } from '@quorate/etcd/wal';
import { silentLogger } from '@quorate/kit/logger';
import { type EtcdSubject, eventually } from './etcd-subject';

const { signal } = new AbortController();
const put = (key: string, value = '', lease?: bigint): Op => ({ kind: 'put', key, value: Buffer.from(value), lease });
const write = (client: EtcdClient, ...then: Op[]) => client.txn({ compares: [], then });
const readText = async (client: EtcdClient, key: string) =>
  Buffer.from((await client.get(key))?.value ?? 'missing').toString();

/** Asserts that a call fails with one of these kinds of `packages/etcd/src/errors.ts`. */
const rejectsWith = (call: Promise<unknown>, ...kinds: string[]) =>
  assert.rejects(call, (error) => isAppError(error) && kinds.includes(String(error.data.etcd)));

const storeCases: Record<string, (subject: EtcdSubject) => Promise<void>> = {
  'gives all writes of a transaction one revision, and none to a transaction that changes nothing': async ({
    client,
  }) => {
    const { revision } = await write(client, put('a/1', 'x'), put('a/2', 'y'));
    assert.equal((await write(client, { kind: 'delete', key: 'a/missing' })).revision, revision);
    const { gets } = await write(
      client,
      put('a/1', 'z'),
      { kind: 'get', key: 'a/1' },
      { kind: 'get', key: 'a/11', through: 'a/9' },
    );
    const revisions = gets.map((kv) => [kv?.key, kv?.createRevision, kv?.modRevision]);
    assert.deepEqual(revisions, [
      ['a/1', revision, revision + 1n],
      ['a/2', revision, revision],
    ]);
  },
  'compares revisions, and treats a missing key as revision 0': async ({ client }) => {
    const { revision } = await write(client, put('b/1'));
    const holds = async (compare: Parameters<EtcdClient['txn']>[0]['compares'][number]) =>
      (await client.txn({ compares: [compare], then: [put('b-then')], otherwise: [put('b-otherwise')] })).succeeded;
    assert.equal(await holds({ kind: 'mod-revision', key: 'b/1', equals: revision }), true);
    assert.equal(await holds({ kind: 'create-revision', key: 'b/1', equals: 0n }), false);
    assert.equal(await holds({ kind: 'create-revision', key: 'b/2', equals: 0n }), true);
    assert.equal(await holds({ kind: 'none-created-after', prefix: 'b/', revision }), true);
    assert.equal(await holds({ kind: 'none-created-after', prefix: 'b/', revision: revision - 1n }), false);
    assert.equal(await holds({ kind: 'none-created-after', prefix: 'b/none/', revision: 1n }), true);
  },
  'rejects a whole transaction with a repeated key, too many operations, too many bytes or a missing lease': async ({
    client,
  }) => {
    await rejectsWith(write(client, put('c'), put('c')), 'refused');
    await rejectsWith(write(client, put('c'), { kind: 'delete', key: 'b', through: 'd' }), 'refused');
    await rejectsWith(write(client, ...Array.from({ length: 1_025 }, (_, index) => put(`c${index}`))), 'refused');
    await rejectsWith(write(client, put('c', 'x'.repeat(1_600_000))), 'too-large');
    await rejectsWith(write(client, put('c'), put('c2', '', 77n)), 'lease-not-found');
    assert.equal(await client.get('c'), null);
  },
  'reads ranges in both orders, in pages, and at earlier revisions': async ({ client }) => {
    const { revision } = await write(client, put('d/1', 'x'), put('d/2'), put('d/3'));
    await write(client, { kind: 'delete', key: 'd/2' }, put('d/4'));
    const read = async (options: Partial<Parameters<EtcdClient['range']>[0]>) => {
      const { kvs, more, count } = await client.range({ prefix: 'd/', ...options });
      return `${kvs.map(({ key, value }) => `${key}${Buffer.from(value)}`)} ${more} ${count}`;
    };
    assert.equal(await read({ limit: 2 }), 'd/1x,d/3 true 3');
    assert.equal(await read({ limit: 2, order: 'descending' }), 'd/4,d/3 true 3');
    assert.equal(await read({ revision, keysOnly: true }), 'd/1,d/2,d/3 false 3');
    assert.equal(await read({ changedAfter: revision }), 'd/4 false 3');
    assert.equal(await read({ from: 'd/2', before: 'd/4' }), 'd/3 false 1');
    await rejectsWith(read({ revision: revision + 100n }), 'future-revision');
  },
  'replays the history to a watch, until it is compacted': async ({ client }) => {
    const { revision } = await write(client, put('e/1'), put('other'));
    await write(client, { kind: 'delete', key: 'e/1' });
    const collect = async (count: number): Promise<string[]> => {
      const seen: string[] = [];
      for await (const { events } of client.watch({ prefix: 'e/', fromRevision: revision, signal })) {
        seen.push(...events.map(({ kind, kv }) => `${kind} ${kv.key} ${kv.modRevision - revision}`));
        if (seen.length >= count) break;
      }
      return seen;
    };
    const [seen] = await Promise.all([collect(3), write(client, put('e/2'))]);
    assert.deepEqual(seen, ['put e/1 0', 'delete e/1 1', 'put e/2 2']);
    await client.compact(revision + 1n);
    await rejectsWith(collect(1), 'compacted');
    await rejectsWith(client.range({ prefix: 'e/', revision }), 'compacted');
  },
  'deletes the keys of a lease that is revoked or not renewed, and not earlier': async ({ client }) => {
    const revoked = await client.leaseGrant(60);
    const startedAtMs = performance.now();
    const expiring = await client.leaseGrant(2);
    await write(client, put('f/1', '', revoked), put('f/2', '', expiring));
    assert.deepEqual(await client.leaseKeepAliveOnce(revoked), { ttlSeconds: 60 });
    await client.leaseRevoke(revoked);
    assert.equal(await client.get('f/1'), null);
    await eventually(async () => assert.equal(await client.get('f/2'), null));
    assert.ok(performance.now() - startedAtMs >= 2_000);
    assert.deepEqual(await client.leaseKeepAliveOnce(expiring), { ttlSeconds: 0 });
    assert.equal(await client.leaseTimeToLive(expiring), null);
    assert.equal(await client.leaseGrant(5, { id: revoked }), revoked);
    await client.leaseRevoke(revoked);
  },
};

const clusterCases: Record<string, (subject: EtcdSubject) => Promise<void>> = {
  'transfers leadership only from the leader, and the new leader restarts all leases': async ({
    client,
    findRoles,
  }) => {
    const { leader, follower } = await findRoles();
    const { memberId } = await follower.client.status();
    const lease = await client.leaseGrant(60);
    await eventually(async () => assert.ok(((await client.leaseTimeToLive(lease)) ?? 0) < 58));
    const before = (await client.leaseTimeToLive(lease)) ?? 0;
    await rejectsWith(follower.client.moveLeader(memberId), 'not-leader');
    await leader.client.moveLeader(memberId);
    await eventually(async () => assert.ok(((await client.leaseTimeToLive(lease)) ?? 0) > before));
    await client.leaseRevoke(lease);
  },
  'keeps acknowledged writes when the leader is killed, and serves only local reads without a quorum': async (
    subject,
  ) => {
    const { leader, follower, other } = await subject.findRoles();
    await write(leader.client, put('g', 'acknowledged'));
    await leader.kill();
    await eventually(async () => assert.equal(await readText(follower.client, 'g'), 'acknowledged'));
    await other.kill();
    await eventually(async () => assert.equal((await follower.client.status()).leaderId, 0n));
    await rejectsWith(write(follower.client, put('g')), 'no-leader');
    await rejectsWith(follower.client.get('g'), 'no-leader');
    assert.notEqual(await follower.client.get('g', { serializable: true }), null);
    await Promise.all([leader.start(), other.start()]);
    await eventually(async () => assert.equal(await readText(leader.client, 'g'), 'acknowledged'));
  },
  'adds a learner only to a stable cluster, promotes it once it has caught up, and stops a removed member': async (
    subject,
  ) => {
    const { client } = subject;
    const learner = subject.joiner;
    const { id } = await eventually(() => client.memberAddLearner(learner.peerUrl));
    await rejectsWith(client.memberAddLearner(learner.peerUrl), 'peer-url-taken');
    assert.equal(await client.memberPromote(id), false);
    const { exited } = await learner.start();
    await rejectsWith(learner.client.get('g'), 'learner');
    await eventually(async () => assert.notEqual(await learner.client.get('g', { serializable: true }), null));
    await eventually(async () => assert.equal(await client.memberPromote(id), true));
    await eventually(() => write(learner.client, put('h')));
    await eventually(() => client.memberRemove(id));
    assert.match((await exited).lastLines.join('\n'), /permanently removed/);
    await rejectsWith(client.memberRemove(id), 'member-not-found');
  },
  'rejects changes of the membership that a stopped voter makes unsafe': async (subject) => {
    const { leader, follower, other } = await subject.findRoles();
    const { memberId } = await other.client.status();
    await follower.kill();
    // etcd notices the closed connection in the background.
    await delay(1_000);
    await rejectsWith(leader.client.memberAddLearner('https://127.0.0.1:1'), 'unhealthy');
    await rejectsWith(leader.client.memberRemove(memberId), 'unhealthy');
    await follower.start();
  },
};

const fileCases: Record<string, (subject: EtcdSubject) => Promise<void>> = {
  'restores a snapshot with its keys and leases, at a higher and compacted revision': async (subject) => {
    const { client, directory, tools, member } = subject;
    const lease = await client.leaseGrant(600);
    const { revision } = await write(client, put('i', 'saved', lease));
    const chunks: Buffer[] = [];
    const stream = createSnapshotStream({ member, etcdDir: null });
    for await (const chunk of stream(signal, createSnapshotHasher())) chunks.push(Buffer.from(chunk));
    const file = join(directory, 'snapshot.db');
    const dataDir = join(directory, 'restored');
    const target = {
      file,
      dataDir,
      name: 'one',
      peerUrl: 'http://localhost:2380',
      clusterToken: 'new',
      bumpRevision: 1_000n,
    };
    await writeFile(file, Buffer.concat([...chunks.slice(0, -1), Buffer.alloc(chunks.at(-1)?.length ?? 0)]));
    await assert.rejects(restoreSnapshot(tools.etcdutl, { ...target, dataDir: `${dataDir}-corrupt` }, signal), {
      code: 'SNAPSHOT_CORRUPT',
    });
    await writeFile(file, Buffer.concat(chunks));
    assert.equal(await readRevision(file), revision);
    await restoreSnapshot(tools.etcdutl, target, signal);
    assert.equal(await readRevision(databaseFilePath(dataDir)), revision + 1_000n);
    const restored = await startPrivateEtcd(
      { ...tools.etcd, dataDir, directory, name: 'one', logger: silentLogger },
      signal,
    );
    try {
      assert.equal(await readText(restored.client, 'i'), 'saved');
      assert.notEqual(await restored.client.leaseTimeToLive(lease), null);
      assert.notEqual((await restored.client.status()).clusterId, (await client.status()).clusterId);
      await rejectsWith(restored.client.range({ prefix: 'i', revision }), 'compacted');
    } finally {
      await restored.stop();
    }
  },
  'leaves files from which a killed member can be read, and started alone': async ({ findRoles, directory, tools }) => {
    const { leader } = await findRoles();
    await write(leader.client, put('j', 'old'));
    await write(leader.client, { kind: 'delete', key: 'j' }, put('k', 'last'));
    const { memberId, clusterId, raftIndex, raftTerm } = await leader.client.status();
    await leader.kill();
    const wal = await readWal(leader.dataDir);
    assert.deepEqual(
      [wal.memberId, wal.clusterId, wal.lastIndex, wal.lastTerm],
      [memberId, clusterId, raftIndex, raftTerm],
    );
    assert.deepEqual((await readEtcdData(leader.dataDir))?.flaws, []);
    const dataDir = join(directory, 'copy');
    await mkdir(dataDir, { mode: 0o700 });
    await cp(join(leader.dataDir, 'member'), join(dataDir, 'member'), { recursive: true });
    await commitWalTail(dataDir);
    const options = {
      ...tools.etcd,
      dataDir,
      directory,
      name: leader.name,
      logger: silentLogger,
      forceNewCluster: true,
    };
    const alone = await startPrivateEtcd(options, signal);
    const members = await alone.client.memberList().finally(() => alone.stop({ graceful: true }));
    assert.deepEqual(
      members.map(({ id }) => id),
      [memberId],
    );
    const history: string[] = [];
    for await (const { key, value } of readNewestFirst(databaseFilePath(dataDir), (name) => /^[jk]$/.test(name)))
      history.push(`${key}=${value && Buffer.from(value)}`);
    assert.deepEqual(history, ['k=last', 'j=null', 'j=old']);
  },
};

export const etcdContract = { ...storeCases, ...clusterCases, ...fileCases };
