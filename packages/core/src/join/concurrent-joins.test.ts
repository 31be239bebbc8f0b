import { describe, expect, it } from 'vitest';
import {
  allowsConcurrentJoin,
  type ConcurrentJoinView,
  findPromotionDelay,
  supportsMultipleLearners,
} from './concurrent-joins';
import type { JoinRecord } from './join-record';
import type { Joiner } from './wire';

const NOW = 1_000_000;
const host = (name: string, etcd = '3.6.17') => ({ name, versions: { etcd, quorate: '0.5.0' } }) as Joiner;
const join = (name: string, overrides: Partial<JoinRecord>) =>
  ({
    id: name,
    joiner: host(name),
    phase: 'checked',
    admittedAtMs: null,
    memberId: null,
    updatedAtMs: NOW,
    ...overrides,
  }) as JoinRecord;
const running = (ageMs = 1_000) => join('a', { phase: 'catching-up', memberId: 'a', admittedAtMs: NOW - ageMs });
const voter = (etcdVersion: string | null) => ({ id: 'f', name: 'first', etcdVersion });
const joinContext = (joins: readonly JoinRecord[], seen = voter('3.6.17')): ConcurrentJoinView => ({
  nowMs: NOW,
  memberIds: ['f', 'a'],
  seen: [seen],
  joins,
});

describe('adding a second learner', () => {
  it('is allowed if every etcd version supports it, using the join record for the version of the learner', () => {
    expect(supportsMultipleLearners(joinContext([running()]), host('b'))).toBe(true);
  });

  it.each([
    ['a voter runs etcd 3.5', joinContext([running()], voter('3.5.30')), host('b')],
    ['the version of a voter is not known', joinContext([running()], voter(null)), host('b')],
    ['the learner has no join record', joinContext([]), host('b')],
    ['the learner runs etcd 3.5', joinContext([{ ...running(), joiner: host('a', '3.5.30') }]), host('b')],
    ['the new host runs etcd 3.5', joinContext([running()]), host('b', '3.5.30')],
  ])('is not allowed when %s', (_title, context, joiner) => {
    expect(supportsMultipleLearners(context, joiner)).toBe(false);
  });

  it('is allowed only while the first learner is catching up and was admitted recently', () => {
    expect(
      [running(), { ...running(), phase: 'started' as const }, running(10_000), join('b', {})].map((record) =>
        allowsConcurrentJoin(record, NOW),
      ),
    ).toEqual([true, false, false, false]);
  });
});

describe('promoting a learner that joins together with another host', () => {
  const findDelay = (ownJoin: JoinRecord, other: Partial<JoinRecord>, servedAtMs: number | null) =>
    findPromotionDelay(joinContext([ownJoin, join('b', other)]), ownJoin, servedAtMs);

  it('waits until the next host has also been added as a learner', () => {
    expect(findDelay(running(), {}, NOW)).toContain('b must be added before this learner is promoted');
    expect(findDelay(running(), { admittedAtMs: NOW }, NOW)).toContain(
      'b must be added before this learner is promoted',
    );
    expect(findDelay(running(), { admittedAtMs: NOW, phase: 'learner-added' }, NOW)).toBeNull();
  });

  it('does not wait for a silent or incompatible host, or for more than ten seconds', () => {
    expect(findDelay(running(), { updatedAtMs: NOW - 3_001 }, NOW)).toBeNull();
    expect(findDelay(running(10_000), {}, NOW)).toBeNull();
    expect(findDelay(running(), { joiner: host('b', '3.5.30') }, null)).toBeNull();
  });

  it('requires a recent report from a learner that may have failed while it waited', () => {
    expect(findDelay(running(), { phase: 'learner-added', updatedAtMs: NOW - 50 }, NOW - 100)).toContain(
      'has not recently confirmed',
    );
    expect(findDelay(running(9_000), { updatedAtMs: NOW - 8_000 }, NOW - 7_000)).toContain(
      'has not recently confirmed',
    );
    expect(findDelay(running(19_000), { phase: 'undone', updatedAtMs: NOW - 15_000 }, null)).toContain(
      'has not recently confirmed',
    );
  });

  it.each(['checked', 'promoted'] as const)(
    'requires a recent report even if the other join is %s and its member is still unknown',
    (phase) => {
      const ownJoin = running(5_000);
      const unknown = {
        ...joinContext([ownJoin, join('b', { phase, admittedAtMs: NOW - 100 })]),
        memberIds: ['f', 'a', 'b'],
      };
      expect(findPromotionDelay(unknown, ownJoin, NOW - 2_000)).toContain('has not recently confirmed');
    },
  );

  it('ignores joins that finished before the learner was admitted', () => {
    expect(findDelay(running(), { phase: 'promoted', updatedAtMs: NOW - 60_000 }, null)).toBeNull();
  });
});
