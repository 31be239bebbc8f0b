// @module-tag extended
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  ClusterStatusSchema,
  LeadershipPreviewSchema,
  TransferLeadershipOutputSchema,
} from '@quorate/core/api/cluster';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const ADDRESSES = ['127.0.26.31', '127.0.26.32', '127.0.26.33'];
const replicas: LocalReplica[] = [];
const runs = new Map<LocalReplica, Run>();
beforeAll(async () => {
  const ca = await createClusterCa({ now: Date.now });
  const clusterKey = createClusterKey();
  for (const [index, address] of ADDRESSES.entries()) {
    const replica = await createLocalReplica(address, `n${index}`);
    replicas.push(replica);
    await mkdir(join(replica.dataDir, 'ca'), { recursive: true });
    await writeClusterCa(
      {
        certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
        keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
      },
      ca,
    );
    await saveClusterKey(join(replica.dataDir, 'ca', 'cluster.key'), clusterKey);
  }
  const initial_cluster = ADDRESSES.map((address, index) => `n${index}=https://${address}:2380`).join(',');
  await Promise.all(
    replicas.map(async (replica) =>
      runs.set(
        replica,
        await replica.serve({ etcd: { mode: 'bootstrap', initial_cluster }, membership: { promote_interval: '1h' } }),
      ),
    ),
  );
}, 60_000);
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
});

const statusOf = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const look = async () => {
  const [any] = replicas;
  if (!any) throw new Error('there is a replica');
  // Every replica draws a picture of its own, once a second, and a busy machine may see another election at first.
  const pictures = async () => {
    const seen = await Promise.all(replicas.map(statusOf));
    const drawn = seen.map((one) =>
      [
        one.leaderId,
        one.raftTerm,
        ...one.members.map(({ phase, replicaUrl }) => (replicaUrl === null ? 'nowhere' : phase)),
      ].join(' '),
    );
    return [...new Set(drawn)];
  };
  await expect
    .poll(pictures, { timeout: 20_000 })
    .toEqual([expect.stringMatching(`^\\w+ \\d+( ready){${replicas.length}}$`)]);
  const status = await statusOf(any);
  const leader = replicas.find(
    ({ dataDir }, index) =>
      dataDir !== '' &&
      status.members.find(({ isLeader }) => isLeader)?.peerUrls[0]?.includes(`//${replicas[index]?.address}:`),
  );
  const [one, other] = replicas.filter((replica) => replica !== leader);
  if (!leader || !one) throw new Error('the cluster has a leader');
  return {
    leader,
    one,
    other,
    status,
    idOf: (replica: LocalReplica) =>
      status.members.find(({ peerUrls }) => peerUrls[0]?.includes(`//${replica.address}:`))?.id ?? '',
  };
};
const eventsOf = async (replica: LocalReplica, type: string) =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { limit: 50 })).events.filter(
    (event) => event.type === type,
  );

describe('three replicas', () => {
  it('hand leadership over through one that does not lead, over the wire between replicas', async () => {
    const { leader, one, status, idOf } = await look();
    const preview = LeadershipPreviewSchema.parse(
      await one.call('query', 'cluster.previewLeadership', { to: idOf(one) }),
    );
    expect(preview).toMatchObject({ leader: { id: idOf(leader) }, successor: { id: idOf(one) }, reason: null });
    const moved = TransferLeadershipOutputSchema.parse(
      await one.call('mutation', 'cluster.transferLeadership', { to: idOf(one) }),
    );
    expect(moved.leaderId).toBe(idOf(one));
    await expect.poll(async () => (await statusOf(leader)).leaderId).toBe(idOf(one));
    await expect.poll(async () => BigInt((await statusOf(one)).raftTerm)).toBe(BigInt(status.raftTerm) + 1n);
    await expect
      .poll(() => eventsOf(one, 'leader.transferred'))
      .toMatchObject([{ subject: moved.name, event_src_id: expect.not.stringMatching(moved.name) }]);
  });

  it('remove the leader at its own wish: it hands over first, and the others tell it, once', async () => {
    const { leader, one, other, status, idOf } = await look();
    const name = status.members.find(({ id }) => id === idOf(leader))?.name ?? '';
    // Its etcd stops with it, at times before it has answered: the caller is answered all the same.
    expect(await leader.call('mutation', 'cluster.removeMember', { id: idOf(leader), force: true })).toMatchObject({
      removedId: idOf(leader),
    });
    await expect
      .poll(() => eventsOf(one, 'member.removed'), { timeout: 10_000 })
      .toMatchObject([{ subject: name, event_src_id: expect.not.stringMatching(name) }]);
    await expect.poll(async () => BigInt((await statusOf(one)).raftTerm)).toBe(BigInt(status.raftTerm) + 1n);
    expect(await runs.get(leader)?.end).toMatchObject({ code: 'MEMBER_REMOVED' });
    if (other) expect(await eventsOf(other, 'member.removed')).toHaveLength(1);
    await expect.poll(async () => (await statusOf(one)).members.length, { timeout: 10_000 }).toBe(2);
    replicas.splice(replicas.indexOf(leader), 1);
    await leader.remove();
  });
});
