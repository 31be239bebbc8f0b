// API schemas for listing and watching cluster events.

import * as z from 'zod';
import { EventSchema } from '../events/event';

/** `GET /v1/events`: lists events, newest first. */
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
  subjectId: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe('Filter by the ID of a VM. Unlike `subject`, this filter follows the VM through a rename or a move.'),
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

/** `GET /v1/events/watch`: `lastEventId` is the ID of the last message that the client received from any replica. */
export const WatchEventsInputSchema = z.object({
  lastEventId: z
    .string()
    .regex(/^\d{1,19}$/, 'must be the ID of a previous message in the stream')
    .nullish(),
});
/**
 * One message of the event stream. The message's ID is an opaque position from which a client can resume.
 *
 * A `reset` message contains the latest events, newest first, and replaces the client's list. It is sent first, and
 * whenever missed events can no longer be replayed. An `events` message contains new events, oldest first.
 */
export const EventsMessageSchema = z.object({ kind: z.enum(['reset', 'events']), events: z.array(EventSchema) });
export type EventsMessage = z.infer<typeof EventsMessageSchema>;
