/**
 * The alert state machine. An incident tracks a failing health check from when its alert is raised until it is
 * resolved. The functions are pure, and decide which changes one replica should make.
 *
 * Every change is an `IncidentStep` that applies to only one state of the record. Steps that were planned without
 * quorum can therefore be written later, even by several replicas, and each takes effect only once.
 */

import { z } from 'zod';
import type { ClusterStatus } from '../api/cluster';
import { isUp, type Member } from '../cluster/member';
import type { EventType } from '../events/event';
import { type HealthCheck, HealthCheckSchema, type Severity } from '../health/health-check';
import { findRestartingOperations } from '../health/safety';

export const AlertStateSchema = z.enum(['raised', 'resolved']);
export type AlertState = z.infer<typeof AlertStateSchema>;

/** The stored record of the latest period in which a health check failed for one subject. */
// @stored etcd/alerts/incidents
export const IncidentSchema = HealthCheckSchema.extend({
  v: z.literal(1),
  /** Any string is accepted, because newer versions have additional codes. */
  code: z.string(),
  /**
   * Counts how often the check has started failing. The alert ID is derived from the cluster, code, subject and
   * episode, so that partitioned replicas compute the same ID.
   */
  episode: z.number().int().positive(),
  /** The replica that is responsible for the notifications, as long as it is reachable. */
  by: z.string(),
  sinceMs: z.number().int(),
  /** The time at which the incident was resolved, or null while the alert is firing. */
  untilMs: z.number().int().nullable(),
  /** The last state that was sent to each channel, by channel name. */
  notified: z.record(z.string(), AlertStateSchema),
});
export type Incident = z.infer<typeof IncidentSchema>;

type AlertIdentity = { readonly code: string; readonly subject: string | null };
/** Returns the key that identifies an alert in etcd and in alert IDs. */
export const toAlertKey = ({ code, subject }: AlertIdentity): string =>
  `${code}${subject === null ? '' : `/${encodeURIComponent(subject)}`}`;

export type StepEvent = {
  readonly type: EventType;
  readonly subject: string;
  readonly detail: string;
  readonly atMs: number;
};

/**
 * One change to an incident: `raise` starts an episode, `worsen` increases its severity, `resolve` ends it, and `tell`
 * records that a channel was notified.
 */
export type IncidentStep = { readonly key: string; readonly episode: number; readonly event?: StepEvent } & (
  | { readonly kind: 'raise'; readonly incident: Incident }
  | { readonly kind: 'worsen'; readonly condition: HealthCheck }
  | { readonly kind: 'resolve'; readonly untilMs: number; readonly by: string }
  | { readonly kind: 'tell'; readonly channel: string; readonly state: AlertState }
);

/** Returns the record after the step, or null if the step was already applied or is obsolete. */
export const applyStep = (before: Incident | undefined, step: IncidentStep): Incident | null => {
  if (step.kind === 'raise')
    return (before?.episode ?? 0) === step.episode - 1 && before?.untilMs !== null ? step.incident : null;
  if (before?.episode !== step.episode) return null;
  if (step.kind === 'tell')
    return [step.state, 'resolved'].includes(before.notified[step.channel] ?? '')
      ? null
      : { ...before, notified: { ...before.notified, [step.channel]: step.state } };
  if (before.untilMs !== null) return null;
  if (step.kind === 'resolve') return { ...before, untilMs: step.untilMs, by: step.by };
  return isSeverityAtLeast(before.severity, step.condition.severity) ? null : { ...before, ...step.condition };
};

/** Subjects come and go, so only this many resolved incidents are kept. */
const MAX_RESOLVED_INCIDENTS = 1_000;

/** Returns the incidents that were resolved longest ago and exceed the number that is kept, with their keys. */
export const findExcessIncidents = <T extends Pick<Incident, 'untilMs'>>(
  incidents: ReadonlyMap<string, T>,
): readonly (readonly [string, T])[] =>
  [...incidents]
    .filter(([, { untilMs }]) => untilMs !== null)
    .sort(([, a], [, b]) => (b.untilMs ?? 0) - (a.untilMs ?? 0))
    .slice(MAX_RESOLVED_INCIDENTS);

const RANK = { info: 0, warning: 1, critical: 2 } as const satisfies Record<Severity, number>;
export const isSeverityAtLeast = (severity: Severity, minimum: Severity): boolean => RANK[severity] >= RANK[minimum];

