// Tests the leadership transfer against a real three-member etcd cluster.

import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Successor, transferLeadershipBeforeStop } from './transfer-leadership';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.24.113', '127.0.24.114', '127.0.24.115']);
});
afterAll(() => cluster?.stop());

const inspectCluster = async () => {
  const statuses = await Promise.all(
    cluster.members.map(async (member) => ({ member, status: await member.client.status() })),
  );
  const leader = statuses.find(({ status }) => status.leaderId === status.memberId);
  if (!leader) throw new Error('the cluster has no leader');
  const followers = statuses.filter((entry) => entry !== leader);
  const successors: Successor[] = followers.map(({ member, status }, index) => ({
    id: status.memberId.toString(16),
    name: member.flags.name,
    appliedIndex: BigInt(10 + index),
  }));
  return { leader, followers, successors };
};

describe('transferLeadershipBeforeStop', () => {
  it('transfers leadership to the voter with the highest applied index, in a single term', async () => {
    const { leader, followers, successors } = await inspectCluster();
    await transferLeadershipBeforeStop({ etcd: leader.member.client, logger: silentLogger }, successors);
    const after = await inspectCluster();
    expect(after.leader.member.flags.name).toBe(followers[1]?.member.flags.name);
    expect(after.leader.status.raftTerm).toBe(leader.status.raftTerm + 1n);
  });

  it('does nothing on a follower or without a successor', async () => {
    const { leader, followers, successors } = await inspectCluster();
    await transferLeadershipBeforeStop(
      { etcd: followers[0]?.member.client ?? leader.member.client, logger: silentLogger },
      successors,
    );
    await transferLeadershipBeforeStop({ etcd: leader.member.client, logger: silentLogger }, []);
    expect((await inspectCluster()).leader.status.memberId).toBe(leader.status.memberId);
  });

  it('does not throw if the successor is unknown or etcd is down', async () => {
    const { leader } = await inspectCluster();
    await expect(
      transferLeadershipBeforeStop({ etcd: leader.member.client, logger: silentLogger }, [
        { id: 'abc', name: 'stranger', appliedIndex: 1n },
      ]),
    ).resolves.toBeUndefined();
    const [first] = cluster.members;
    await first?.kill();
    if (first)
      await expect(
        transferLeadershipBeforeStop({ etcd: first.client, logger: silentLogger }, []),
      ).resolves.toBeUndefined();
  });
});
