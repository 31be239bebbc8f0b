import { describe, expect, it } from 'vitest';
import { AUTOMATIC_WITHIN_MS, decideRejoin, type RejoinFacts, RejoinResponseSchema } from './rejoin';

const KEY = 'aa';
const NOW = 10 * AUTOMATIC_WITHIN_MS;
const facts = (overrides: Partial<RejoinFacts> = {}): RejoinFacts => ({
  policy: 'approval',
  reason: 'removed',
  nowMs: NOW,
  leftAtMs: NOW - 1,
  member: 'none',
  row: null,
  publicKeySha256: KEY,
  ...overrides,
});
const storedRequest = (state: 'waiting' | 'approved' | 'refused', publicKeySha256 = KEY) => ({
  state,
  by: 'ada',
  publicKeySha256,
});

describe('decideRejoin', () => {
  it('waits for approval, unless the policy is automatic and the replica left within a day', () => {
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
      reason: expect.stringContaining('membership.rejoin'),
    });
  });

  it('follows the decision of an administrator, unless rejoining is disabled', () => {
    expect(decideRejoin(facts({ row: storedRequest('approved') }))).toEqual({ kind: 'admit' });
    expect(decideRejoin(facts({ row: storedRequest('waiting') }))).toEqual({ kind: 'wait' });
    expect(decideRejoin(facts({ policy: 'automatic', row: storedRequest('refused') }))).toEqual({
      kind: 'refuse',
      reason: 'denied by ada',
    });
    expect(decideRejoin(facts({ policy: 'never', row: storedRequest('approved') })).kind).toBe('refuse');
  });

  it('ignores a decision about another host with the same name', () => {
    expect(decideRejoin(facts({ row: storedRequest('approved', 'bb') }))).toEqual({ kind: 'wait' });
    expect(decideRejoin(facts({ policy: 'automatic', row: storedRequest('refused', 'bb') }))).toEqual({
      kind: 'admit',
    });
  });

  it('rejects a removed or fenced replica whose name is still in the cluster', () => {
    for (const state of ['approved', 'waiting'] as const)
      for (const reason of ['removed', 'fenced'] as const)
        expect(
          decideRejoin(facts({ member: 'away', reason, row: storedRequest(state), policy: 'automatic' })).kind,
        ).toBe('refuse');
  });

  it('replaces an unreachable learner, so that an interrupted rejoin does not block the next one', () => {
    expect(decideRejoin(facts({ member: 'learner', policy: 'automatic' }))).toEqual({ kind: 'admit' });
    expect(decideRejoin(facts({ member: 'learner' }))).toEqual({ kind: 'wait' });
  });

  it('lets a replica with corrupt data replace its own member, unless that member is running', () => {
    const decideWithCorruptData = (overrides: Partial<RejoinFacts>) =>
      decideRejoin(facts({ reason: 'corrupt', member: 'away', leftAtMs: NOW, ...overrides })).kind;
    expect([
      decideWithCorruptData({}),
      decideWithCorruptData({ row: storedRequest('approved') }),
      decideWithCorruptData({ policy: 'automatic' }),
      decideWithCorruptData({ policy: 'never' }),
    ]).toEqual([...['wait', 'admit', 'admit', 'refuse']]);
    expect(decideWithCorruptData({ member: 'in-contact', row: storedRequest('approved'), policy: 'automatic' })).toBe(
      'wait',
    );
  });
});

describe('the rejoin response', () => {
  it('contains a ticket only if the replica is admitted', () => {
    const ticket = { token: 'qrt_x', tokenId: 'x', cpUrls: ['https://a:8443'], caFingerprint: 'sha256:aa' };
    expect(RejoinResponseSchema.parse({ verdict: 'admitted', ticket })).toEqual({ verdict: 'admitted', ticket });
    expect(RejoinResponseSchema.parse({ verdict: 'waiting', ticket })).toEqual({ verdict: 'waiting' });
    expect(RejoinResponseSchema.safeParse({ verdict: 'admitted' }).success).toBe(false);
  });
});