/**
 * Returns true for the health checks that report an outage. Outages are recorded as events even if no channel exists,
 * and are the only checks that are tracked without quorum.
 */
export const isOutage = (code: string): boolean => code === 'MEMBER_UNREACHABLE' || code === 'NO_QUORUM';

/** What one replica knows when it plans steps. */
export type IncidentView = {
  readonly nowMs: number;
  readonly status: Pick<ClusterStatus, 'healthChecks' | 'members' | 'quorum' | 'servedBy'>;
  /** Whether the local etcd member has a leader, so that writes are possible. */
  readonly hasLeader: boolean;
  readonly incidents: ReadonlyMap<string, Incident>;
  /**
   * Returns how long this replica has observed the health check with this key in its current state, failing or passing.
   */
  readonly unchangedMs: (key: string) => number;
  /** The lowest severity to which any channel subscribes, or null if there are no channels. */
  readonly minSubscribedSeverity: Severity | null;
};

/** Gives replicas that start together time to find each other, and keeps a check near its threshold from flapping. */
export const SETTLE_MS = 15_000;
/** The time within which a replica is expected back after a restart by an upgrade, a CA rotation or a restore. */
export const PLANNED_RESTART_MS = 60_000;
/** A short load peak does not raise an alert. */
const SLOW_GRACE_MS = PLANNED_RESTART_MS;
/** Within this time, every replica has polled the others again, even if its connections were broken. */
const REPOLL_MS = 5_000;
/**
 * The grace period for the local etcd. Its failure is detected immediately, whereas other members get three seconds.
 */
const LOCAL_ETCD_GRACE_MS = 3_000;

/**
 * Returns the failing health checks that can raise an alert. TOLERANCE_ZERO is excluded, because it follows from the
 * unreachable members and is reported with them.
 */
export const getAlertableChecks = ({
  status,
  hasLeader,
}: Pick<IncidentView, 'hasLeader' | 'status'>): readonly HealthCheck[] =>
  status.healthChecks.filter(({ code, subject }) => {
    if (code === 'NO_QUORUM') return !hasLeader;
    return code !== 'TOLERANCE_ZERO' && !(code === 'MEMBER_UNREACHABLE' && subject === status.servedBy.name);
  });

/**
 * Returns the replica that raises alerts for all replicas that can reach each other. This is the first reachable voter,
 * whether or not there is a leader.
 */
const chooseReporter = ({ members, servedBy }: IncidentView['status'], except: string | null = null): string =>
  members.find((member) => member.role === 'voter' && isUp(member) && member.name !== except)?.name ?? servedBy.name;

/**
 * Returns true if this replica is responsible for sending the incident's notifications and for resolving it. A replica
 * does not take over an incident about itself, because it may be unable to see the problem.
 */
export const isResponsibleFor = (incident: Incident, status: IncidentView['status']): boolean => {
  const isOwnerReachable =
    incident.by === status.servedBy.name ||
    status.members.some((member) => member.name === incident.by && isUp(member));
  return (isOwnerReachable ? incident.by : chooseReporter(status, incident.subject)) === status.servedBy.name;
};

/** Returns the steps that this replica should record now, to raise, escalate or resolve incidents. */
export const planSteps = (view: IncidentView): IncidentStep[] => {
  const failing = new Map(getAlertableChecks(view).map((condition) => [toAlertKey(condition), condition]));
  const steps = [...failing].flatMap(([key, condition]) => planRaise(view, key, condition));
  for (const [key, incident] of view.incidents)
    if (incident.untilMs === null && !failing.has(key)) steps.push(...planResolve(view, key, incident));
  return steps;
};

