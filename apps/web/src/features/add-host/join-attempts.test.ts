import type { AdoptState } from '@quorate/core/api/adopt';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { failCheck } from '@quorate/core/join/check-result';
import { describe, expect, it } from 'vitest';
import { listJoinAttempts, rememberJoins } from './join-attempts';

const createJoin = (name: string, overrides: Partial<JoinProgress> = {}): JoinProgress => ({
  joinId: `join-${name}`,
  tokenId: 'mine',
  name,
  peerUrl: `https://${name}:2380`,
  phase: 'catching-up',
  memberId: null,
  queuePosition: null,
  percent: null,
  etaSeconds: null,
  stallReason: null,
  startedAt: '2026-01-02T03:00:00Z',
  updatedAt: '2026-01-02T03:00:00Z',
  ...overrides,
});
const nameTakenCheck = failCheck({
  id: 'name',
  side: 'cluster',
  detail: 'taken',
  fix: 'another',
  code: 'JOIN_NAME_TAKEN',
});
const rejectedJoin = createJoin('a', { phase: 'reserved', checks: [nameTakenCheck] });
const use = { joinId: 'join-a', memberName: 'a', at: '2026-01-02T03:00:00Z', from: '10.0.0.9' };
const rollbackError = { code: 'JOIN_ROLLED_BACK', message: 'the join was undone: no progress', hint: 'again' };
const lastJoin: AdoptState = {
  tokenId: 'mine',
  phase: 'failed',
  name: 'a',
  url: null,
  checks: [],
  join: null,
  error: rollbackError,
  startedAt: '2026-01-02T03:00:00Z',
};
const outcomes = (overrides: Partial<Parameters<typeof listJoinAttempts>[0]>) =>
  listJoinAttempts({
    tokenId: 'mine',
    joins: [],
    members: [],
    uses: [],
    seen: [],
    lastJoin: undefined,
    ...overrides,
  }).map(({ name, outcome }) => [name, outcome]);

describe('listJoinAttempts', () => {
  it('lists only the joins that use the given token', () =>
    expect(outcomes({ joins: [createJoin('a'), createJoin('b', { tokenId: 'other' })] })).toEqual([['a', 'joining']]));

  it('reports failed checks, even after the reservation has expired', () => {
    expect(outcomes({ joins: [rejectedJoin] })).toEqual([['a', 'rejected']]);
    expect(outcomes({ seen: [rejectedJoin] })).toEqual([['a', 'rejected']]);
  });

  it('reports a host that used the token as a member, or as removed if it has left the cluster', () => {
    expect(outcomes({ uses: [use], members: [{ name: 'a' }], seen: [createJoin('a')] })).toEqual([['a', 'member']]);
    expect(outcomes({ uses: [use] })).toEqual([['a', 'removed']]);
  });

  it('reports a rolled-back join with the error from the cluster', () => {
    expect(
      listJoinAttempts({ tokenId: 'mine', joins: [], members: [], uses: [], seen: [createJoin('a')], lastJoin }),
    ).toMatchObject([{ outcome: 'failed', error: rollbackError }]);
    expect(outcomes({ lastJoin })).toEqual([['a', 'failed']]);
  });

  it('shows only the latest attempt of a host that retried with a new join ID', () =>
    expect(outcomes({ seen: [rejectedJoin], joins: [createJoin('a', { joinId: 'again' })], lastJoin })).toEqual([
      ['a', 'joining'],
    ]));
});

describe('a host that retries under a different name', () => {
  it('replaces its failed attempt, which is matched by peer URL', () => {
    const retry = createJoin('b', { peerUrl: rejectedJoin.peerUrl });
    expect(outcomes({ joins: [rejectedJoin, retry] })).toEqual([['b', 'joining']]);
    expect(outcomes({ joins: [rejectedJoin, createJoin('b')] })).toEqual([
      ['a', 'rejected'],
      ['b', 'joining'],
    ]);
  });
});

describe('rememberJoins', () => {
  it('keeps the latest state of each join, and returns the same array if nothing changed', () => {
    const seen = rememberJoins([], [createJoin('a'), createJoin('b', { tokenId: 'other' })], 'mine');
    expect(seen).toEqual([createJoin('a')]);
    expect(rememberJoins(seen, [createJoin('a')], 'mine')).toBe(seen);
    expect(
      rememberJoins(seen, [createJoin('a', { phase: 'promoted', updatedAt: '2026-01-02T03:00:09Z' })], 'mine'),
    ).toMatchObject([{ phase: 'promoted' }]);
    expect(rememberJoins(seen, [], 'mine')).toBe(seen);
  });
});
