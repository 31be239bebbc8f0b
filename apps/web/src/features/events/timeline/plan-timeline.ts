/**
 * Computes the membership timeline from the event log. Each replica gets a lane, with bands for the periods in which it
 * was a learner, a voter or the leader.
 *
 * Events record changes and not states. The state before the first known event is inferred from that event (a promoted
 * replica was a learner before) or from the current membership (a voter without a promotion event has been a voter all
 * along).
 */

import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import { compareNatural } from '@quorate/core/text/natural-order';

export type BandRole = 'learner' | 'voter' | 'leader';
/** A period in which a replica had one role. Times are in Unix milliseconds. */
export type Band = {
  readonly role: BandRole;
  readonly fromMs: number;
  /** The end of the period, or the end of the range if the period is ongoing. */
  readonly toMs: number;
};
/** An event that is shown as an icon on a lane. */
export type Mark = { readonly atMs: number; readonly type: EventType; readonly detail: string };
/** The timeline row of one replica. */
export type Lane = { readonly name: string; readonly bands: readonly Band[]; readonly marks: readonly Mark[] };
/** The cluster's current members and the name of its leader. */
export type CurrentMembership = {
  readonly members: readonly { readonly name: string; readonly role: 'learner' | 'voter' }[];
  readonly leader: string | null;
};
export type Range = { readonly fromMs: number; readonly toMs: number };

type Role = 'absent' | 'learner' | 'voter';
/** A value that applies from `atMs` until the next step. */
type Step<Value> = { readonly atMs: number; readonly value: Value };

/** For each event type, the subject's role after the event and the role that it must have had before. */
const roleChanges: Partial<Record<EventType, { readonly to: Role; readonly before: Role }>> = {
  'join.admitted': { to: 'learner', before: 'absent' },
  'join.rolled-back': { to: 'absent', before: 'learner' },
  'learner.evicted': { to: 'absent', before: 'learner' },
  'member.promoted': { to: 'voter', before: 'learner' },
  'member.standby-ready': { to: 'learner', before: 'learner' },
  'member.removed': { to: 'absent', before: 'voter' },
};

/** The event types whose subject is a replica. Other events are about files, tokens, restores and so on. */
const REPLICA_EVENT_TYPES: ReadonlySet<EventType> = new Set([
  ...(Object.keys(roleChanges) as EventType[]),
  'leader.changed',
  'leader.transferred',
  'replica.started',
  'member.corrupt',
]);

/**
 * Keeps the events about replicas and the creation of the cluster. A join that was rolled back before admission is
 * dropped: it changed nothing, and its host may have used the name of an existing member.
 */
const filterReplicaEvents = (events: readonly QuorateEvent[]): readonly QuorateEvent[] => {
  const joining = new Set<string>();
  return events.filter(({ type, subject }) => {
    if (type === 'join.admitted') joining.add(subject);
    if (type === 'member.promoted' || type === 'member.standby-ready') joining.delete(subject);
    return (
      type === 'cluster.created' ||
      (type === 'join.rolled-back' ? joining.delete(subject) : REPLICA_EVENT_TYPES.has(type))
    );
  });
};

/**
 * Returns one lane for each replica that appears in the range, sorted by name. The events must be ordered oldest first.
 */
export const planTimeline = (
  allEvents: readonly QuorateEvent[],
  current: CurrentMembership,
  range: Range,
): readonly Lane[] => {
  const events = filterReplicaEvents(allEvents);
  const names = new Set(current.members.map(({ name }) => name));
  for (const { type, subject } of events) if (type !== 'cluster.created') names.add(subject);
  const leaders = listLeaderSteps(events, current);
  return [...names]
    .filter((name) => name !== '')
    .sort(compareNatural)
    .map((name) => buildLane(name, { events, present: current, range, leaders }))
    .filter(({ bands, marks }) => bands.length > 0 || marks.length > 0);
};

type LaneInput = {
  readonly events: readonly QuorateEvent[];
  readonly present: CurrentMembership;
  readonly range: Range;
  readonly leaders: readonly Step<string | null>[];
};

const buildLane = (name: string, { events, present: current, range, leaders }: LaneInput): Lane => {
  const replicaEvents = events.filter(({ subject }) => subject === name);
  const roles = toPeriods(listRoleSteps(name, events, current), range).filter(
    (band): band is Band & { value: 'learner' | 'voter' } => band.value !== 'absent',
  );
  const leaderPeriods = toPeriods(leaders, range).filter(({ value }) => value === name);
  const bands = roles.flatMap(({ value, fromMs, toMs }) =>
    value === 'learner' ? [{ role: value, fromMs, toMs } as Band] : splitByLeadership({ fromMs, toMs }, leaderPeriods),
  );
  const marks = replicaEvents
    .map(({ at, type, detail }) => ({ atMs: Date.parse(at), type, detail }))
    .filter(({ atMs }) => atMs >= range.fromMs && atMs <= range.toMs);
  return { name, bands, marks };
};

/** Splits a voter's period into bands in which it was and was not the leader. */
const splitByLeadership = ({ fromMs, toMs }: Range, leaderPeriods: readonly Range[]): readonly Band[] => {
  const bands: Band[] = [];
  let atMs = fromMs;
  for (const period of leaderPeriods) {
    const start = Math.max(period.fromMs, fromMs);
    const end = Math.min(period.toMs, toMs);
    if (end <= start) continue;
    if (start > atMs) bands.push({ role: 'voter', fromMs: atMs, toMs: start });
    bands.push({ role: 'leader', fromMs: start, toMs: end });
    atMs = end;
  }
  if (toMs > atMs) bands.push({ role: 'voter', fromMs: atMs, toMs });
  return bands;
};

