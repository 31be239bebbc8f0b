// Tests the membership methods against real etcd processes. The tests share one cluster and must run in order.

import type { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { EtcdClient, EtcdMember } from './api';
import { waitReady } from './ready';
import { bytes } from './testing/bytes';
import { startTestCluster, type TestCluster } from './testing/test-cluster';
import type { TestMember } from './testing/test-member';

const signal = new AbortController().signal;
const pollOptions = { timeout: 15_000, interval: 100 };
/**
 * etcd silently drops a membership change while the previous one is being applied, so tests time out early and retry.
 */
const shortTimeout = { timeoutMs: 1_000 };
const resultCode = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error: AppError) => error.code,
  );

let cluster: TestCluster;
let client: EtcdClient;
let learner: TestMember;
let added: EtcdMember;
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.21.11'], ['127.0.21.12', '127.0.21.13']);
  client = firstMember().client;
  learner = await cluster.createJoiner('second', '127.0.21.12');
}, 30_000);
afterAll(() => cluster?.stop());

const firstMember = (): TestMember => {
  const [member] = cluster.members;
  if (!member) throw new Error('the cluster has no members');
  return member;
};
const findMemberId = async (name: string) =>
  (await client.memberList()).find((member) => member.name === name)?.id ?? 0n;

describe('membership changes', () => {
  it('lists the initial member', async () => {
    const { flags } = firstMember();
    expect(await client.memberList()).toEqual([
      {
        id: (await client.status()).memberId,
        name: 'm0',
        peerUrls: [flags.peerUrl],
        clientUrls: [flags.clientUrl],
        isLearner: false,
      },
    ]);
  });

  it('adds a learner, whose name is empty until it starts', async () => {
    added = await client.memberAddLearner(learner.flags.peerUrl);
    expect(added).toMatchObject({ name: '', peerUrls: [learner.flags.peerUrl], isLearner: true });
    expect(await client.memberList()).toContainEqual(added);
  });

  it('rejects a second learner on etcd 3.5', async ({ skip }) => {
    skip(!(await client.status()).version.startsWith('3.5.'), 'newer versions accept several learners');
    const addSecond = () => resultCode(client.memberAddLearner('https://127.0.21.13:1', shortTimeout));
    await expect.poll(addSecond, pollOptions).toBe('JOIN_QUEUED');
  });

  it('rejects a duplicate peer URL, and does not promote a learner that is behind', async () => {
    const addDuplicate = () => resultCode(client.memberAddLearner(learner.flags.peerUrl, shortTimeout));
    await expect.poll(addDuplicate, pollOptions).toBe('JOIN_PEER_URL_TAKEN');
    expect(await client.memberPromote(added.id)).toBe(false);
  });

  it('accepts writes before the learner has started', async () => {
    expect((await client.txn({ compares: [], then: [{ kind: 'put', key: 'a', value: bytes('a') }] })).succeeded).toBe(
      true,
    );
  });

  it('serves only status and serializable reads on a learner', async () => {
    const process = await learner.spawn();
    const status = await waitReady({ process, client: learner.client, signal, timeoutMs: 20_000 });
    expect(status).toMatchObject({ isLearner: true, memberId: added.id });
    await expect.poll(async () => (await learner.client.get('a', { serializable: true }))?.key, pollOptions).toBe('a');
    const learnerError = { code: 'LEARNER_READ_ONLY' };
    await expect(learner.client.get('a')).rejects.toMatchObject(learnerError);
    await expect(learner.client.memberList({ linearizable: false })).rejects.toMatchObject(learnerError);
    await expect(learner.client.txn({ compares: [], then: [{ kind: 'delete', key: 'a' }] })).rejects.toMatchObject(
      learnerError,
    );
    await expect(
      learner.client.watch({ prefix: 'a', fromRevision: 1n, signal })[Symbol.asyncIterator]().next(),
    ).rejects.toMatchObject(learnerError);
  }, 30_000);

  it('promotes a learner that has caught up, idempotently', async () => {
    await expect.poll(() => client.memberPromote(added.id), pollOptions).toBe(true);
    await expect.poll(() => client.memberPromote(added.id, shortTimeout), pollOptions).toBe(true);
    expect((await learner.client.memberList()).map((member) => member.isLearner)).toEqual([false, false]);
  }, 20_000);

  it('accepts the next change once the members have been connected for a while', async () => {
    // etcd considers the cluster unhealthy for a few seconds after a promotion.
    const codes = new Set<string>();
    const add = async () => codes.add(await resultCode(client.memberAddLearner('https://127.0.21.13:1', shortTimeout)));
    await expect.poll(async () => (await add()).has('done'), pollOptions).toBe(true);
    for (const code of codes) expect(['done', 'TIMEOUT', 'MEMBERSHIP_NOT_STABLE']).toContain(code);
    const id = (await client.memberList()).find((member) => member.isLearner)?.id ?? 0n;
    await client.memberRemove(id);
    expect(await client.memberList()).toHaveLength(2);
  }, 20_000);

  it('updates the peer URL of a member', async () => {
    const id = await findMemberId('second');
    await client.memberUpdate(id, 'https://localhost:1');
    expect((await client.memberList()).find((member) => member.id === id)?.peerUrls).toEqual(['https://localhost:1']);
    await client.memberUpdate(id, learner.flags.peerUrl);
  });

  it('transfers leadership only when called on the leader', async () => {
    const m0 = await findMemberId('m0');
    const second = await findMemberId('second');
    await expect(learner.client.moveLeader(second)).rejects.toMatchObject({
      code: 'NO_LEADER',
      data: { etcd: 'not-leader' },
    });
    await client.moveLeader(second);
    await expect.poll(async () => (await client.status()).leaderId, pollOptions).toBe(second);
    await learner.client.moveLeader(m0);
    await expect.poll(async () => (await client.status()).leaderId, pollOptions).toBe(m0);
  });

  it('removes a member, and then reports MEMBER_NOT_FOUND for it', async () => {
    const id = await findMemberId('second');
    const { exited } = learner.process();
    await expect
      .poll(() => resultCode(client.memberRemove(id, shortTimeout)), pollOptions)
      .toMatch(/done|MEMBER_NOT_FOUND/);
    for (const call of [
      () => client.memberRemove(id, shortTimeout),
      () => client.memberPromote(id, shortTimeout),
      () => client.memberUpdate(id, 'https://localhost:1', shortTimeout),
    ])
      await expect.poll(() => resultCode(call()), pollOptions).toBe('MEMBER_NOT_FOUND');
    await exited;
  }, 30_000);

  it('does not let a removed member restart with its old data', async () => {
    const process = await learner.spawn();
    await expect(waitReady({ process, client: learner.client, signal, timeoutMs: 20_000 })).rejects.toMatchObject({
      code: 'MEMBER_REMOVED',
      data: { reason: 'removed-from-cluster', permanent: true },
    });
  }, 30_000);
});
