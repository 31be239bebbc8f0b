import type { Rejoin } from '@quorate/core/api/rejoins';
import { describe, expect, it } from 'vitest';
import { describeRejoin } from './describe-rejoin';

const createRejoin = (overrides: Partial<Rejoin> = {}): Rejoin => ({
  name: 'n3',
  reason: 'removed',
  generation: 1,
  state: 'waiting',
  requestedAt: '2026-01-02T03:04:05.000Z',
  by: null,
  ...overrides,
});

describe('describeRejoin', () => {
  it('explains why the replica is out of the cluster and what happens next', () => {
    expect(describeRejoin(createRejoin())).toMatchObject({
      tone: 'warning',
      label: 'pending',
      message: expect.stringMatching(/was removed.*If you approve/),
    });
    expect(describeRejoin(createRejoin({ reason: 'fenced' })).message).toContain('generation 1');
    expect(describeRejoin(createRejoin({ state: 'approved', by: 'ada' }))).toMatchObject({
      label: 'approved',
      message: expect.stringContaining('ada approved the request'),
    });
    expect(describeRejoin(createRejoin({ state: 'refused', by: 'ada' }))).toMatchObject({
      label: 'denied',
      message: expect.stringContaining('ada denied the request'),
    });
  });
});
