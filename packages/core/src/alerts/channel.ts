/**
 * The schemas of alert channels and mutes, and the pure rules that decide which notification a channel should receive.
 */

import { z } from 'zod';
import { SeveritySchema } from '../health/health-check';
import { TimeZoneSchema } from '../schedules/time-zone';
import { type AlertState, type Incident, isSeverityAtLeast } from './incident';

export const CHANNEL_KINDS = ['webhook', 'slack', 'ntfy', 'mail'] as const;
export const ChannelKindSchema = z.enum(CHANNEL_KINDS);
export type ChannelKind = z.infer<typeof ChannelKindSchema>;

const TimeOfDaySchema = z
  .string()
  .regex(/^([01]\d|2[0-3]):[0-5]\d$/, 'the time must have the format HH:MM, from 00:00 to 23:59');
const StoredQuietHoursSchema = z.object({ from: TimeOfDaySchema, to: TimeOfDaySchema, timeZone: z.string().max(64) });
export type QuietHours = z.infer<typeof StoredQuietHoursSchema>;

/** Quiet hours in an API request. Unlike the stored form, this schema validates the time zone. */
export const QuietHoursSchema = StoredQuietHoursSchema.extend({
  timeZone: TimeZoneSchema.default('UTC'),
})
  .strict()
  .refine(({ from, to }) => from !== to, 'the start and end of the quiet hours must be different times');

/** An alert channel without its secrets, as the API returns it. */
export const ChannelSchema = z.object({
  name: z.string(),
  kind: ChannelKindSchema,
  /** The scheme, host and port of the channel's URL. The rest is omitted, because it often acts as a credential. */
  origin: z.string(),
  from: z.string().nullable(),
  to: z.array(z.string()),
  /** The minimum severity of the alerts that the channel receives. */
  severity: SeveritySchema,
  /**
   * The daily quiet hours, during which only critical alerts are sent. Other alerts follow afterward if they are still
   * firing.
   */
  quiet: StoredQuietHoursSchema.nullable(),
  /** The reason why the last notification failed, or null if it was delivered or none was sent. */
  failure: z.string().nullable(),
  updatedBy: z.string(),
});
export type Channel = z.infer<typeof ChannelSchema>;

/** The stored record of a channel. `ciphertext` is its `ChannelTarget` as encrypted JSON. */
export const ChannelRecordSchema = ChannelSchema.extend({
  v: z.literal(1),
  ciphertext: z.string(),
  /** The manifest set that created the channel and may prune it. */
  createdBySet: z.string().optional(),
});
export type ChannelRecord = z.infer<typeof ChannelRecordSchema>;

export const ChannelTargetSchema = z.object({ url: z.string(), secret: z.string().nullable() });
export type ChannelTarget = z.infer<typeof ChannelTargetSchema>;

/** The stored record of a mute, which suppresses alerts for a health check. A null `subject` matches all subjects. */
export const MuteRecordSchema = z.object({
  v: z.literal(1),
  code: z.string(),
  subject: z.string().nullable(),
  untilMs: z.number().int(),
  reason: z.string(),
  by: z.string(),
});
export type MuteRecord = z.infer<typeof MuteRecordSchema>;

/** Returns true if an unexpired mute matches the incident. */
export const isMuted = ({ code, subject }: Incident, mutes: readonly MuteRecord[], nowMs: number): boolean =>
  mutes.some(
    (mute) => mute.code === code && (mute.subject === null || mute.subject === subject) && mute.untilMs > nowMs,
  );

/**
 * Returns true during the quiet hours. They use wall-clock time in their time zone, including daylight saving time, and
 * may span midnight.
 */
export const isQuiet = (quiet: QuietHours | null, nowMs: number): boolean => {
  if (quiet === null) return false;
  const now = new Intl.DateTimeFormat('en-GB', {
    timeZone: quiet.timeZone,
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
  }).format(nowMs);
  return quiet.from < quiet.to ? now >= quiet.from && now < quiet.to : now >= quiet.from || now < quiet.to;
};

/**
 * Returns the notification that the channel should receive about the incident now, or null if there is none. A channel
 * that was notified of a firing alert is always notified of its resolution, even if the alert is muted.
 */
export const getPendingNotification = (
  channel: Channel,
  incident: Incident,
  { mutes, nowMs }: { readonly mutes: readonly MuteRecord[]; readonly nowMs: number },
): AlertState | null => {
  const lastSent = Object.hasOwn(incident.notified, channel.name) ? incident.notified[channel.name] : undefined;
  const isNewAlert =
    lastSent === undefined &&
    incident.untilMs === null &&
    isSeverityAtLeast(incident.severity, channel.severity) &&
    !isMuted(incident, mutes, nowMs);
  if (!isNewAlert && !(lastSent === 'raised' && incident.untilMs !== null)) return null;
  if (incident.severity !== 'critical' && isQuiet(channel.quiet, nowMs)) return null;
  return isNewAlert ? 'raised' : 'resolved';
};
