import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { describe, expect, it } from 'vitest';
import { fittingSpan, type Lane, leaderSpans, planTimeline, ticksOf } from './plan-timeline';

const T0 = Date.parse('2026-03-01T12:00:00.000Z');
const event = (minute: number, type: EventType, subject: string, source = 'r1'): QuorateEvent => ({
  v: 1,
  id: String(minute).padStart(4, '0'),
  type,
  event_src_id: source,
  at: new Date(T0 + minute * 60_000).toISOString(),
  subject,
  detail: '',
});
const range = { fromMs: T0, toMs: T0 + 60 * 60_000 };
const told = (lanes: readonly Lane[]): Record<string, string> =>
  Object.fromEntries(
    lanes.map(({ name, bands }) => [
      name,
      bands
        .map(({ standing, fromMs, toMs }) => `${standing} ${(fromMs - T0) / 60_000}-${(toMs - T0) / 60_000}`)
        .join(', '),
    ]),
  );
const three = { members: ['r1', 'r2', 'r3'].map((name) => ({ name, role: 'voter' as const })), leader: 'r2' };

describe('the timeline', () => {
  it('shows a cluster from its first minute: founder, learner, voter, leader', () => {
    const events = [
      event(1, 'cluster.created', 'c0ffee'),
      event(1, 'leader.changed', 'r1'),
      event(10, 'join.admitted', 'r2'),
      event(20, 'member.promoted', 'r2'),
      event(40, 'leader.changed', 'r2', 'r2'),
    ];
    const present = { members: three.members.slice(0, 2), leader: 'r2' };
    expect(told(planTimeline(events, present, range))).toEqual({
      r1: 'leader 1-40, voter 40-60',
      r2: 'learner 10-20, voter 20-40, leader 40-60',
    });
  });

  it('works out what was before the first event that is known', () => {
    const events = [event(30, 'member.promoted', 'r3'), event(50, 'member.removed', 'r4')];
    expect(told(planTimeline(events, { ...three, leader: null }, range))).toEqual({
      r1: 'voter 0-60',
      r2: 'voter 0-60',
      r3: 'learner 0-30, voter 30-60',
      r4: 'voter 0-50',
    });
  });

  it('lets the present leader have led all along when nothing else is known', () => {
    expect(told(planTimeline([], three, range))).toEqual({ r1: 'voter 0-60', r2: 'leader 0-60', r3: 'voter 0-60' });
  });

  it('says nothing about who led before the first change that is known', () => {
    expect(told(planTimeline([event(30, 'leader.changed', 'r2')], three, range))['r1']).toBe('voter 0-60');
  });

  it('has lanes for replicas alone, and takes no vote from one whose name a host wished to join under', () => {
    const events = [
      event(10, 'backup.created', 'quorate-1.db'),
      event(15, 'join.rolled-back', 'r1'),
      event(20, 'cluster.restored', 'ab12'),
      event(30, 'token.created', 't'),
    ];
    expect(told(planTimeline(events, three, range))).toEqual({ r1: 'voter 0-60', r2: 'leader 0-60', r3: 'voter 0-60' });
  });

  it('ends the band of a learner whose join was undone, and begins another when it comes back', () => {
    const events = [
      event(5, 'join.admitted', 'r3'),
      event(10, 'join.rolled-back', 'r3'),
      event(20, 'join.admitted', 'r3'),
    ];
    const present = { members: [{ name: 'r3', role: 'learner' as const }], leader: null };
    expect(told(planTimeline(events, present, range))).toEqual({ r3: 'learner 5-10, learner 20-60' });
  });

  it('joins a lead that was confirmed again', () => {
    const events = [event(10, 'leader.changed', 'r2'), event(20, 'leader.changed', 'r2')];
    expect(told(planTimeline(events, three, range))['r2']).toBe('voter 0-10, leader 10-60');
  });

  it('keeps marks inside the range alone', () => {
    const events = [event(-5, 'replica.started', 'r1'), event(5, 'replica.started', 'r1')];
    expect(planTimeline(events, three, range).map(({ marks }) => marks.length)).toEqual([1, 0, 0]);
  });

  it('orders replicas as people count', () => {
    const members = ['r10', 'r2'].map((name) => ({ name, role: 'voter' as const }));
    expect(planTimeline([], { members, leader: null }, range).map(({ name }) => name)).toEqual(['r2', 'r10']);
  });

  it('tells leads newest first', () => {
    const events = [event(10, 'leader.changed', 'r1'), event(30, 'leader.changed', 'r2')];
    expect(leaderSpans(events, three, range).map(({ name, fromMs }) => [name, (fromMs - T0) / 60_000])).toEqual([
      ['r2', 30],
      ['r1', 10],
    ]);
  });
});

describe('the axis of time', () => {
  it('spans what is known, and a day while nothing is', () => {
    expect(fittingSpan(undefined, T0)).toBe('day');
    expect(fittingSpan(T0 - 5 * 60_000, T0)).toBe('hour');
    expect(fittingSpan(T0 - 3 * 24 * 3_600_000, T0)).toBe('week');
    expect(fittingSpan(T0 - 90 * 24 * 3_600_000, T0)).toBe('month');
  });

  it('has round times, in the zone of the reader', () => {
    const day = { fromMs: T0, toMs: T0 + 24 * 3_600_000 };
    expect(ticksOf(day, 4, 0).map((at) => new Date(at).toISOString().slice(11, 13))).toEqual([
      '12',
      '18',
      '00',
      '06',
      '12',
    ]);
    expect(
      ticksOf(day, 1, 5.5 * 3_600_000).map((at) => new Date(at + 5.5 * 3_600_000).toISOString().slice(11, 16)),
    ).toEqual(['00:00']);
  });
});
