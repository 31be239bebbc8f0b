import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { describe, expect, it } from 'vitest';
import { chooseSpan, computeTicks, groupMarks, type Lane, leaderSpans, planTimeline } from './plan-timeline';

const T0 = Date.parse('2026-03-01T12:00:00.000Z');
const event = (minute: number, type: EventType, subject: string, source = 'r1'): QuorateEvent => ({
  v: 1,
  id: String(minute).padStart(4, '0'),
  type,
  event_src_id: source,
  subjectId: null,
  project: null,
  at: new Date(T0 + minute * 60_000).toISOString(),
  subject,
  detail: '',
});
const range = { fromMs: T0, toMs: T0 + 60 * 60_000 };
const describeLanes = (lanes: readonly Lane[]): Record<string, string> =>
  Object.fromEntries(
    lanes.map(({ name, bands }) => [
      name,
      bands.map(({ role, fromMs, toMs }) => `${role} ${(fromMs - T0) / 60_000}-${(toMs - T0) / 60_000}`).join(', '),
    ]),
  );
const threeVoters = { members: ['r1', 'r2', 'r3'].map((name) => ({ name, role: 'voter' as const })), leader: 'r2' };

describe('planTimeline', () => {
  it('shows the role and leader changes since the cluster was created', () => {
    const events = [
      event(1, 'cluster.created', 'c0ffee'),
      event(1, 'leader.changed', 'r1'),
      event(10, 'join.admitted', 'r2'),
      event(20, 'member.promoted', 'r2'),
      event(40, 'leader.changed', 'r2', 'r2'),
    ];
    const current = { members: threeVoters.members.slice(0, 2), leader: 'r2' };
    expect(describeLanes(planTimeline(events, current, range))).toEqual({
      r1: 'leader 1-40, voter 40-60',
      r2: 'learner 10-20, voter 20-40, leader 40-60',
    });
  });

  it('infers the roles before the first known event', () => {
    const events = [event(30, 'member.promoted', 'r3'), event(50, 'member.removed', 'r4')];
    expect(describeLanes(planTimeline(events, { ...threeVoters, leader: null }, range))).toEqual({
      r1: 'voter 0-60',
      r2: 'voter 0-60',
      r3: 'learner 0-30, voter 30-60',
      r4: 'voter 0-50',
    });
  });

  it('assumes that the current leader led the whole time when there are no events', () => {
    expect(describeLanes(planTimeline([], threeVoters, range))).toEqual({
      r1: 'voter 0-60',
      r2: 'leader 0-60',
      r3: 'voter 0-60',
    });
  });

  it('shows no leader before the first known leader change', () => {
    expect(describeLanes(planTimeline([event(30, 'leader.changed', 'r2')], threeVoters, range))['r1']).toBe(
      'voter 0-60',
    );
  });

  it("creates lanes only for replicas and ignores a rejected join that used a member's name", () => {
    const events = [
      event(10, 'backup.created', 'quorate-1.db'),
      event(15, 'join.rolled-back', 'r1'),
      event(20, 'cluster.restored', 'ab12'),
      event(30, 'token.created', 't'),
    ];
    expect(describeLanes(planTimeline(events, threeVoters, range))).toEqual({
      r1: 'voter 0-60',
      r2: 'leader 0-60',
      r3: 'voter 0-60',
    });
  });

  it("ends a learner's band when its join is rolled back and starts a new one when it rejoins", () => {
    const events = [
      event(5, 'join.admitted', 'r3'),
      event(10, 'join.rolled-back', 'r3'),
      event(20, 'join.admitted', 'r3'),
    ];
    const current = { members: [{ name: 'r3', role: 'learner' as const }], leader: null };
    expect(describeLanes(planTimeline(events, current, range))).toEqual({ r3: 'learner 5-10, learner 20-60' });
  });

  it('merges consecutive terms of the same leader', () => {
    const events = [event(10, 'leader.changed', 'r2'), event(20, 'leader.changed', 'r2')];
    expect(describeLanes(planTimeline(events, threeVoters, range))['r2']).toBe('voter 0-10, leader 10-60');
  });

  it('includes only the markers inside the range', () => {
    const events = [event(-5, 'replica.started', 'r1'), event(5, 'replica.started', 'r1')];
    expect(planTimeline(events, threeVoters, range).map(({ marks }) => marks.length)).toEqual([1, 0, 0]);
  });

  it('sorts replicas in natural order', () => {
    const members = ['r10', 'r2'].map((name) => ({ name, role: 'voter' as const }));
    expect(planTimeline([], { members, leader: null }, range).map(({ name }) => name)).toEqual(['r2', 'r10']);
  });

  it('lists leadership periods newest first', () => {
    const events = [event(10, 'leader.changed', 'r1'), event(30, 'leader.changed', 'r2')];
    expect(leaderSpans(events, threeVoters, range).map(({ name, fromMs }) => [name, (fromMs - T0) / 60_000])).toEqual([
      ['r2', 30],
      ['r1', 10],
    ]);
  });
});

describe('the time axis', () => {
  it('chooses the shortest span that covers all events, and one day when there are none', () => {
    expect(chooseSpan(undefined, T0)).toBe('day');
    expect(chooseSpan(T0 - 5 * 60_000, T0)).toBe('hour');
    expect(chooseSpan(T0 - 3 * 24 * 3_600_000, T0)).toBe('week');
    expect(chooseSpan(T0 - 90 * 24 * 3_600_000, T0)).toBe('month');
  });

  it("places ticks at round times in the user's time zone", () => {
    const day = { fromMs: T0, toMs: T0 + 24 * 3_600_000 };
    expect(computeTicks(day, 4, 0).map((at) => new Date(at).toISOString().slice(11, 13))).toEqual([
      '12',
      '18',
      '00',
      '06',
      '12',
    ]);
    expect(
      computeTicks(day, 1, 5.5 * 3_600_000).map((at) => new Date(at + 5.5 * 3_600_000).toISOString().slice(11, 16)),
    ).toEqual(['00:00']);
  });
});

describe('groupMarks', () => {
  it('combines the marks that would overlap, and loses none', () => {
    const marks = [40, 0, 15, 0, 20].map((atMs) => ({ atMs, type: 'member.promoted' as const, detail: '' }));
    const groups = groupMarks(marks, (atMs) => atMs, 18);
    expect(groups.map(({ x, marks: { length } }) => [x, length])).toEqual([
      [0, 3],
      [20, 1],
      [40, 1],
    ]);
  });
});
