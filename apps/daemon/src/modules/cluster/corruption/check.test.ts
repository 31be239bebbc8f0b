import type { Member } from '@quorate/core/cluster/member';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { type CheckDeps, checkHashes } from './check';
import type { CorruptRow } from './store';

const member = (name: string, id: string, part: Partial<Member> = {}): Member => ({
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
  ...part,
});
const THREE = [member('n1', '1'), member('n2', '2'), member('n3', '3')];

type World = {
  members: readonly Member[];
  leaderId: bigint;
  present: readonly string[];
  hashOf: (name: string, round: number) => number;
};

/** A leader that compares; `hashOf` is asked by name and by how often that member was asked before. */
const setUp = (part: Partial<World> = {}) => {
  const world: World = { members: THREE, leaderId: 1n, present: ['1', '2', '3'], hashOf: () => 7, ...part };
  const rows: CorruptRow[] = [];
  const events: string[] = [];
  const asked = new Map<string, number>();
  let revision = 100n;
  const deps: CheckDeps = {
    etcd: {
      status: async () => {
        revision += 1n;
        return { leaderId: world.leaderId, memberId: 1n, revision } as Awaited<ReturnType<CheckDeps['etcd']['status']>>;
      },
      memberList: async () =>
        world.present.map((id) => ({
          id: BigInt(`0x${id}`),
          name: id,
          peerUrls: [],
          clientUrls: [],
          isLearner: false,
        })),
    },
    store: {
      list: async () => [...rows],
      mark: async (row) => {
        if (rows.some(({ memberId }) => memberId === row.memberId)) return false;
        rows.push(row);
        return true;
      },
      clear: async (memberId) => void rows.splice(0, rows.length, ...rows.filter((row) => row.memberId !== memberId)),
    },
    clock: { now: () => 5, sleep: async () => undefined },
    logger: silentLogger,
    replica: 'n1',
    recordEvent: ({ type, subject }) => void events.push(`${type} ${subject}`),
    members: () => world.members,
    hashOf: async ({ name }) => {
      const before = asked.get(name) ?? 0;
      asked.set(name, before + 1);
      return { hash: world.hashOf(name, before), compactRevision: 3n };
    },
  };
  return { world, rows, events, asked, check: () => checkHashes(deps, AbortSignal.timeout(5_000)) };
};

describe('the comparison of all voters', () => {
  it('ends after one round where all agree', async () => {
    const { check, asked, rows } = setUp();
    expect(await check()).toEqual({ kind: 'same', compared: 3 });
    expect([...asked.values()]).toEqual([1, 1, 1]);
    expect(rows).toEqual([]);
  });

  it('names who is alone in three rounds, with what shows it, and tells it once', async () => {
    const { check, rows, events, asked } = setUp({ hashOf: (name) => (name === 'n2' ? 8 : 7) });
    expect(await check()).toMatchObject({ kind: 'minority', wrong: [{ name: 'n2' }] });
    expect([...asked.values()]).toEqual([3, 3, 3]);
    expect(rows).toEqual([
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
    expect(rows).toHaveLength(1);
    expect(events).toEqual(['member.corrupt n2']);
  });

  it('names the leader itself where it is the one', async () => {
    const { check, rows } = setUp({ hashOf: (name) => (name === 'n1' ? 8 : 7) });
    await check();
    expect(rows.map(({ name }) => name)).toEqual(['n1']);
  });

  it.each<[string, Partial<World>]>([
    [
      'a difference that a second look does not show',
      { hashOf: (name, round) => (name === 'n2' && round === 0 ? 8 : 7) },
    ],
    ['a difference of another member each time', { hashOf: (name, round) => (name === `n${1 + (round % 3)}` ? 8 : 7) }],
    ['no two that agree', { hashOf: (name) => Number(name.slice(1)) }],
    [
      'two that differ, and a third that lags behind',
      {
        hashOf: (name) => Number(name.slice(1)),
        members: [...THREE.slice(0, 2), member('n3', '3', { lagEntries: 5_000 })],
      },
    ],
  ])('names nobody for %s', async (_title, part) => {
    const { check, rows, events } = setUp(part);
    await check();
    expect([rows, events]).toEqual([[], []]);
  });

  it.each<[string, Partial<World>]>([
    ['on a follower', { leaderId: 2n }],
    ['where it is alone', { members: THREE.slice(0, 1) }],
    [
      'where nobody else answers',
      {
        members: [
          member('n1', '1'),
          member('n2', '2', { phase: 'unreachable' }),
          member('n3', '3', { phase: 'unreachable' }),
        ],
      },
    ],
  ])('asks nobody %s', async (_title, part) => {
    const { check, asked } = setUp(part);
    expect(await check()).toBeNull();
    expect(asked.size).toBe(0);
  });

  it('forgets who was removed, and does not ask who is named', async () => {
    const { check, rows, world, asked } = setUp({ hashOf: (name) => (name === 'n2' ? 8 : 7) });
    await check();
    asked.clear();
    await check();
    expect([...asked.keys()]).toEqual(['n1', 'n3']);
    world.present = ['1', '3'];
    world.members = [member('n1', '1'), member('n3', '3')];
    await check();
    expect(rows).toEqual([]);
  });
});
