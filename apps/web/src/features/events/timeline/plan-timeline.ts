/**
 * From events to bands: what each replica was, and who led, from when to when. Pure.
 *
 * Events tell of changes, not of states; what held before the first one that is known is worked out from it (who was promoted was a learner before) or
 * from the present (who is a voter now and was never promoted was one all along).
 */
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';

export type Standing = 'learner' | 'voter' | 'leader';
export type Band = {
  readonly standing: Standing;
  readonly fromMs: number /** The end of the range for what still holds. */;
  readonly toMs: number;
};
export type Mark = { readonly atMs: number; readonly type: EventType; readonly detail: string };
export type Lane = { readonly name: string; readonly bands: readonly Band[]; readonly marks: readonly Mark[] };
export type Present = {
  readonly members: readonly { readonly name: string; readonly role: 'learner' | 'voter' }[];
  readonly leader: string | null;
};
export type Range = { readonly fromMs: number; readonly toMs: number };

type Role = 'absent' | 'learner' | 'voter';
type Step<Value> = { readonly atMs: number; readonly value: Value };

/** What a type of event makes of its subject, and what the subject must have been before. */
const roleChanges: Partial<Record<EventType, { readonly to: Role; readonly before: Role }>> = {
  'join.admitted': { to: 'learner', before: 'absent' },
  'join.rolled-back': { to: 'absent', before: 'learner' },
  'learner.evicted': { to: 'absent', before: 'learner' },
  'member.promoted': { to: 'voter', before: 'learner' },
  'member.standby-ready': { to: 'learner', before: 'learner' },
  'member.removed': { to: 'absent', before: 'voter' },
};

/** Events whose subject is a replica; of others it is a file, a token, a restore … */
const ABOUT_REPLICAS: ReadonlySet<EventType> = new Set([
  ...(Object.keys(roleChanges) as EventType[]),
  'leader.changed',
  'leader.transferred',
  'replica.started',
  'member.corrupt',
]);

/** Those that tell of a replica. A join that was undone before anybody was let in changed nothing: its host may even bear the name of a member. */
const aboutReplicas = (events: readonly QuorateEvent[]): readonly QuorateEvent[] => {
  const joining = new Set<string>();
  return events.filter(({ type, subject }) => {
    if (type === 'join.admitted') joining.add(subject);
    if (type === 'member.promoted' || type === 'member.standby-ready') joining.delete(subject);
    return (
      type === 'cluster.created' || (type === 'join.rolled-back' ? joining.delete(subject) : ABOUT_REPLICAS.has(type))
    );
  });
};

/** One lane per replica that was there at some time in the range, in the order of their names. Events oldest first. */
export const planTimeline = (all: readonly QuorateEvent[], present: Present, range: Range): readonly Lane[] => {
  const events = aboutReplicas(all);
  const names = new Set(present.members.map(({ name }) => name));
  for (const { type, subject } of events) if (type !== 'cluster.created') names.add(subject);
  const leaders = leadersOf(events, present);
  return [...names]
    .filter((name) => name !== '')
    .sort(inNaturalOrder)
    .map((name) => laneOf(name, { events, present, range, leaders }))
    .filter(({ bands, marks }) => bands.length > 0 || marks.length > 0);
};

type LaneInput = {
  readonly events: readonly QuorateEvent[];
  readonly present: Present;
  readonly range: Range;
  readonly leaders: readonly Step<string | null>[];
};

const laneOf = (name: string, { events, present, range, leaders }: LaneInput): Lane => {
  const own = events.filter(({ subject }) => subject === name);
  const roles = bandsOf(rolesOf(name, events, present), range).filter(
    (band): band is Band & { value: 'learner' | 'voter' } => band.value !== 'absent',
  );
  const led = bandsOf(leaders, range).filter(({ value }) => value === name);
  const bands = roles.flatMap(({ value, fromMs, toMs }) =>
    value === 'learner' ? [{ standing: value, fromMs, toMs } as Band] : splitByLead({ fromMs, toMs }, led),
  );
  const marks = own
    .map(({ at, type, detail }) => ({ atMs: Date.parse(at), type, detail }))
    .filter(({ atMs }) => atMs >= range.fromMs && atMs <= range.toMs);
  return { name, bands, marks };
};

