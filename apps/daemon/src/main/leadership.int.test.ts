// Tests leadership transfers and relayed node links in a cluster of three in-process replicas.

// @module-tag extended
import { mkdir } from 'node:fs/promises';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { type ConnectionOptions, connect } from 'node:tls';
import { createDialer } from '@quorate/agent/dialer';
import { getHostFacts } from '@quorate/agent/host-facts';
import { createNodeMembership, joinAsNode } from '@quorate/agent/node-membership';
import { ClusterStatusSchema, TransferLeadershipOutputSchema } from '@quorate/core/api/cluster';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { LeadershipPreviewSchema } from '@quorate/core/cluster/reports';
import { parseInvitation } from '@quorate/core/join/invitation';
import { nodeRequests } from '@quorate/core/nodes/node-wire';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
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

const getStatus = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
/** Waits until all replicas agree on the leader and all members are ready, and returns the leader and the followers. */
const waitForStableCluster = async () => {
  const [firstReplica] = replicas;
  if (!firstReplica) throw new Error('the cluster has no replicas');
  // Each replica updates its own cluster status once per second, and a busy host may see an extra election at first.
  const listDistinctViews = async () => {
    const statuses = await Promise.all(replicas.map(getStatus));
    const summaries = statuses.map((view) =>
      [
        view.leaderId,
        view.raftTerm,
        ...view.members.map(({ phase, replicaUrl }) => (replicaUrl === null ? 'nowhere' : phase)),
      ].join(' '),
    );
    return [...new Set(summaries)];
  };
  await expect
    .poll(listDistinctViews, { timeout: 20_000 })
    .toEqual([expect.stringMatching(`^\\w+ \\d+( ready){${replicas.length}}$`)]);
  const status = await getStatus(firstReplica);
  const leader = replicas.find(
    ({ dataDir }, index) =>
      dataDir !== '' &&
      status.members.find(({ isLeader }) => isLeader)?.peerUrls[0]?.includes(`//${replicas[index]?.address}:`),
  );
  const [follower, otherFollower] = replicas.filter((replica) => replica !== leader);
  if (!leader || !follower) throw new Error('the cluster has no leader or no follower');
  return {
    leader,
    follower,
    otherFollower,
    status,
    getMemberId: (replica: LocalReplica) =>
      status.members.find(({ peerUrls }) => peerUrls[0]?.includes(`//${replica.address}:`))?.id ?? '',
  };
};
const listEvents = async (replica: LocalReplica, type: string) =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { limit: 50 })).events.filter(
    (event) => event.type === type,
  );

describe('a cluster of three replicas', () => {
  it('transfers leadership when the request is sent to a follower', async () => {
    const { leader, follower, status, getMemberId } = await waitForStableCluster();
    const preview = LeadershipPreviewSchema.parse(
      await follower.call('query', 'cluster.previewLeadership', { to: getMemberId(follower) }),
    );
    expect(preview).toMatchObject({
      leader: { id: getMemberId(leader) },
      successor: { id: getMemberId(follower) },
      reason: null,
    });
    const transfer = TransferLeadershipOutputSchema.parse(
      await follower.call('mutation', 'cluster.transferLeadership', { to: getMemberId(follower) }),
    );
    expect(transfer.leaderId).toBe(getMemberId(follower));
    await expect.poll(async () => (await getStatus(leader)).leaderId).toBe(getMemberId(follower));
    await expect.poll(async () => BigInt((await getStatus(follower)).raftTerm)).toBe(BigInt(status.raftTerm) + 1n);
    await expect
      .poll(() => listEvents(follower, 'leader.transferred'))
      .toMatchObject([{ subject: transfer.name, event_src_id: expect.not.stringMatching(transfer.name) }]);
  });

  it('lets the leader remove itself after transferring leadership, and reports the removal once from another replica', async () => {
    const { leader, follower, otherFollower, status, getMemberId } = await waitForStableCluster();
    const name = status.members.find(({ id }) => id === getMemberId(leader))?.name ?? '';
    // The leader's etcd may stop before it responds, but the caller must still get a response.
    expect(
      await leader.call('mutation', 'cluster.removeMember', { id: getMemberId(leader), force: true }),
    ).toMatchObject({
      removedId: getMemberId(leader),
    });
    await expect
      .poll(() => listEvents(follower, 'member.removed'), { timeout: 10_000 })
      .toMatchObject([{ subject: name, event_src_id: expect.not.stringMatching(name) }]);
    await expect.poll(async () => BigInt((await getStatus(follower)).raftTerm)).toBe(BigInt(status.raftTerm) + 1n);
    expect(await runs.get(leader)?.end).toMatchObject({ code: 'MEMBER_REMOVED' });
    if (otherFollower) expect(await listEvents(otherFollower, 'member.removed')).toHaveLength(1);
    await expect.poll(async () => (await getStatus(follower)).members.length, { timeout: 10_000 }).toBe(2);
    replicas.splice(replicas.indexOf(leader), 1);
    await leader.remove();
  });

  it('relays the link of a node that cannot reach one replica, until it can again', { timeout: 60_000 }, async () => {
    const { leader, follower } = await waitForStableCluster();
    const controller = new AbortController();
    const { signal } = controller;
    onTestFinished(() => controller.abort());
    const dir = join(leader.dataDir, 'test-node');
    await mkdir(dir);
    const token = CreateJoinTokenOutputSchema.parse(
      await leader.call('mutation', 'joinTokens.create', { kind: 'node' }),
    );
    const joined = await joinAsNode({ dir, name: 'h1', invitation: parseInvitation(token.invitation) }, signal);
    const cut = vi.spyOn(Agent.prototype, 'createConnection').mockImplementation((options) => {
      const { cert, host } = options as ConnectionOptions;
      const isCut = cert === joined.certPem && host === follower.address;
      return connect({ ...(options as ConnectionOptions), ...(isCut && { port: 1 }) });
    });
    onTestFinished(() => cut.mockRestore());
    const info = vi.fn();
    const context = { dir, clock: systemClock, logger: { ...silentLogger, info }, signal };
    const { callReplica, dial } = createDialer(context, {
      membership: createNodeMembership(context, joined),
      dispatch: async () => ({ diskBytes: 1, memoryBytes: 7 }),
    });
    dial(joined.replicaUrls);
    const listRelays = () =>
      info.mock.calls.flatMap(([{ url, relay }, message]) =>
        message === 'connected to a replica' && url.includes(follower.address) ? [relay ?? null] : [],
      );
    const readNode = async () => {
      await callReplica(nodeRequests.heartbeat, { facts: getHostFacts() }, signal);
      return follower.call('query', 'nodes.get', { name: 'h1' });
    };

    await expect.poll(readNode, { timeout: 20_000, interval: 500 }).toMatchObject({ status: { freeMemoryBytes: 7 } });
    cut.mockRestore();

    await expect.poll(listRelays, { timeout: 30_000 }).toEqual([expect.stringContaining('https://'), null]);
  });
});
