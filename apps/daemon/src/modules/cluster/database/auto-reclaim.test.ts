import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { Member } from '@quorate/core/cluster/member';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { createAutoReclaim, decideAutoReclaim } from './auto-reclaim';
import { madeUpMember } from './testing/made-up-member';

const QUOTA = 1_000;
const HOUR_MS = 3_600_000;
const three = (part: Partial<Member> = {}): Member[] => [
  madeUpMember('n0', { isSelf: true, isLeader: true, dbSizeBytes: 820, ...part }),
  madeUpMember('n1', { dbSizeBytes: 500 }),
  madeUpMember('n2', { dbSizeBytes: 500 }),
];

describe('decideAutoReclaim', () => {
  it('names every voter once one member is at 80 %', () => {
    expect(decideAutoReclaim(three(), QUOTA)).toEqual(['n0', 'n1', 'n2']);
  });

  it('works on a cluster of one', () => {
    expect(decideAutoReclaim(three().slice(0, 1), QUOTA)).toEqual(['n0']);
  });

  it.each([
    ['below 80 %', three({ dbSizeBytes: 799 })],
    ['on a follower', three({ isLeader: false })],
    ['without a voter to spare', [...three().slice(0, 2), madeUpMember('n2', { phase: 'unreachable' })]],
    ['while no size is known', three({ dbSizeBytes: null })],
  ])('leaves it alone %s', (_title, members) => {
    expect(decideAutoReclaim(members, QUOTA)).toBeNull();
  });
});

describe('the turn', () => {
  const setUp = () => {
    const asked: { job: EnqueueJob; key: string }[] = [];
    const world = { members: three(), atMs: 0, refuse: false };
    const turn = createAutoReclaim({
      clock: { now: () => 1_000 * HOUR_MS + world.atMs, monotonic: () => world.atMs },
      logger: silentLogger,
      members: () => world.members,
      quotaBytes: QUOTA,
      enqueue: async (job, key) => {
        if (world.refuse) throw new Error('no');
        asked.push({ job, key });
        return `job${asked.length}0000000`;
      },
    });
    return { asked, world, turn: () => turn(AbortSignal.timeout(1_000)) };
  };

  it('asks for a compaction, and for a defragmentation of each member behind it', async () => {
    const { asked, turn } = setUp();
    await turn();
    expect(asked.map(({ job, key }) => [key, job.kind, job.replica, job.after])).toEqual([
      ['auto-reclaim/1000/cluster', 'maintenance.compact', undefined, []],
      ['auto-reclaim/1000/n0', 'maintenance.defragment', 'n0', ['job10000000']],
      ['auto-reclaim/1000/n1', 'maintenance.defragment', 'n1', ['job10000000']],
      ['auto-reclaim/1000/n2', 'maintenance.defragment', 'n2', ['job10000000']],
    ]);
    expect(new Set(asked.map(({ job }) => job.uniqueKey)).size).toBe(4);
  });

  it('does not ask again before hours have passed, whatever the size is', async () => {
    const { asked, world, turn } = setUp();
    await turn();
    world.atMs = 5 * HOUR_MS;
    await turn();
    expect(asked).toHaveLength(4);
    world.atMs = 6 * HOUR_MS;
    await turn();
    expect(asked).toHaveLength(8);
  });

  it('asks for the same jobs again where the first try failed halfway', async () => {
    const { asked, world, turn } = setUp();
    world.refuse = true;
    await expect(turn()).rejects.toThrow('no');
    world.refuse = false;
    world.atMs = 60_000;
    await turn();
    expect(asked.map(({ key }) => key)[0]).toBe('auto-reclaim/1000/cluster');
  });
});