const planRaise = (view: IncidentView, key: string, condition: HealthCheck): IncidentStep[] => {
  const { status, hasLeader, minSubscribedSeverity, nowMs } = view;
  const self = status.servedBy.name;
  const before = view.incidents.get(key);
  const isSubscribed = minSubscribedSeverity !== null && isSeverityAtLeast(condition.severity, minSubscribedSeverity);
  const isTracked = isOutage(condition.code) || (hasLeader && (isSubscribed || condition.code === 'HOST_DOWN'));
  // A replica also raises alerts about itself, because some problems are visible only locally.
  if (!isTracked || (chooseReporter(status) !== self && condition.subject !== self)) return [];
  if (before?.untilMs === null)
    return isSeverityAtLeast(before.severity, condition.severity)
      ? []
      : [{ kind: 'worsen', key, episode: before.episode, condition }];
  if (view.unchangedMs(key) < getGracePeriodMs(condition, status)) return [];
  // An end in the future comes from a wrong clock, and must not delay the alert until that date.
  const endedMs =
    before !== undefined && before.untilMs < nowMs + REPOLL_MS ? before.untilMs : Number.NEGATIVE_INFINITY;
  // Another replica has resolved the incident, and this replica's observation may be older than that.
  if (nowMs - view.unchangedMs(key) < endedMs && nowMs - endedMs < REPOLL_MS) return [];
  const episode = (before?.episode ?? 0) + 1;
  const sinceMs = Math.round(
    Math.max(endedMs, getOutageStartMs(condition, status.members) ?? nowMs - view.unchangedMs(key)),
  );
  const incident: Incident = { v: 1, ...condition, episode, by: self, sinceMs, untilMs: null, notified: {} };
  return [{ kind: 'raise', key, episode, incident, ...buildOutageEvent(incident, condition.evidence, sinceMs) }];
};

const getGracePeriodMs = (
  { code, subject }: HealthCheck,
  { healthChecks, members }: IncidentView['status'],
): number => {
  if (code === 'REPLICAS_SLOW') return SLOW_GRACE_MS;
  // A host that joins or returns starts its agent last.
  if (code === 'NODE_NOT_READY') return SETTLE_MS;
  if (!isOutage(code) && code !== 'HOST_DOWN') return 0;
  if (findRestartingOperations(healthChecks).length > 0) return PLANNED_RESTART_MS;
  const missing = members.filter(
    ({ name, phase }) => phase === 'unreachable' && (subject === null || name === subject),
  );
  if (missing.some(({ lastContactAt }) => lastContactAt === null)) return SETTLE_MS;
  return missing.some(({ isSelf }) => isSelf) ? LOCAL_ETCD_GRACE_MS : 0;
};

/**
 * Returns the start of an outage, which is the latest contact with any of the unreachable members. Returns null if that
 * time is unknown or the check is not an outage.
 */
const getOutageStartMs = ({ code, subject }: HealthCheck, members: readonly Member[]): number | null => {
  const missing = members.filter(
    ({ name, phase, isSelf }) => phase === 'unreachable' && !isSelf && (subject === null || name === subject),
  );
  const times = missing.flatMap(({ lastContactAt }) => (lastContactAt === null ? [] : [Date.parse(lastContactAt)]));
  return isOutage(code) && times.length > 0 ? Math.max(...times) : null;
};

const planResolve = (view: IncidentView, key: string, incident: Incident): IncidentStep[] => {
  const { status, hasLeader } = view;
  const member = status.members.find(({ name }) => name === incident.subject);
  // While the subject is unreachable or in maintenance mode, there is no evidence that the problem is gone.
  if (!isResponsibleFor(incident, status) || (member !== undefined && member.role !== 'learner' && !isUp(member)))
    return [];
  if (incident.code !== 'MEMBER_UNREACHABLE' && (!hasLeader || member?.maintenance)) return [];
  if (!isOutage(incident.code) && view.unchangedMs(key) < SETTLE_MS) return [];
  const untilMs = Math.round(view.nowMs - (isOutage(incident.code) ? 0 : view.unchangedMs(key)));
  const isRemoved = incident.subject !== null && (member === undefined || member.role === 'learner');
  const event = isRemoved
    ? {}
    : buildOutageEvent(
        { ...incident, untilMs },
        `Resolved after ${Math.max(1, Math.round((untilMs - incident.sinceMs) / 1_000))} s`,
        untilMs,
      );
  return [{ kind: 'resolve', key, episode: incident.episode, untilMs, by: status.servedBy.name, ...event }];
};

const buildOutageEvent = (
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
 * Filters the steps that were planned without a leader, once it turns out that the cluster had a leader all along and
 * only this replica was partitioned. All events are dropped. The NO_QUORUM steps are kept, because channels that were
 * notified still need a resolution, and the episode number must be used up.
 */
export const filterStepsAfterPartition = (steps: readonly IncidentStep[]): IncidentStep[] =>
  steps.flatMap(({ event, ...step }) => (event === undefined || step.key === 'NO_QUORUM' ? [step] : []));
