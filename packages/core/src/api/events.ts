import { z } from 'zod';
import { EventSchema } from '../events/event';

/** `GET /v1/events`: newest first. */
export const ListEventsInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('How many events.'),
  cursor: z
    .string()
    .regex(/^[0-9a-f]{1,64}$/, 'must be the nextCursor of an earlier page')
    .optional()
    .describe('`nextCursor` of the page before.'),
  subject: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe(
      'Only what happened to this member or token: its name as events tell it. A page may then hold fewer events than `limit` and still have a next one.',
    ),
  type: z
    .string()
    .max(256)
    .regex(/^[a-z-]+(\.[a-z-]+)?(,[a-z-]+(\.[a-z-]+)?)*$/, 'must be types separated by commas')
    .optional()
    .describe('Only events of these types, separated by commas; a noun stands for all of its types: `leader,member.removed`.'),
  replica: z.string().min(1).max(128).optional().describe('Only what this replica told: its name.'),
  text: z.string().min(1).max(128).optional().describe('Only events that contain this text, in whatever case.'),
});
export const ListEventsOutputSchema = z.object({ events: z.array(EventSchema), nextCursor: z.string().nullable() });
export type ListEventsOutput = z.infer<typeof ListEventsOutputSchema>;

/** `GET /v1/events/watch`: `lastEventId` is the id of the last message that was seen, on whichever replica. */
export const WatchEventsInputSchema = z.object({
  lastEventId: z
    .string()
    .regex(/^\d{1,19}$/, 'must be the id of an earlier message')
    .nullish(),
});
/**
 * One message of the stream; its id is an opaque position to resume from. `reset`: the newest events, newest first; comes
 * first, and whenever what was missed can no longer be told one by one: it replaces what the reader had. `news`: what happened next, oldest first.
 */
export const EventsMessageSchema = z.object({ kind: z.enum(['reset', 'news']), events: z.array(EventSchema) });
export type EventsMessage = z.infer<typeof EventsMessageSchema>;
