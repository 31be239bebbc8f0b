import type { PullInState } from '@quorate/core/api/push-join';
import { failCheck } from '@quorate/core/join/check-result';
import type { JoinProgress } from '@quorate/core/join/saga';
import { describe, expect, it } from 'vitest';
import { arrivalsOf, rememberJoins } from './arrivals';

const join = (name: string, part: Partial<JoinProgress> = {}): JoinProgress => ({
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
  ...part,
});
const taken = failCheck({ id: 'name', side: 'cluster', detail: 'taken', fix: 'another', code: 'JOIN_NAME_TAKEN' });
const refused = join('a', { phase: 'reserved', checks: [taken] });
const use = { joinId: 'join-a', memberName: 'a', at: '2026-01-02T03:00:00Z', from: '10.0.0.9' };
const undone = { code: 'JOIN_ROLLED_BACK', message: 'the join was undone: no progress', hint: 'again' };
const last: PullInState = {
  tokenId: 'mine',
  phase: 'failed',
  name: 'a',
  url: null,
  checks: [],
  join: null,
  error: undone,
  startedAt: '2026-01-02T03:00:00Z',
};
const outcomes = (known: Partial<Parameters<typeof arrivalsOf>[0]>) =>
  arrivalsOf({ tokenId: 'mine', joins: [], members: [], uses: [], seen: [], last: undefined, ...known }).map(
    ({ name, outcome }) => [name, outcome],
  );

describe('who has come with an invitation', () => {
  it('is whoever joins with its token, and nobody else', () =>
    expect(outcomes({ joins: [join('a'), join('b', { tokenId: 'other' })] })).toEqual([['a', 'joining']]));

  it('is refused while its checks fail, also after the reservation has gone', () => {
    expect(outcomes({ joins: [refused] })).toEqual([['a', 'refused']]);
    expect(outcomes({ seen: [refused] })).toEqual([['a', 'refused']]);
  });

  it('is a member once its use is spent and its join is over, or has left since', () => {
    expect(outcomes({ uses: [use], members: [{ name: 'a' }], seen: [join('a')] })).toEqual([['a', 'member']]);
    expect(outcomes({ uses: [use] })).toEqual([['a', 'left']]);
  });

  it('has ended when its use was given back, with the reason that the cluster tells', () => {
    expect(arrivalsOf({ tokenId: 'mine', joins: [], members: [], uses: [], seen: [join('a')], last })).toMatchObject([
      { outcome: 'ended', error: undone },
    ]);
    expect(outcomes({ last })).toEqual([['a', 'ended']]);
  });

  it('is shown once, as it is now, when it failed and came again under another id', () =>
    expect(outcomes({ seen: [refused], joins: [join('a', { joinId: 'again' })], last })).toEqual([['a', 'joining']]));
});

describe('a host that came under a wrong name', () => {
  it('gives way to itself once it comes again under another one', () => {
    const again = join('b', { peerUrl: refused.peerUrl });
    expect(outcomes({ joins: [refused, again] })).toEqual([['b', 'joining']]);
    expect(outcomes({ joins: [refused, join('b')] })).toEqual([
      ['a', 'refused'],
      ['b', 'joining'],
    ]);
  });
});

describe('what the page has seen', () => {
  it('keeps the newest state of each join, and stays the same while nothing moves', () => {
    const seen = rememberJoins([], [join('a'), join('b', { tokenId: 'other' })], 'mine');
    expect(seen).toEqual([join('a')]);
    expect(rememberJoins(seen, [join('a')], 'mine')).toBe(seen);
    expect(
      rememberJoins(seen, [join('a', { phase: 'promoted', updatedAt: '2026-01-02T03:00:09Z' })], 'mine'),
    ).toMatchObject([{ phase: 'promoted' }]);
    expect(rememberJoins(seen, [], 'mine')).toBe(seen);
  });
});
