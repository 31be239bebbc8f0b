import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { failCheck } from '@quorate/core/join/check-result';
import { describe, expect, it } from 'vitest';
import { describeJoin } from './describe-join';

const createJoin = (overrides: Partial<JoinProgress>): JoinProgress => ({
  joinId: '3'.repeat(32),
  name: 'r3',
  peerUrl: 'https://r3.example:2380',
  phase: 'catching-up',
  memberId: null,
  queuePosition: null,
  percent: null,
  etaSeconds: null,
  stallReason: null,
  tokenId: 'aaaabbbbcc',
  startedAt: '2026-01-02T03:04:05.000Z',
  updatedAt: '2026-01-02T03:04:05.000Z',
  ...overrides,
});

describe('describeJoin', () => {
  it.each([
    [{ queuePosition: 1 }, 'Waiting: next in the join queue'],
    [{ queuePosition: 2 }, 'Waiting: 1 host ahead in the join queue'],
    [{ queuePosition: 4 }, 'Waiting: 3 hosts ahead in the join queue'],
    [{ phase: 'reserved' }, 'Running preflight checks'],
    [
      {
        phase: 'reserved',
        checks: [failCheck({ id: 'name', side: 'cluster', detail: 'taken', fix: 'another', code: 'JOIN_NAME_TAKEN' })],
      },
      'Preflight checks failed. The join token was not used.',
    ],
    [{ percent: 62.9 }, 'Replicating data · 62%'],
    [{ percent: 62, etaSeconds: 38 }, 'Replicating data · 62% · about 40 s left'],
    [{ percent: 62, etaSeconds: 38, stallReason: 'no answer' }, 'Replicating data · 62%'],
  ] satisfies [Partial<JoinProgress>, string][])('describes %j as %j', (overrides, expected) =>
    expect(describeJoin(createJoin(overrides))).toBe(expected),
  );
});
