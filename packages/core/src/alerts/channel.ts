/**
 * The records of alert channels and mutes, and the pure rules that decide which notification a channel should receive.
 */

import { z } from 'zod';
import { type Channel, ChannelSchema, type QuietHours } from '../api/alert-channels';
import { type AlertState, type Incident, isSeverityAtLeast } from './incident';

/** The stored record of a channel. `ciphertext` is its `ChannelTarget` as encrypted JSON. */
// @stored etcd/alerts/channels
export const ChannelRecordSchema = ChannelSchema.extend({
  v: z.literal(1),
  ciphertext: z.string(),
  /** The manifest set that created the channel and may prune it. */
  createdBySet: z.string().optional(),
});
export type ChannelRecord = z.infer<typeof ChannelRecordSchema>;

// @stored encrypted/alert-target
export const ChannelTargetSchema = z.object({ url: z.string(), secret: z.string().nullable() });
export type ChannelTarget = z.infer<typeof ChannelTargetSchema>;

/** The stored record of a mute, which suppresses alerts for a health check. A null `subject` matches all subjects. */
// @stored etcd/alerts/mutes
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
