import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { Member } from '@quorate/core/cluster/member';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { createAutoDefragment, planAutoDefragment } from './auto-defragment';
import { fakeMember } from './testing/fake-member';

const QUOTA = 1_000;
const HOUR_MS = 3_600_000;
const threeMembers = (overrides: Partial<Member> = {}): Member[] => [
  fakeMember('n0', { isSelf: true, isLeader: true, dbSizeBytes: 820, ...overrides }),
  fakeMember('n1', { dbSizeBytes: 500 }),
  fakeMember('n2', { dbSizeBytes: 500 }),
];

describe('planAutoDefragment', () => {
  it('selects all voters when one member reaches 80% of the quota', () => {
    expect(planAutoDefragment(threeMembers(), QUOTA)).toEqual(['n0', 'n1', 'n2']);
  });

  it('selects the only member of a single-member cluster', () => {
    expect(planAutoDefragment(threeMembers().slice(0, 1), QUOTA)).toEqual(['n0']);
  });

  it.each([
    ['below 80 %', threeMembers({ dbSizeBytes: 799 })],
    ['on a follower', threeMembers({ isLeader: false })],
    ['without a voter to spare', [...threeMembers().slice(0, 2), fakeMember('n2', { phase: 'unreachable' })]],
    ['while no size is known', threeMembers({ dbSizeBytes: null })],
  ])('selects nothing %s', (_title, members) => {
    expect(planAutoDefragment(members, QUOTA)).toBeNull();
  });
});

describe('createAutoDefragment', () => {
  const setUp = () => {
    const enqueued: { job: EnqueueJob; key: string }[] = [];
    const state = { members: threeMembers(), atMs: 0, failsEnqueue: false, inUseBytes: 810n };
    const tick = createAutoDefragment({
      clock: { now: () => 1_000 * HOUR_MS + state.atMs, monotonic: () => state.atMs },
      logger: silentLogger,
      members: () => state.members,
      quotaBytes: QUOTA,
      inUseBytes: () => state.inUseBytes,
      enqueue: async (job, key) => {
        if (state.failsEnqueue) throw new Error('no');
        enqueued.push({ job, key });
        return `job${enqueued.length}0000000`;
      },
    });
    return { enqueued, state, tick: () => tick(AbortSignal.timeout(1_000)) };
  };

  it('enqueues a compaction, followed by a defragmentation of each member', async () => {
    const { enqueued, tick } = setUp();
    await tick();
    expect(enqueued.map(({ job, key }) => [key, job.kind, job.replica, job.after])).toEqual([
      ['auto-reclaim/1000/cluster', 'maintenance.compact', undefined, []],
      ['auto-reclaim/1000/n0', 'maintenance.defragment', 'n0', ['job10000000']],
      ['auto-reclaim/1000/n1', 'maintenance.defragment', 'n1', ['job10000000']],
      ['auto-reclaim/1000/n2', 'maintenance.defragment', 'n2', ['job10000000']],
    ]);
    expect(new Set(enqueued.map(({ job }) => job.uniqueKey)).size).toBe(4);
  });

  it('enqueues nothing for the next six hours, even if the database stays large', async () => {
    const { enqueued, state, tick } = setUp();
    await tick();
    state.atMs = 5 * HOUR_MS;
    await tick();
    expect(enqueued).toHaveLength(4);
    state.atMs = 6 * HOUR_MS;
    await tick();
    expect(enqueued).toHaveLength(8);
  });

  it('runs again after an hour if the file is large but mostly free', async () => {
    const { enqueued, state, tick } = setUp();
    await tick();
    Object.assign(state, { atMs: HOUR_MS, inUseBytes: 300n });
    await tick();
    expect(enqueued).toHaveLength(8);
  });

  it('reuses the idempotency keys when it retries after a failure', async () => {
    const { enqueued, state, tick } = setUp();
    state.failsEnqueue = true;
    await expect(tick()).rejects.toThrow('no');
    state.failsEnqueue = false;
    state.atMs = 60_000;
    await tick();
    expect(enqueued.map(({ key }) => key)[0]).toBe('auto-reclaim/1000/cluster');
  });
});
