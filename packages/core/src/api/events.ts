import { z } from 'zod';
import { EventSchema } from '../events/event';

/** `GET /v1/events`: newest first. */
export const ListEventsInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('Maximum number of events per page.'),
  cursor: z
    .string()
    .regex(/^[0-9a-f]{1,64}$/, 'must be the nextCursor value from a previous page')
    .optional()
    .describe('The `nextCursor` value from the previous page.'),
  subject: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe(
      'Filter by event subject, such as a replica or VM name. With this filter, a page can contain fewer than `limit` events even if more pages follow.',
    ),
  type: z
    .string()
    .max(256)
    .regex(/^[a-z-]+(\.[a-z-]+)?(,[a-z-]+(\.[a-z-]+)?)*$/, 'must be a comma-separated list of event types')
    .optional()
    .describe(
      'Filter by a comma-separated list of event types. A prefix selects all of its types, as in `leader,member.removed`.',
    ),
  replica: z.string().min(1).max(128).optional().describe('Filter by the name of the replica that recorded the event.'),
  text: z.string().min(1).max(128).optional().describe('Return only events that contain this text (case-insensitive).'),
});
export const ListEventsOutputSchema = z.object({ events: z.array(EventSchema), nextCursor: z.string().nullable() });
export type ListEventsOutput = z.infer<typeof ListEventsOutputSchema>;

/** `GET /v1/events/watch`: `lastEventId` is the id of the last message that was seen, on whichever replica. */
export const WatchEventsInputSchema = z.object({
  lastEventId: z
    .string()
    .regex(/^\d{1,19}$/, 'must be the ID of a previous message in the stream')
    .nullish(),
});
/**
 * One message of the stream; its id is an opaque position to resume from. `reset`: the newest events, newest first; comes
 * first, and whenever what was missed can no longer be told one by one: it replaces what the reader had. `news`: what happened next, oldest first.
 */
export const EventsMessageSchema = z.object({ kind: z.enum(['reset', 'news']), events: z.array(EventSchema) });
export type EventsMessage = z.infer<typeof EventsMessageSchema>;