/** A voter's time, cut into when it led and when it did not. */
const splitByLead = ({ fromMs, toMs }: Range, led: readonly Range[]): readonly Band[] => {
  const bands: Band[] = [];
  let atMs = fromMs;
  for (const lead of led) {
    const begin = Math.max(lead.fromMs, fromMs);
    const end = Math.min(lead.toMs, toMs);
    if (end <= begin) continue;
    if (begin > atMs) bands.push({ standing: 'voter', fromMs: atMs, toMs: begin });
    bands.push({ standing: 'leader', fromMs: begin, toMs: end });
    atMs = end;
  }
  if (toMs > atMs) bands.push({ standing: 'voter', fromMs: atMs, toMs });
  return bands;
};

/** The first step holds since ever. */
const rolesOf = (name: string, events: readonly QuorateEvent[], present: Present): readonly Step<Role>[] => {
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
  const role = present.members.find((member) => member.name === name)?.role;
  // Whoever started or led without being here any more was removed before what is known begins, or after: nobody can say when.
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

const leadersOf = (events: readonly QuorateEvent[], present: Present): readonly Step<string | null>[] => {
  const changes = events
    .filter(({ type }) => type === 'leader.changed')
    .map(({ at, subject }) => ({ atMs: Date.parse(at), value: subject }));
  // Without a single change the present leader has led all along, as far as anybody knows.
  return [{ atMs: Number.NEGATIVE_INFINITY, value: changes.length === 0 ? present.leader : null }, ...changes];
};

/** Steps as spans inside the range; neighbours that are the same become one. */
const bandsOf = <Value>(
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

/** Who led from when to when, newest first; for the table. */
export const leaderSpans = (
  events: readonly QuorateEvent[],
  present: Present,
  range: Range,
): readonly (Range & { readonly name: string })[] =>
  bandsOf(leadersOf(events, present), range)
    .flatMap(({ value, fromMs, toMs }) => (value === null ? [] : [{ name: value, fromMs, toMs }]))
    .reverse();

const HOUR_MS = 3_600_000;
export const SPANS = { hour: HOUR_MS, day: 24 * HOUR_MS, week: 7 * 24 * HOUR_MS, month: 30 * 24 * HOUR_MS } as const;
export type Span = keyof typeof SPANS;

/** The shortest span that holds all that is known. */
export const fittingSpan = (oldestMs: number | undefined, nowMs: number): Span => {
  const fits = (Object.keys(SPANS) as Span[]).find((span) => oldestMs !== undefined && nowMs - oldestMs <= SPANS[span]);
  return oldestMs === undefined ? 'day' : (fits ?? 'month');
};

/** Steps that a person counts in. */
const TICK_STEPS_MS = [1, 2, 5, 10, 15, 30]
  .map((minutes) => minutes * 60_000)
  .concat([1, 2, 3, 6, 12, 24, 48, 96, 168].map((hours) => hours * HOUR_MS));

/** At most `most` round times inside the range; `offsetMs` is what the zone is ahead of UTC, so that midnight is one of them. */
export const ticksOf = ({ fromMs, toMs }: Range, most: number, offsetMs: number): readonly number[] => {
  const stepMs = TICK_STEPS_MS.find((step) => (toMs - fromMs) / step <= most) ?? (toMs - fromMs) / most;
  const ticks: number[] = [];
  for (let at = Math.ceil((fromMs + offsetMs) / stepMs) * stepMs - offsetMs; at <= toMs; at += stepMs) ticks.push(at);
  return ticks;
};
