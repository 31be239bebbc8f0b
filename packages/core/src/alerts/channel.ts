/**
 * The records of alert channels and mutes, and the pure rules that decide which notification a channel should receive.
 */

import * as z from 'zod';
import { type Channel, ChannelSchema, type QuietHours } from '../api/alert-channels';
import { QUORUM_KEY } from '../health/parts';
import { getNotified, type IncidentRecord, isRecovered, isWithin } from '../incidents/record';

/** The stored record of a channel. `ciphertext` is its `ChannelTarget` as encrypted JSON. */
// @stored etcd/alerts/channels
export const ChannelRecordSchema = ChannelSchema.omit({ etag: true }).extend({
  v: z.literal(1),
  ciphertext: z.string(),
  /** The manifest set that created the channel and may prune it. */
  createdBySet: z.string().optional(),
});
export type ChannelRecord = z.infer<typeof ChannelRecordSchema>;

// @stored encrypted/alert-target
export const ChannelTargetSchema = z.object({ url: z.string(), secret: z.string().nullable() });
export type ChannelTarget = z.infer<typeof ChannelTargetSchema>;

/** Returns the encryption context for the URL and the secret of a channel. */
export const channelContext = (name: string): string => `alert channel/${name}`;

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

/** Returns the key of a mute in etcd. */
export const toMuteKey = ({ code, subject }: Pick<MuteRecord, 'code' | 'subject'>): string =>
  `${code}${subject === null ? '' : `/${encodeURIComponent(subject)}`}`;

/** Returns true if an unexpired mute matches the check that shows the incident's cause, or has shown it best. */
export const isMuted = ({ current, summary }: IncidentRecord, mutes: readonly MuteRecord[], nowMs: number): boolean =>
  [current, summary].some(({ code, subject }) =>
    mutes.some(
      (mute) => mute.code === code && (mute.subject === null || mute.subject === subject) && mute.untilMs > nowMs,
    ),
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

/** The first alert waits this long for the best diagnosis. A shorter incident sends no alert. */
const ALERT_DELAY_MS = 10_000;

export type AlertState = 'raised' | 'worsened' | 'resolved';

/**
 * Returns the alert that the channel should receive about the incident now, or null if there is none. A channel that was
 * alerted of an incident is always alerted of its end, even if the incident is muted.
 */
export const getPendingAlert = (
  channel: Channel,
  incident: IncidentRecord,
  { mutes, nowMs }: { readonly mutes: readonly MuteRecord[]; readonly nowMs: number },
): AlertState | null => {
  const { untilMs, openedMs, scope, current } = incident;
  const sent = getNotified(incident, channel.name);
  if (untilMs !== null) {
    if (sent === undefined || sent === 'resolved') return null;
    return sent === 'warning' && isQuiet(channel.quiet, nowMs) ? null : 'resolved';
  }
  if (isRecovered(incident) || isMuted(incident, mutes, nowMs)) return null;
  const isCritical = current.severity === 'critical';
  if (sent === 'warning' || sent === 'critical') return sent === 'warning' && isCritical ? 'worsened' : null;
  if (scope.key !== QUORUM_KEY && isWithin(ALERT_DELAY_MS, openedMs, nowMs)) return null;
  return isCritical || (channel.severity !== 'critical' && !isQuiet(channel.quiet, nowMs)) ? 'raised' : null;
};
