import type { Rejoin } from '@quorate/core/api/rejoins';
import { describe, expect, it } from 'vitest';
import { describeRejoin } from './describe-rejoin';

const rejoin = (part: Partial<Rejoin> = {}): Rejoin => ({
  name: 'n3',
  reason: 'removed',
  generation: 1,
  state: 'waiting',
  askedAt: '2026-01-02T03:04:05.000Z',
  by: null,
  ...part,
});

describe('a replica that asks to come back', () => {
  it('is told with why it is away and what comes next', () => {
    expect(describeRejoin(rejoin())).toMatchObject({
      tone: 'warning',
      mark: 'pending',
      sentence: expect.stringMatching(/was removed.*If you approve/),
    });
    expect(describeRejoin(rejoin({ reason: 'fenced' })).sentence).toContain('generation 1');
    expect(describeRejoin(rejoin({ state: 'approved', by: 'ada' }))).toMatchObject({
      mark: 'approved',
      sentence: expect.stringContaining('ada approved the request'),
    });
    expect(describeRejoin(rejoin({ state: 'refused', by: 'ada' }))).toMatchObject({
      mark: 'denied',
      sentence: expect.stringContaining('ada denied the request'),
    });
  });
});
