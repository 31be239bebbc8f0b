import { describe, expect, it } from 'vitest';
import { AUTOMATIC_WITHIN_MS, decideRejoin, RejoinAnswerSchema, type RejoinFacts } from './rejoin';

const KEY = 'aa';
const NOW = 10 * AUTOMATIC_WITHIN_MS;
const facts = (part: Partial<RejoinFacts> = {}): RejoinFacts => ({
  policy: 'approval',
  reason: 'removed',
  nowMs: NOW,
  leftAtMs: NOW - 1,
  member: 'none',
  row: null,
  publicKeySha256: KEY,
  ...part,
});
const row = (state: 'waiting' | 'approved' | 'refused', publicKeySha256 = KEY) => ({
  state,
  by: 'ada',
  publicKeySha256,
});

describe('a replica that wants to come back', () => {
  it('waits for somebody, unless the policy lets it in within a day of its going', () => {
    expect(decideRejoin(facts())).toEqual({ kind: 'wait' });
    expect(decideRejoin(facts({ policy: 'automatic' }))).toEqual({ kind: 'admit' });
    expect(decideRejoin(facts({ policy: 'automatic', leftAtMs: NOW - AUTOMATIC_WITHIN_MS }))).toEqual({
      kind: 'admit',
    });
    expect(decideRejoin(facts({ policy: 'automatic', leftAtMs: NOW - AUTOMATIC_WITHIN_MS - 1 }))).toEqual({
      kind: 'wait',
    });
    expect(decideRejoin(facts({ policy: 'automatic', leftAtMs: null }))).toEqual({ kind: 'wait' });
    expect(decideRejoin(facts({ policy: 'never' }))).toMatchObject({
      kind: 'refuse',
      why: expect.stringContaining('membership.rejoin'),
    });
  });

  it('is let in or refused by what somebody decided, whatever the policy', () => {
    expect(decideRejoin(facts({ row: row('approved') }))).toEqual({ kind: 'admit' });
    expect(decideRejoin(facts({ row: row('waiting') }))).toEqual({ kind: 'wait' });
    expect(decideRejoin(facts({ policy: 'automatic', row: row('refused') }))).toEqual({
      kind: 'refuse',
      why: 'denied by ada',
    });
    expect(decideRejoin(facts({ policy: 'never', row: row('approved') })).kind).toBe('refuse');
  });

  it('gets nothing from what was decided about another host of its name', () => {
    expect(decideRejoin(facts({ row: row('approved', 'bb') }))).toEqual({ kind: 'wait' });
    expect(decideRejoin(facts({ policy: 'automatic', row: row('refused', 'bb') }))).toEqual({ kind: 'admit' });
  });

  it('never takes the place of a member that is there', () => {
    for (const state of ['approved', 'waiting'] as const)
      for (const reason of ['removed', 'fenced'] as const)
        expect(decideRejoin(facts({ member: 'away', reason, row: row(state), policy: 'automatic' })).kind).toBe(
          'refuse',
        );
  });

  it('takes the place of a learner that nobody hears of: a way back that was begun and never ended must not bar the next', () => {
    expect(decideRejoin(facts({ member: 'learner', policy: 'automatic' }))).toEqual({ kind: 'admit' });
    expect(decideRejoin(facts({ member: 'learner' }))).toEqual({ kind: 'wait' });
  });

  it('gives up its own place when its data are damaged, but not that of one that runs', () => {
    const damaged = (part: Partial<RejoinFacts>) =>
      decideRejoin(facts({ reason: 'damaged', member: 'away', leftAtMs: NOW, ...part })).kind;
    expect([
      damaged({}),
      damaged({ row: row('approved') }),
      damaged({ policy: 'automatic' }),
      damaged({ policy: 'never' }),
    ]).toEqual([...['wait', 'admit', 'admit', 'refuse']]);
    expect(damaged({ member: 'in-contact', row: row('approved'), policy: 'automatic' })).toBe('wait');
  });
});

describe('the answer of the cluster', () => {
  it('carries a ticket only when it is let in', () => {
    const ticket = { token: 'qrt_x', tokenId: 'x', cpUrls: ['https://a:8443'], caFingerprint: 'sha256:aa' };
    expect(RejoinAnswerSchema.parse({ verdict: 'admitted', ticket })).toEqual({ verdict: 'admitted', ticket });
    expect(RejoinAnswerSchema.parse({ verdict: 'waiting', ticket })).toEqual({ verdict: 'waiting' });
    expect(RejoinAnswerSchema.safeParse({ verdict: 'admitted' }).success).toBe(false);
  });
});
