// The API procedures that list and stream cluster events.

import {
  type EventsMessage,
  EventsMessageSchema,
  ListEventsInputSchema,
  ListEventsOutputSchema,
  WatchEventsInputSchema,
} from '@quorate/core/api/events';
import type { QuorateEvent } from '@quorate/core/events/event';
import { lazyPerKey } from '@quorate/kit/lazy';
import { type TrackedEnvelope, tracked } from '@trpc/server';
import { t } from '../rpc/init';
import { viewerProcedure } from '../rpc/procedures';
import { createOwnerLookup, type ProjectRequest } from '../rpc/project-access';
import { includesOwner, type ProjectFilter } from '../rpc/project-scope';
import { streamUntil } from '../rpc/stream';
import type { EventLog } from './event-log';
import { type EventsUpdate, RESET_EVENT_COUNT } from './follow-events';

declare module '../rpc/services' {
  interface ApiServices {
    readonly events: Pick<EventLog, 'list'> & {
      /**
       * Streams the recent events, or the events after `lastEventId`, and then each new event until the signal aborts.
       */
      readonly follow: (
        lastEventId: string | null,
        signal: AbortSignal,
      ) => AsyncIterable<{ readonly id: string; readonly message: EventsMessage }>;
    };
  }
}

/** Returns the test for the events that a request may see, or undefined if it may see all events. */
export const createVisibilityTest = async (
  ctx: Pick<ProjectRequest, 'actor' | 'services'> & { readonly projects: ProjectFilter },
  signal: AbortSignal,
) => {
  if (ctx.projects.isAll) return undefined;
  const getOwner = await createOwnerLookup(ctx, signal);
  return (event: QuorateEvent) => includesOwner(ctx.projects, getOwner(event.project, Date.parse(event.at)));
};

const listEvents = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/events',
      summary: 'List cluster events, newest first',
      tag: 'events',
    },
  })
  .input(ListEventsInputSchema.strict())
  .output(ListEventsOutputSchema)
  .query(async ({ ctx, input, signal = ctx.closing }) =>
    ctx.services.events.list({ ...input, isVisible: await createVisibilityTest(ctx, signal) }, signal),
  );

/** Validates an update and wraps it for tRPC. The result is cached per update, so all subscribers share it. */
const toEnvelope = lazyPerKey(({ id, message }: EventsUpdate) => tracked(id, EventsMessageSchema.parse(message)));

/** A client can resume the stream on any replica by passing `lastEventId`. */
const watchEvents = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/events/watch',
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
    const updates = streamUntil({ closing: ctx.closing, signal }, (streamSignal) =>
      ctx.services.events.follow(input?.lastEventId ?? null, streamSignal),
    );
    const isVisible = await createVisibilityTest(ctx, signal ?? ctx.closing);
    for await (const update of updates) {
      if (isVisible === undefined) {
        yield toEnvelope(update);
        continue;
      }
      const { kind, events: all } = update.message;
      const events = all.filter(isVisible);
      // Other projects can fill the reset message, so older events take the place of the hidden ones.
      if (kind === 'reset' && events.length < all.length) {
        const page = { limit: RESET_EVENT_COUNT - events.length, cursor: all.at(-1)?.id, isVisible };
        events.push(...(await ctx.services.events.list(page, signal ?? ctx.closing)).events);
      }
      if (kind === 'reset' || events.length > 0) yield toEnvelope({ id: update.id, message: { kind, events } });
    }
  });

export const eventsRouter = t.router({ list: listEvents, watch: watchEvents });
