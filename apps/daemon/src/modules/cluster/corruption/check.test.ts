import type { Member } from '@quorate/core/cluster/member';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { type CheckDeps, checkHashes } from './check';
import type { CorruptMemberRecord } from './store';

const member = (name: string, id: string, overrides: Partial<Member> = {}): Member => ({
  id,
  name,
  peerUrls: [],
  replicaUrl: `https://${name}:8443`,
  publicUrl: null,
  role: 'voter',
  isLeader: id === '1',
  isSelf: id === '1',
  phase: 'ready',
  etcdVersion: null,
  quorateVersion: null,
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: null,
  lagEntries: 0,
  dbSizeBytes: null,
  lastContactAt: null,
  rttMs: null,
  join: null,
  ...overrides,
});
const THREE = [member('n1', '1'), member('n2', '2'), member('n3', '3')];

type FakeCluster = {
  members: readonly Member[];
  leaderId: bigint;
  memberIds: readonly string[];
  getHash: (name: string, round: number) => number;
};

/**
 * Sets up a leader with fake dependencies. `getHash` receives a member's name and the number of earlier requests to
 * that member.
 */
const setUp = (overrides: Partial<FakeCluster> = {}) => {
  const cluster: FakeCluster = {
    members: THREE,
    leaderId: 1n,
    memberIds: ['1', '2', '3'],
    getHash: () => 7,
    ...overrides,
  };
  const records: CorruptMemberRecord[] = [];
  const events: string[] = [];
  const requestCounts = new Map<string, number>();
  let revision = 100n;
  const deps: CheckDeps = {
    etcd: {
      status: async () => {
        revision += 1n;
        return { leaderId: cluster.leaderId, memberId: 1n, revision } as Awaited<
          ReturnType<CheckDeps['etcd']['status']>
        >;
      },
      memberList: async () =>
        cluster.memberIds.map((id) => ({
          id: BigInt(`0x${id}`),
          name: id,
          peerUrls: [],
          clientUrls: [],
          isLearner: false,
        })),
    },
    store: {
      list: async () => [...records],
      mark: async (record) => {
        if (records.some(({ memberId }) => memberId === record.memberId)) return false;
        records.push(record);
        return true;
      },
      clear: async (memberId) =>
        void records.splice(0, records.length, ...records.filter((record) => record.memberId !== memberId)),
    },
    clock: { now: () => 5, sleep: async () => undefined },
    logger: silentLogger,
    replica: 'n1',
    recordEvent: ({ type, subject }) => void events.push(`${type} ${subject}`),
    members: () => cluster.members,
    getHash: async ({ name }) => {
      const before = requestCounts.get(name) ?? 0;
      requestCounts.set(name, before + 1);
      return { hash: cluster.getHash(name, before), compactRevision: 3n };
    },
  };
  return { cluster, records, events, requestCounts, check: () => checkHashes(deps, AbortSignal.timeout(5_000)) };
};

describe('checkHashes', () => {
  it('stops after one round if all hashes match', async () => {
    const { check, requestCounts, records } = setUp();
    expect(await check()).toEqual({ kind: 'same', compared: 3 });
    expect([...requestCounts.values()]).toEqual([1, 1, 1]);
    expect(records).toEqual([]);
  });

  it('marks a member that differs in three rounds as corrupt, and records one event', async () => {
    const { check, records, events, requestCounts } = setUp({ getHash: (name) => (name === 'n2' ? 8 : 7) });
    expect(await check()).toMatchObject({ kind: 'minority', wrong: [{ name: 'n2' }] });
    expect([...requestCounts.values()]).toEqual([3, 3, 3]);
    expect(records).toEqual([
      expect.objectContaining({
        memberId: '2',
        name: 'n2',
        hash: '00000008',
        majorityHash: '00000007',
        majority: ['n1', 'n3'],
        foundBy: 'n1',
      }),
    ]);
    await check();
    expect(records).toHaveLength(1);
    expect(events).toEqual(['member.corrupt n2']);
  });

  it("marks the leader if the leader's hash differs", async () => {
    const { check, records } = setUp({ getHash: (name) => (name === 'n1' ? 8 : 7) });
    await check();
    expect(records.map(({ name }) => name)).toEqual(['n1']);
  });

  it.each<[string, Partial<FakeCluster>]>([
    [
      'a mismatch that disappears in the second round',
      { getHash: (name, round) => (name === 'n2' && round === 0 ? 8 : 7) },
    ],
    [
      'a mismatch on a different member in each round',
      { getHash: (name, round) => (name === `n${1 + (round % 3)}` ? 8 : 7) },
    ],
    ['three different hashes', { getHash: (name) => Number(name.slice(1)) }],
    [
      'two different hashes and a lagging third member',
      {
        getHash: (name) => Number(name.slice(1)),
        members: [...THREE.slice(0, 2), member('n3', '3', { lagEntries: 5_000 })],
      },
    ],
  ])('marks no member for %s', async (_title, overrides) => {
    const { check, records, events } = setUp(overrides);
    await check();
    expect([records, events]).toEqual([[], []]);
  });

  it.each<[string, Partial<FakeCluster>]>([
    ['on a follower', { leaderId: 2n }],
    ['in a single-member cluster', { members: THREE.slice(0, 1) }],
    [
      'if no other member is reachable',
      {
        members: [
          member('n1', '1'),
          member('n2', '2', { phase: 'unreachable' }),
          member('n3', '3', { phase: 'unreachable' }),
        ],
      },
    ],
  ])('requests no hashes %s', async (_title, overrides) => {
    const { check, requestCounts } = setUp(overrides);
    expect(await check()).toBeNull();
    expect(requestCounts.size).toBe(0);
  });

  it('skips a marked member, and clears the mark after the member is removed', async () => {
    const { check, records, cluster, requestCounts } = setUp({ getHash: (name) => (name === 'n2' ? 8 : 7) });
    await check();
    requestCounts.clear();
    await check();
    expect([...requestCounts.keys()]).toEqual(['n1', 'n3']);
    cluster.memberIds = ['1', '3'];
    cluster.members = [member('n1', '1'), member('n3', '3')];
    await check();
    expect(records).toEqual([]);
  });
});
