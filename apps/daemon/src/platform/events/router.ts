import {
  type EventsMessage,
  EventsMessageSchema,
  ListEventsInputSchema,
  ListEventsOutputSchema,
  WatchEventsInputSchema,
} from '@quorate/core/api/events';
import { lazyFor } from '@quorate/kit/lazy';
import { type TrackedEnvelope, tracked } from '@trpc/server';
import { t } from '../rpc/init';
import { viewerProcedure } from '../rpc/procedures';
import { streamUntil } from '../rpc/stream';
import type { EventLog } from './event-log';
import type { EventsUpdate } from './follow-events';

declare module '../rpc/services' {
  interface ApiServices {
    readonly events: Pick<EventLog, 'list'> & {
      /** The newest events, or those behind `lastEventId`, then each further one, until the signal aborts. */
      readonly follow: (
        lastEventId: string | null,
        signal: AbortSignal,
      ) => AsyncIterable<{ readonly id: string; readonly message: EventsMessage }>;
    };
  }
}

/** What happened, newest first, page by page. */
const listEvents = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/events',
      status: 200,
      summary: 'List cluster events, newest first',
      tag: 'events',
    },
  })
  .input(ListEventsInputSchema.strict())
  .output(ListEventsOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.events.list(input, signal ?? ctx.closing));

/** One for all who follow. */
const envelopeOf = lazyFor(({ id, message }: EventsUpdate) => tracked(id, EventsMessageSchema.parse(message)));

/** What happens, as it happens; resumes behind `lastEventId` on any replica. */
const watchEvents = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/events/watch',
      status: 200,
      summary: 'Stream cluster events, starting with recent events or after the last event received',
      tag: 'events',
      events: EventsMessageSchema,
    },
  })
  .input(WatchEventsInputSchema.strict().optional())
  .subscription(async function* ({
    ctx,
    input,
    signal,
  }): AsyncGenerator<TrackedEnvelope<EventsMessage>, void, unknown> {
    const updates = streamUntil({ closing: ctx.closing, signal }, (until) =>
      ctx.services.events.follow(input?.lastEventId ?? null, until),
    );
    for await (const update of updates) yield envelopeOf(update);
  });

export const eventsRouter = t.router({ list: listEvents, watch: watchEvents });
