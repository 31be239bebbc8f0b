/**
 * The stored record of an incident, and the steps that change it. A step applies to only one state of the record, so
 * several replicas can write the same step, or write it late, and it takes effect once.
 */
import * as z from 'zod';
import { type Incident, type IncidentDetails, IncidentSchema } from '../api/incidents';
import type { EventType } from '../events/event';
import { NextStepSchema } from '../health/cause';
import { formatList } from '../health/format-list';
import { HealthCheckSchema } from '../health/health-check';
import { describePart } from '../health/parts';
import { formatElapsed } from '../text/format';
import { DowntimesSchema, describeDowntimes } from './downtime';

/** How long an incident stays open without a symptom, because an ended incident never changes. */
const SETTLE_MS = { infrastructure: 30_000, other: 5_000, recurring: 120_000 };
/** A cause that returns within this time, while its effects remain, continues its incident. */
export const RELAPSE_MS = 600_000;
const MAX_ENDED_INCIDENTS = 200;

const DescriptionSchema = IncidentSchema.pick({
  severity: true,
  cause: true,
  code: true,
  subject: true,
  title: true,
  effect: true,
}).extend({ nextStep: NextStepSchema });
export type Description = z.infer<typeof DescriptionSchema>;

/** Identifies the cause. `areas` and `pools` are empty, but a replica of 0.6.0 cannot read a record without them. */
const ScopeSchema = z.object({
  key: z.string(),
  part: z.string().optional(),
  areas: z.array(z.string()),
  /** The hosts whose hardware or services have failed. */
  hosts: z.array(z.string()),
  pools: z.array(z.string()),
});

// @stored etcd/alerts/incident-log
export const IncidentRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  /** Counts the changes, except those of `notified`. */
  revision: z.number().int().positive(),
  /** The replica that updates the incident and sends its alerts. */
  by: z.string(),
  scope: ScopeSchema,
  current: DescriptionSchema,
  /** True if the cause is gone, and only its effects remain. */
  isRecovering: z.boolean(),
  /** The [parts](../health/parts.ts) that have failed, each with the time of its recovery, or null while it fails. */
  parts: z.record(z.string(), z.number().nullable()).optional(),
  /** True if the symptoms have ended and returned. */
  isRecurring: z.boolean().optional(),
  downtimes: DowntimesSchema.optional(),
  /** Describes the incident after its end, with the best diagnosis and the worst effect. */
  summary: DescriptionSchema.extend({ rank: z.number(), vmCount: z.number() }),
  vms: IncidentSchema.shape.vms,
  checks: z.array(HealthCheckSchema),
  restarts: z.array(z.object({ vm: z.string(), node: z.string(), afterMs: z.number() })),
  /** What else Quorate has done, one sentence each. */
  actions: z.array(z.string()),
  /** The unreachable replicas whose return this incident records as an event. */
  lostMembers: z.array(z.string()),
  timeline: z.array(z.object({ atMs: z.number(), text: z.string() })),
  sinceMs: z.number(),
  openedMs: z.number(),
  updatedMs: z.number(),
  untilMs: z.number().nullable(),
  /** True if the incident ended because another one turned out to have the same cause. */
  isMerged: z.boolean(),
  /** The severity that each channel was last alerted of, or `resolved`, by channel name. */
  notified: z.record(z.string(), z.enum(['warning', 'critical', 'resolved'])),
});
export type IncidentRecord = z.infer<typeof IncidentRecordSchema>;
export type Notified = IncidentRecord['notified'][string];

export type StepEvent = {
  readonly type: EventType;
  readonly subject: string;
  readonly detail: string;
  readonly atMs: number;
};

/** `put` replaces the revision that `formerOwner` has written, and `notify` records that a channel was alerted. */
export type IncidentStep = { readonly id: string } & (
  | {
      readonly kind: 'put';
      readonly record: IncidentRecord;
      readonly formerOwner: string | undefined;
      readonly events: readonly StepEvent[];
    }
  | { readonly kind: 'notify'; readonly channel: string; readonly notified: Notified }
);

/** Returns the record after the step, or null if the step was already applied or is obsolete. */
export const applyStep = (before: IncidentRecord | undefined, step: IncidentStep): IncidentRecord | null => {
  if (step.kind === 'put') {
    const isNext = (before?.revision ?? 0) === step.record.revision - 1 && before?.by === step.formerOwner;
    return isNext && before?.untilMs == null ? { ...step.record, notified: before?.notified ?? {} } : null;
  }
  if (before === undefined) return null;
  const sent = getNotified(before, step.channel);
  const isObsolete = sent === step.notified || (step.notified === 'warning' && sent === 'critical');
  return isObsolete ? null : { ...before, notified: { ...before.notified, [step.channel]: step.notified } };
};

