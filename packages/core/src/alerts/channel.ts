/** Where alerts go, and which of them go there now. Pure. */

import { z } from 'zod';
import { SeveritySchema } from '../health/condition';
import { currentHealthCode } from '../versions/legacy-names';
import { type AlertState, type Incident, isAtLeast } from './incident';

export const CHANNEL_KINDS = ['webhook', 'slack', 'ntfy', 'mail'] as const;
export const ChannelKindSchema = z.enum(CHANNEL_KINDS);
export type ChannelKind = z.infer<typeof ChannelKindSchema>;

const isZone = (timeZone: string): boolean => {
  try {
    return new Intl.DateTimeFormat('en', { timeZone }) !== null;
  } catch {
    return false;
  }
};
const TimeOfDaySchema = z
  .string()
  .regex(/^([01]\d|2[0-3]):[0-5]\d$/, 'the time must have the format HH:MM, from 00:00 to 23:59');
const QuietFields = z.object({ from: TimeOfDaySchema, to: TimeOfDaySchema, timeZone: z.string().max(64) });
export type Quiet = z.infer<typeof QuietFields>;

/** As it is asked for. */
export const QuietSchema = QuietFields.extend({
  timeZone: z.string().max(64).refine(isZone, 'unknown time zone; use a name such as Europe/Berlin').default('UTC'),
})
  .strict()
  .refine(({ from, to }) => from !== to, 'the start and end of the quiet hours must be different times');

/** All of a channel that may be shown. */
export const ChannelSchema = z.object({
  name: z.string(),
  kind: ChannelKindSchema,
  /** Scheme, host and port: the rest of a URL is often all that it takes to write there. */
  origin: z.string(),
  from: z.string().nullable(),
  to: z.array(z.string()),
  /** The least that it is told of. */
  severity: SeveritySchema,
  /** Every day, when only what is critical is sent; the rest follows afterwards if it still stands. */
  quiet: QuietFields.nullable(),
  /** Why the last message did not arrive; null: it did, or there was none. */
  failure: z.string().nullable(),
  updatedBy: z.string(),
});
export type Channel = z.infer<typeof ChannelSchema>;

/** `sealed`: its `Target` as JSON. */
export const ChannelRowSchema = ChannelSchema.extend({ v: z.literal(1), sealed: z.string() });
export type ChannelRow = z.infer<typeof ChannelRowSchema>;

export const TargetSchema = z.object({ url: z.string(), secret: z.string().nullable() });
export type Target = z.infer<typeof TargetSchema>;

/** No alert is sent for this finding; `subject` null: whatever it is about. */
export const MuteRowSchema = z.object({
  v: z.literal(1),
  code: z.string().overwrite(currentHealthCode),
  subject: z.string().nullable(),
  untilMs: z.number().int(),
  reason: z.string(),
  by: z.string(),
});
export type MuteRow = z.infer<typeof MuteRowSchema>;

export const isMuted = ({ code, subject }: Incident, mutes: readonly MuteRow[], nowMs: number): boolean =>
  mutes.some(
    (mute) => mute.code === code && (mute.subject === null || mute.subject === subject) && mute.untilMs > nowMs,
  );

/** By the clock on the wall there: over midnight too, and whatever summer time does. */
export const isQuiet = (quiet: Quiet | null, nowMs: number): boolean => {
  if (quiet === null) return false;
  const now = new Intl.DateTimeFormat('en-GB', {
    timeZone: quiet.timeZone,
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
  }).format(nowMs);
  return quiet.from < quiet.to ? now >= quiet.from && now < quiet.to : now >= quiet.from || now < quiet.to;
};

/** What the channel is still to be told of the incident now; null: nothing. Who was told that it stands is always told that it has passed. */
export const owedTo = (
  channel: Channel,
  incident: Incident,
  { mutes, nowMs }: { readonly mutes: readonly MuteRow[]; readonly nowMs: number },
): AlertState | null => {
  const told = Object.hasOwn(incident.told, channel.name) ? incident.told[channel.name] : undefined;
  const isNews =
    told === undefined &&
    incident.untilMs === null &&
    isAtLeast(incident.severity, channel.severity) &&
    !isMuted(incident, mutes, nowMs);
  if (!isNews && !(told === 'raised' && incident.untilMs !== null)) return null;
  if (incident.severity !== 'critical' && isQuiet(channel.quiet, nowMs)) return null;
  return isNews ? 'raised' : 'resolved';
};
