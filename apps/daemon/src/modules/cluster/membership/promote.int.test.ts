// Tests manual promotion against real etcd members, with a fake clock.

import type { Member } from '@quorate/core/cluster/member';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { promoteMember } from './promote';
import { type GrowingCluster, NEVER_ABORTED, startGrowingCluster } from './testing/growing-cluster';

let cluster: GrowingCluster;
beforeAll(async () => {
  cluster = await startGrowingCluster(['127.0.26.21'], ['127.0.26.22']);
});
afterAll(() => cluster?.stop());
const promote = (id: string, members: readonly Member[] = []) =>
  promoteMember({ ...cluster.deps(), members: () => members }, { id }, NEVER_ABORTED);

describe('promoteMember', () => {
  it('rejects a learner that is not ready with the reason, and changes nothing', async () => {
    const learner = await cluster.admitLearner(1, 'https://127.0.26.200:1');
    const id = learner.id.toString(16);
    const notReady = { code: 'MEMBER_NOT_READY', data: { id } };
    await expect(promote(id)).rejects.toMatchObject({
      ...notReady,
      message: expect.stringContaining('etcd reports that the learner is not in sync'),
    });
    await cluster.clock.advance(60_000);
    await expect(promote(id)).rejects.toMatchObject({ ...notReady, message: expect.stringContaining('unreachable') });
    expect(await cluster.learners()).toHaveLength(1);
    expect(cluster.events).toEqual([]);
    await cluster.deps().undoJoin({ joinId: (await cluster.record(1)).id, reason: 'enough' }, NEVER_ABORTED);
  });

  it('fails with MEMBER_NOT_FOUND for an unknown ID', async () => {
    await expect(promote('ff')).rejects.toMatchObject({ code: 'MEMBER_NOT_FOUND' });
  });

  it('promotes the learner, finishes its join, reports the new quorum and is idempotent', async () => {
    cluster.events.length = 0;
    const joiningMember = await cluster.createJoiner('n7', '127.0.26.22');
    const learner = await cluster.admitLearner(7, joiningMember.flags.peerUrl);
    await joiningMember.start();
    await cluster.markReachable(joiningMember);
    const id = learner.id.toString(16);
    await expect
      .poll(async () => promote(id).catch((error) => error), { timeout: 10_000 })
      .toMatchObject({
        promotedId: id,
        name: 'n7',
        wasVoter: false,
        before: { voters: 1 },
        after: { voters: 2, needed: 2 },
      });
    expect((await cluster.record(7)).phase).toBe('promoted');
    expect(await cluster.learners()).toEqual([]);
    expect(await promote(id)).toMatchObject({ promotedId: id, wasVoter: true });
    expect(cluster.events.map(({ type, subject }) => [type, subject])).toEqual([['member.promoted', 'n7']]);
  });
});