/** A channel can have the name of a member of `Object.prototype`. */
export const getNotified = ({ notified }: IncidentRecord, channel: string): Notified | undefined =>
  Object.hasOwn(notified, channel) ? notified[channel] : undefined;

/** Returns true if `atMs` is less than `ms` away. A time in the far future comes from a wrong clock. */
export const isWithin = (ms: number, atMs: number, nowMs: number): boolean => Math.abs(nowMs - atMs) < ms;

/** Returns true for an open incident of which no symptom remains. */
export const isRecovered = ({ untilMs, checks }: IncidentRecord): boolean => untilMs === null && checks.length === 0;

/** Returns true if the cause is a failure of a host, a link, storage or the whole control plane. */
export const isAboutInfrastructure = ({ scope }: Pick<IncidentRecord, 'scope'>): boolean =>
  describePart(scope.part ?? '').isInfrastructure;

export const getSettleMs = (record: Pick<IncidentRecord, 'scope' | 'isRecurring'>): number => {
  if (record.isRecurring) return SETTLE_MS.recurring;
  return isAboutInfrastructure(record) ? SETTLE_MS.infrastructure : SETTLE_MS.other;
};

/** Sorts the open incidents first, by their urgency and then the newest at the top, and the others by their end. */
export const sortIncidents = (records: Iterable<IncidentRecord>): IncidentRecord[] => {
  const getGroup = (record: IncidentRecord): number => {
    if (record.untilMs !== null) return 5;
    if (isRecovered(record)) return 4;
    return (record.current.severity === 'critical' ? 0 : 2) + Number(!isAboutInfrastructure(record));
  };
  return [...records].sort((a, b) => getGroup(a) - getGroup(b) || (b.untilMs ?? b.sinceMs) - (a.untilMs ?? a.sinceMs));
};

/** Returns the incidents that ended longest ago and exceed the number that is kept. */
export const findExcessIncidents = (records: Iterable<IncidentRecord>): IncidentRecord[] =>
  sortIncidents(records)
    .filter(({ untilMs }) => untilMs !== null)
    .slice(MAX_ENDED_INCIDENTS);

/** Returns a sentence such as "web restarted on host-0 after 14 s.", or none without restarts. */
export const describeRestarts = (restarts: IncidentRecord['restarts']): string[] => {
  const [first] = restarts;
  if (first === undefined) return [];
  const time = formatElapsed(Math.max(1, ...restarts.map(({ afterMs }) => Math.round(afterMs / 1_000))) * 1_000);
  if (restarts.length === 1) return [`${first.vm} restarted on ${first.node} after ${time}.`];
  return [`${restarts.length} VMs restarted within ${time}: ${formatList(restarts.map(({ vm }) => vm))}.`];
};

/** What a replica sees during an outage of the control plane is less certain than what the voters find out afterward. */
const summarize = ({ summary, downtimes }: IncidentRecord): Description => {
  const vmEffect = summary.vmCount > 0 ? `At its worst: ${summary.effect}` : null;
  if (downtimes === undefined) return { ...summary, effect: vmEffect ?? summary.effect };
  const { title, effect } = describeDowntimes(downtimes);
  const isPlanned = summary.code === 'HOST_CLUSTER_SHUTDOWN';
  return {
    ...summary,
    title: isPlanned ? 'The cluster was shut down.' : title,
    effect: vmEffect === null ? effect : `${effect} ${vmEffect}`,
  };
};

/** Converts a record for the API. */
export const toIncident = (record: IncidentRecord): Incident => {
  const { id, vms, restarts, actions, sinceMs, untilMs } = record;
  const { severity, cause, code, subject, title, effect, nextStep } =
    untilMs === null ? record.current : summarize(record);
  return {
    id,
    severity,
    cause,
    code,
    subject,
    title,
    effect,
    response: [...describeRestarts(restarts), ...actions].join(' '),
    nextStep,
    vms,
    ...(isRecovered(record) && { isRecovered: true }),
    since: new Date(sinceMs).toISOString(),
    until: untilMs === null ? null : new Date(untilMs).toISOString(),
  };
};

export const toTimeline = ({ timeline, untilMs, isMerged }: IncidentRecord): IncidentDetails['timeline'] => {
  const text = isMerged ? 'Another incident has the same cause, and continues.' : 'The incident ended.';
  const end = untilMs === null ? [] : [{ atMs: Math.max(untilMs, timeline.at(-1)?.atMs ?? 0), text }];
  return [...timeline, ...end].map((entry) => ({
    at: new Date(entry.atMs).toISOString(),
    text: entry.text,
  }));
};