/** Returns a replica's role changes in order. The first step starts at negative infinity. */
const listRoleSteps = (
  name: string,
  events: readonly QuorateEvent[],
  current: CurrentMembership,
): readonly Step<Role>[] => {
  const steps: Step<Role>[] = [];
  const created = events.find(({ type }) => type === 'cluster.created');
  for (const event of events) {
    const atMs = Date.parse(event.at);
    const change = event.subject === name ? roleChanges[event.type] : undefined;
    const isFounding = event === created && event.event_src_id === name;
    if (change === undefined && !isFounding) continue;
    if (steps.length === 0)
      steps.push({ atMs: Number.NEGATIVE_INFINITY, value: isFounding ? 'absent' : (change?.before ?? 'absent') });
    steps.push({ atMs, value: change?.to ?? 'voter' });
  }
  if (steps.length > 0) return steps;
  const role = current.members.find((member) => member.name === name)?.role;
  // The replica appears in events but is not a member, and there is no event for its removal. Its period of membership
  // is unknown, so it gets no band.
  if (role === undefined) return [{ atMs: Number.NEGATIVE_INFINITY, value: 'absent' }];
  if (created === undefined) return [{ atMs: Number.NEGATIVE_INFINITY, value: role }];
  return [
    { atMs: Number.NEGATIVE_INFINITY, value: 'absent' },
    {
      atMs: Date.parse(
        events.find(({ subject, event_src_id }) => subject === name || event_src_id === name)?.at ?? created.at,
      ),
      value: role,
    },
  ];
};

const listLeaderSteps = (
  events: readonly QuorateEvent[],
  current: CurrentMembership,
): readonly Step<string | null>[] => {
  const changes = events
    .filter(({ type }) => type === 'leader.changed')
    .map(({ at, subject }) => ({ atMs: Date.parse(at), value: subject }));
  // If there is no leader change, assume that the current leader has been the leader all along.
  return [{ atMs: Number.NEGATIVE_INFINITY, value: changes.length === 0 ? current.leader : null }, ...changes];
};

/** Converts steps to periods that are clipped to the range, and merges adjacent periods with the same value. */
const toPeriods = <Value>(
  steps: readonly Step<Value>[],
  range: Range,
): readonly (Range & { readonly value: Value })[] => {
  const spans: { fromMs: number; toMs: number; value: Value }[] = [];
  for (const [index, { atMs, value }] of steps.entries()) {
    const fromMs = Math.max(atMs, range.fromMs);
    const toMs = Math.min(steps[index + 1]?.atMs ?? range.toMs, range.toMs);
    if (toMs <= fromMs) continue;
    const last = spans.at(-1);
    if (last !== undefined && last.value === value && last.toMs === fromMs) last.toMs = toMs;
    else spans.push({ fromMs, toMs, value });
  }
  return spans;
};

/** Returns the leadership periods within the range, newest first. */
export const leaderSpans = (
  events: readonly QuorateEvent[],
  current: CurrentMembership,
  range: Range,
): readonly (Range & { readonly name: string })[] =>
  toPeriods(listLeaderSteps(events, current), range)
    .flatMap(({ value, fromMs, toMs }) => (value === null ? [] : [{ name: value, fromMs, toMs }]))
    .reverse();

const HOUR_MS = 3_600_000;
export const SPANS = { hour: HOUR_MS, day: 24 * HOUR_MS, week: 7 * 24 * HOUR_MS, month: 30 * 24 * HOUR_MS } as const;
export type Span = keyof typeof SPANS;

/** Returns the shortest span that includes the oldest event, at most a month. Returns a day if there are no events. */
export const chooseSpan = (oldestMs: number | undefined, nowMs: number): Span => {
  const fits = (Object.keys(SPANS) as Span[]).find((span) => oldestMs !== undefined && nowMs - oldestMs <= SPANS[span]);
  return oldestMs === undefined ? 'day' : (fits ?? 'month');
};

/** The allowed intervals between ticks on the time axis. */
const TICK_STEPS_MS = [1, 2, 5, 10, 15, 30]
  .map((minutes) => minutes * 60_000)
  .concat([1, 2, 3, 6, 12, 24, 48, 96, 168].map((hours) => hours * HOUR_MS));

/**
 * Returns round times within the range, dividing it into at most `maxIntervals` intervals. `offsetMs` is the time
 * zone's offset from UTC, which aligns the ticks with local midnight.
 */
export const computeTicks = ({ fromMs, toMs }: Range, maxIntervals: number, offsetMs: number): readonly number[] => {
  const stepMs = TICK_STEPS_MS.find((step) => (toMs - fromMs) / step <= maxIntervals) ?? (toMs - fromMs) / maxIntervals;
  const ticks: number[] = [];
  for (let tickMs = Math.ceil((fromMs + offsetMs) / stepMs) * stepMs - offsetMs; tickMs <= toMs; tickMs += stepMs)
    ticks.push(tickMs);
  return ticks;
};

/** Marks that share one icon, oldest first. `x` is the icon's position in pixels. */
type MarkGroup = { readonly x: number; readonly marks: Mark[] };

/** Combines the marks whose icons would be less than `spacing` pixels apart. */
export const groupMarks = (marks: readonly Mark[], toX: (atMs: number) => number, spacing: number): MarkGroup[] => {
  const groups: MarkGroup[] = [];
  for (const mark of [...marks].sort((a, b) => a.atMs - b.atMs)) {
    const x = toX(mark.atMs);
    const last = groups.at(-1);
    if (last !== undefined && x - last.x < spacing) last.marks.push(mark);
    else groups.push({ x, marks: [mark] });
  }
  return groups;
};
