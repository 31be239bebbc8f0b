// Tests the client against a real three-member cluster that loses first its leader and then its quorum.

import type { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { EtcdClient } from './api';
import { bytes } from './testing/bytes';
import { startTestCluster, type TestCluster } from './testing/test-cluster';
import type { TestMember } from './testing/test-member';

const write = (client: EtcdClient, key: string) =>
  client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes(key) }] }, { timeoutMs: 2_000 });
const resultCode = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error: AppError) => error.code,
  );

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.21.21', '127.0.21.22', '127.0.21.23']);
}, 40_000);
afterAll(() => cluster?.stop());

/** Returns the leader and the two followers. */
const findLeaderAndFollowers = async (): Promise<[TestMember, readonly TestMember[]]> => {
  for (const member of cluster.members) {
    const status = await member.client.status();
    if (status.leaderId === status.memberId) return [member, cluster.members.filter((other) => other !== member)];
  }
  throw new Error('the cluster has no leader');
};

describe('a cluster of three voters', () => {
  it('serves the same data on all members', async () => {
    for (const { client, flags } of cluster.members) await write(client, `shared/${flags.name}`);
    for (const { client } of cluster.members) expect((await client.range({ prefix: 'shared/' })).kvs).toHaveLength(3);
  });

  it('accepts writes on both followers soon after the leader is killed', async () => {
    const [leader, followers] = await findLeaderAndFollowers();
    await leader.kill();
    const seen = new Set<string>();
    for (const { client } of followers)
      await expect
        .poll(async () => seen.add(await resultCode(write(client, 'survived'))).has('done'), {
          timeout: 10_000,
          interval: 50,
        })
        .toBe(true);
    for (const code of seen) expect(['done', 'NO_LEADER', 'TIMEOUT']).toContain(code);
    await leader.start();
  }, 30_000);
});

describe('a cluster that has lost two of three voters', () => {
  let survivor: TestMember;
  let killedMembers: readonly TestMember[];
  beforeAll(async () => {
    [survivor, killedMembers] = await findLeaderAndFollowers();
    await Promise.all(killedMembers.map(({ kill }) => kill()));
  });

  it('fails the first write', async () => {
    expect(['TIMEOUT', 'NO_LEADER']).toContain(await resultCode(write(survivor.client, 'unsure')));
  });

  it('then rejects calls that need a quorum as not applied, instead of letting them time out', async () => {
    const { client } = survivor;
    await expect.poll(() => resultCode(write(client, 'refused')), { timeout: 10_000, interval: 50 }).toBe('NO_LEADER');
    await expect(write(client, 'refused')).rejects.toMatchObject({
      code: 'NO_LEADER',
      data: { etcd: 'no-leader', outcome: 'not-applied' },
    });
    expect(await resultCode(client.get('shared/m0'))).toBe('NO_LEADER');
    expect(await resultCode(client.memberList())).toBe('NO_LEADER');
    expect(await resultCode(client.memberAddLearner('https://127.0.21.24:1'))).toBe('NO_LEADER');
  });

  it('still serves local reads and status', async () => {
    const { client } = survivor;
    expect((await client.get('shared/m0', { serializable: true }))?.key).toBe('shared/m0');
    expect(await client.memberList({ linearizable: false })).toHaveLength(3);
    expect(await client.status()).toMatchObject({ leaderId: 0n });
    for (const { client: deadClient } of killedMembers)
      expect(await resultCode(deadClient.status({ timeoutMs: 1_000 }))).toBe('ETCD_UNAVAILABLE');
  });

  it('recovers when a second voter returns, and resumes a watch that started without a leader', async () => {
    const { client } = survivor;
    const abort = new AbortController();
    const { revision } = await client.range({ prefix: 'back', serializable: true });
    const seen: string[] = [];
    const watching = (async () => {
      for await (const { events } of client.watch({
        prefix: 'back',
        fromRevision: revision + 1n,
        signal: abort.signal,
      }))
        seen.push(...events.map((event) => event.kv.key));
    })();
    await killedMembers[0]?.start();
    await expect.poll(() => resultCode(write(client, 'back')), { timeout: 10_000 }).toBe('done');
    await expect.poll(() => seen, { timeout: 10_000 }).toContain('back');
    abort.abort();
    await watching;
  }, 30_000);
});
