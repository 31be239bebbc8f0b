/**
 * A finding over time: it was raised, told to channels, and resolved. Decides what one replica is to do about the findings that it sees. Pure.
 *
 * Every change is a `Step` that applies to one state of the record and to no other. So steps that were noted without a quorum can be written later, and by
 * several replicas, and each happens once.
 */

import { z } from 'zod';
import type { ClusterStatus } from '../api/cluster';
import { isUp, type Member } from '../cluster/member';
import { restartingNow } from '../cluster/safety';
import type { EventType } from '../events/event';
import { type Condition, ConditionSchema, type Severity } from '../health/condition';
import { currentHealthCode, legacyHealthCode } from '../versions/legacy-names';

export const AlertStateSchema = z.enum(['raised', 'resolved']);
export type AlertState = z.infer<typeof AlertStateSchema>;

/** The newest time that a finding about one subject stood. */
export const IncidentSchema = ConditionSchema.extend({
  v: z.literal(1),
  /** Any text: a newer version has more. */
  code: z.string().overwrite(currentHealthCode),
  /** Counts the times. With cluster, code and subject it makes the id of the alert, so that replicas which cannot reach each other arrive at the same. */
  episode: z.number().int().positive(),
  /** The replica that tells of it, as long as that is in contact. */
  by: z.string(),
  sinceMs: z.number().int(),
  /** Null: it stands. */
  untilMs: z.number().int().nullable(),
  /** What each channel was told last, by its name. */
  told: z.record(z.string(), AlertStateSchema),
});
export type Incident = z.infer<typeof IncidentSchema>;

type Finding = { readonly code: string; readonly subject: string | null };
/** Identifies an alert in etcd keys and alert IDs. It uses the legacy code, so that all versions compute the same key. */
export const findingKey = ({ code, subject }: Finding): string =>
  `${legacyHealthCode(code)}${subject === null ? '' : `/${encodeURIComponent(subject)}`}`;

export type StepEvent = {
  readonly type: EventType;
  readonly subject: string;
  readonly detail: string;
  readonly atMs: number;
};

export type Step = { readonly key: string; readonly episode: number; readonly event?: StepEvent } & (
  | { readonly kind: 'raise'; readonly incident: Incident }
  | { readonly kind: 'worsen'; readonly condition: Condition }
  | { readonly kind: 'resolve'; readonly untilMs: number; readonly by: string }
  | { readonly kind: 'tell'; readonly channel: string; readonly state: AlertState }
);

/** The record after the step; null: the step was made already, or is overtaken. */
export const applyStep = (before: Incident | undefined, step: Step): Incident | null => {
  if (step.kind === 'raise')
    return (before?.episode ?? 0) === step.episode - 1 && before?.untilMs !== null ? step.incident : null;
  if (before?.episode !== step.episode) return null;
  if (step.kind === 'tell')
    return [step.state, 'resolved'].includes(before.told[step.channel] ?? '')
      ? null
      : { ...before, told: { ...before.told, [step.channel]: step.state } };
  if (before.untilMs !== null) return null;
  if (step.kind === 'resolve') return { ...before, untilMs: step.untilMs, by: step.by };
  return isAtLeast(before.severity, step.condition.severity) ? null : { ...before, ...step.condition };
};

const RANK = { info: 0, warning: 1, critical: 2 } as const satisfies Record<Severity, number>;
export const isAtLeast = (severity: Severity, least: Severity): boolean => RANK[severity] >= RANK[least];

/** Told as events, whether or not any channel listens; the only ones that are followed without a quorum. */
export const isOutage = (code: string): boolean => code === 'MEMBER_UNREACHABLE' || code === 'NO_QUORUM';

export type IncidentView = {
  readonly nowMs: number;
  readonly status: Pick<ClusterStatus, 'healthChecks' | 'members' | 'quorum' | 'servedBy'>;
  /** As the own etcd says: something can be written. */
  readonly hasLeader: boolean;
  readonly incidents: ReadonlyMap<string, Incident>;
  /** For how long this replica has seen the finding of this key stand, or not stand. */
  readonly unchangedMs: (key: string) => number;
  /** The least severity that a channel listens to; null: there is no channel. */
  readonly leastWanted: Severity | null;
};

/** An election is no news. */
const ELECTION_MS = 5_000;
/** For those that start together to find each other; and for a finding at the edge of its threshold to make up its mind. */
export const SETTLE_MS = 15_000;
/** A replica that an upgrade, a CA rotation or a restore restarts is back by then. */
export const PLANNED_MS = 60_000;
/** A short load peak does not raise an alert. */
const SLOW_MS = PLANNED_MS;
/** By then each replica has asked the others anew, also after their connections broke. */
const LOOKED_AGAIN_MS = 5_000;
/** The own etcd is missed at once, where others are given three seconds. */
const OWN_ETCD_MS = 3_000;

/** The findings that count. That the cluster survives no further failure follows from who is missing, and is said with it. */
export const findingsOf = ({ status, hasLeader }: Pick<IncidentView, 'hasLeader' | 'status'>): readonly Condition[] =>
  status.healthChecks.filter(({ code, subject }) => {
    if (code === 'NO_QUORUM') return !hasLeader;
    return code !== 'TOLERANCE_ZERO' && !(code === 'MEMBER_UNREACHABLE' && subject === status.servedBy.name);
  });

/** Who speaks for all that can reach each other: the first voter in contact, whether or not there is a leader. */
const speakerOf = ({ members, servedBy }: IncidentView['status'], except: string | null = null): string =>
  members.find((member) => member.role === 'voter' && isUp(member) && member.name !== except)?.name ?? servedBy.name;

