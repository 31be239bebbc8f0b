import { describe, expect, it } from 'vitest';
import { type JoinScene, makesRoom, takesSeveralLearners, whyNotYet } from './company';
import type { JoinRecord } from './join-record';
import type { Joiner } from './wire';

const NOW = 1_000_000;
const host = (name: string, etcd = '3.6.17') => ({ name, versions: { etcd, quorate: '0.4.0' } }) as Joiner;
const join = (name: string, part: Partial<JoinRecord>) =>
  ({
    id: name,
    joiner: host(name),
    phase: 'checked',
    admittedAtMs: null,
    memberId: null,
    updatedAtMs: NOW,
    ...part,
  }) as JoinRecord;
const running = (ageMs = 1_000) => join('a', { phase: 'catching-up', memberId: 'a', admittedAtMs: NOW - ageMs });
const voter = (etcdVersion: string | null) => ({ id: 'f', name: 'first', etcdVersion });
const scene = (joins: readonly JoinRecord[], seen = voter('3.6.17')): JoinScene => ({
  nowMs: NOW,
  memberIds: ['f', 'a'],
  seen: [seen],
  joins,
});

describe('a second learner', () => {
  it('is taken where every etcd is known to take it: a learner is known by its join', () => {
    expect(takesSeveralLearners(scene([running()]), host('b'))).toBe(true);
  });

  it.each([
    ['a voter runs etcd 3.5', scene([running()], voter('3.5.30')), host('b')],
    ['the version of a voter is not known', scene([running()], voter(null)), host('b')],
    ['no join names the learner', scene([]), host('b')],
    ['the learner runs etcd 3.5', scene([{ ...running(), joiner: host('a', '3.5.30') }]), host('b')],
    ['the new host runs etcd 3.5', scene([running()]), host('b', '3.5.30')],
  ])('is not taken when %s', (_why, at, joiner) => {
    expect(takesSeveralLearners(at, joiner)).toBe(false);
  });

  it('comes only beside one that runs and has just come', () => {
    expect(
      [running(), { ...running(), phase: 'started' as const }, running(10_000), join('b', {})].map((one) =>
        makesRoom(one, NOW),
      ),
    ).toEqual([true, false, false, false]);
  });
});

describe('the vote of a learner', () => {
  const why = (own: JoinRecord, other: Partial<JoinRecord>, servedAtMs: number | null) =>
    whyNotYet(scene([own, join('b', other)]), own, servedAtMs);

  it('waits until the host at the door is a learner too', () => {
    expect(why(running(), {}, NOW)).toContain('b must be added before this learner is promoted');
    expect(why(running(), { admittedAtMs: NOW }, NOW)).toContain('b must be added before this learner is promoted');
    expect(why(running(), { admittedAtMs: NOW, phase: 'learner-added' }, NOW)).toBeNull();
  });

  it('waits neither for a host that fell silent, nor for longer than ten seconds, nor for one that could not come in', () => {
    expect(why(running(), { updatedAtMs: NOW - 3_001 }, NOW)).toBeNull();
    expect(why(running(10_000), {}, NOW)).toBeNull();
    expect(why(running(), { joiner: host('b', '3.5.30') }, null)).toBeNull();
  });

  it('is not given to one that may have died while it waited', () => {
    expect(why(running(), { phase: 'learner-added', updatedAtMs: NOW - 50 }, NOW - 100)).toContain(
      'has not recently confirmed',
    );
    expect(why(running(9_000), { updatedAtMs: NOW - 8_000 }, NOW - 7_000)).toContain('has not recently confirmed');
    expect(why(running(19_000), { phase: 'undone', updatedAtMs: NOW - 15_000 }, null)).toContain(
      'has not recently confirmed',
    );
  });

  it.each(['checked', 'promoted'] as const)(
    'is not given to it either while the one beside it, %s, is a member that nobody knows yet',
    (phase) => {
      const own = running(5_000);
      const unknown = { ...scene([own, join('b', { phase, admittedAtMs: NOW - 100 })]), memberIds: ['f', 'a', 'b'] };
      expect(whyNotYet(unknown, own, NOW - 2_000)).toContain('has not recently confirmed');
    },
  );

  it('has nothing to do with joins that were over before it came', () => {
    expect(why(running(), { phase: 'promoted', updatedAtMs: NOW - 60_000 }, null)).toBeNull();
  });
});