/** Whether it is for this replica to tell of it and to resolve it. Nobody takes over what is said about itself: it may be the one that cannot see it. */
export const isOwn = (incident: Incident, status: IncidentView['status']): boolean => {
  const isThere =
    incident.by === status.servedBy.name ||
    status.members.some((member) => member.name === incident.by && isUp(member));
  return (isThere ? incident.by : speakerOf(status, incident.subject)) === status.servedBy.name;
};

/** What this replica is to note now. */
export const planSteps = (view: IncidentView): Step[] => {
  const standing = new Map(findingsOf(view).map((condition) => [findingKey(condition), condition]));
  const steps = [...standing].flatMap(([key, condition]) => planRaise(view, key, condition));
  for (const [key, incident] of view.incidents)
    if (incident.untilMs === null && !standing.has(key)) steps.push(...planResolve(view, key, incident));
  return steps;
};

const planRaise = (view: IncidentView, key: string, condition: Condition): Step[] => {
  const { status, hasLeader, leastWanted, nowMs } = view;
  const self = status.servedBy.name;
  const before = view.incidents.get(key);
  const isFollowed =
    isOutage(condition.code) || (hasLeader && leastWanted !== null && isAtLeast(condition.severity, leastWanted));
  // What only this replica can see is about itself.
  if (!isFollowed || (speakerOf(status) !== self && condition.subject !== self)) return [];
  if (before?.untilMs === null)
    return isAtLeast(before.severity, condition.severity)
      ? []
      : [{ kind: 'worsen', key, episode: before.episode, condition }];
  if (view.unchangedMs(key) < graceOf(condition, status)) return [];
  const endedMs = before?.untilMs ?? Number.NEGATIVE_INFINITY;
  // Another replica has seen it pass, and this one has not looked since.
  if (nowMs - view.unchangedMs(key) < endedMs && nowMs - endedMs < LOOKED_AGAIN_MS) return [];
  const episode = (before?.episode ?? 0) + 1;
  const sinceMs = Math.round(Math.max(endedMs, beganAt(condition, status.members) ?? nowMs - view.unchangedMs(key)));
  const incident: Incident = { v: 1, ...condition, episode, by: self, sinceMs, untilMs: null, told: {} };
  return [{ kind: 'raise', key, episode, incident, ...eventOf(incident, condition.evidence, sinceMs) }];
};

const graceOf = ({ code, subject }: Condition, { healthChecks, members }: IncidentView['status']): number => {
  if (code === 'REPLICAS_SLOW') return SLOW_MS;
  if (!isOutage(code)) return code === 'NO_LEADER' ? ELECTION_MS : 0;
  if (restartingNow(healthChecks).length > 0) return PLANNED_MS;
  const missing = members.filter(
    ({ name, phase }) => phase === 'unreachable' && (subject === null || name === subject),
  );
  if (missing.some(({ lastContactAt }) => lastContactAt === null)) return SETTLE_MS;
  return missing.some(({ isSelf }) => isSelf) ? OWN_ETCD_MS : 0;
};

/** When the last of those who are missing was heard; null: that is not known, or says nothing. */
const beganAt = ({ code, subject }: Condition, members: readonly Member[]): number | null => {
  const missing = members.filter(
    ({ name, phase, isSelf }) => phase === 'unreachable' && !isSelf && (subject === null || name === subject),
  );
  const times = missing.flatMap(({ lastContactAt }) => (lastContactAt === null ? [] : [Date.parse(lastContactAt)]));
  return isOutage(code) && times.length > 0 ? Math.max(...times) : null;
};

const planResolve = (view: IncidentView, key: string, incident: Incident): Step[] => {
  const { status, hasLeader } = view;
  const member = status.members.find(({ name }) => name === incident.subject);
  // Of one that is away, or under maintenance, nothing is known to have passed.
  if (!isOwn(incident, status) || (member !== undefined && member.role !== 'learner' && !isUp(member))) return [];
  if (incident.code !== 'MEMBER_UNREACHABLE' && (!hasLeader || member?.maintenance)) return [];
  if (!isOutage(incident.code) && view.unchangedMs(key) < SETTLE_MS) return [];
  const untilMs = Math.round(view.nowMs - (isOutage(incident.code) ? 0 : view.unchangedMs(key)));
  const isRemoved = incident.subject !== null && (member === undefined || member.role === 'learner');
  const event = isRemoved
    ? {}
    : eventOf(
        { ...incident, untilMs },
        `Resolved after ${Math.max(1, Math.round((untilMs - incident.sinceMs) / 1_000))} s`,
        untilMs,
      );
  return [{ kind: 'resolve', key, episode: incident.episode, untilMs, by: status.servedBy.name, ...event }];
};

const eventOf = (
  { code, subject, untilMs }: Incident,
  detail: string,
  atMs: number,
): { readonly event?: StepEvent } => {
  if (!isOutage(code)) return {};
  const [lost, back] =
    subject === null ? (['quorum.lost', 'quorum.regained'] as const) : (['member.lost', 'member.returned'] as const);
  return { event: { type: untilMs === null ? lost : back, subject: subject ?? 'cluster', detail, atMs } };
};

/**
 * What is left of the steps that were noted without a leader, once it is known that the cluster had one all along: this replica was the one that was lost.
 * What it has told the channels still has to be resolved, and its number used up.
 */
export const afterBeingCutOff = (steps: readonly Step[]): Step[] =>
  steps.flatMap(({ event, ...step }) => (event === undefined || step.key === 'NO_QUORUM' ? [step] : []));
