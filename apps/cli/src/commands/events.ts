import { EventsMessageSchema, ListEventsOutputSchema } from '@quorate/core/api/events';
import { AppError } from '@quorate/core/errors/app-error';
import { EVENT_TYPES, type QuorateEvent } from '@quorate/core/events/event';
import { type EventFilter, eventMatcher, expandTypes } from '@quorate/core/events/event-filter';
import { formatTime } from '@quorate/core/text/format';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { eventsView } from '../view/events';
import { oneLine } from '../view/table';
import { type AddCommand, verb } from './command';
import { type ListOptions, parseLimit, showPages, withPaging } from './paging';
import { tellLost } from './watch';

type Follow = {
  readonly client: QuorateClient;
  /** How many of those that happened already. */
  readonly first: number;
  readonly filter: EventFilter;
};

/**
 * Prints the latest events, oldest first, then each new one, one line each, until it is interrupted. When a replica is lost the stream goes on at
 * another behind the last event, so none is left out; what comes twice after a gap is printed once.
 */
const followEvents = async (session: Session, { client, first, filter }: Follow): Promise<void> => {
  const { terminal, isJson } = session;
  const isWanted = eventMatcher(filter);
  let printed: ReadonlySet<string> | null = null;
  const messages = client.follow(
    EventsMessageSchema,
    (api, observer) => api.events.watch.subscribe(undefined, observer),
    { onLost: tellLost(session) },
  );
  for await (const { kind, events } of messages) {
    const before: ReadonlySet<string> = printed ?? new Set();
    const oldestFirst = kind === 'reset' ? events.toReversed() : events;
    const fresh = oldestFirst.filter((event) => !before.has(event.id) && isWanted(event));
    for (const event of printed === null ? fresh.slice(-first) : fresh)
      terminal.out(isJson ? session.serialize(event) : eventLine(event));
    // A reset repeats at most one page of the newest: those are what must be remembered.
    printed = new Set([
      ...(kind === 'reset' ? [] : [...before].slice(-REMEMBERED)),
      ...oldestFirst.map(({ id }) => id),
    ]);
  }
};

/** More than the newest page that a reset brings. */
const REMEMBERED = 1_000;

const eventLine = ({ at, type, subject, detail, event_src_id }: QuorateEvent): string =>
  `${oneLine([formatTime(at), type, subject, detail].filter((part) => part !== '').join('  '))}  (${oneLine(event_src_id)})\n`;

type EventsOptions = ListOptions & EventFilter & { readonly follow?: boolean };

export const eventsCommand: AddCommand = (run) =>
  withPaging(verb('events', 'List cluster events, newest first.'))
    .option('--type <types>', 'filter by comma-separated event types or categories, such as leader,member.removed')
    .option('--subject <name>', 'filter by the affected resource, such as a member or token name')
    .option('--replica <member>', 'filter by the replica that reported the event')
    .option('--text <text>', 'show only events that contain this text (case-insensitive)')
    .option('--follow', 'print recent events, then stream new events until interrupted')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster events
  quorate cluster events --follow --limit 10
  quorate cluster events --follow --json | jq --unbuffered -r '[.at, .type, .subject] | @tsv'
  quorate cluster events --type leader,member.removed --replica quorate-1
  quorate cluster events --all --text 10.0.0.12 --json | jq -r '.events[].detail'`,
    )
    .action(
      run(async (session, options: EventsOptions) => {
        const client = await session.connect();
        const { type, subject, replica, text } = options;
        const filter: EventFilter = { type: type === undefined ? undefined : knownTypes(type), subject, replica, text };
        const read = (page: { limit: number; cursor?: string }) =>
          client.ask(ListEventsOutputSchema, (api, at) => api.events.list.query({ ...page, ...filter }, at));
        if (options.follow === true) return followEvents(session, { client, first: parseLimit(options.limit), filter });
        return showPages(session, options, {
          read,
          join: (before, next) => ({ ...next, events: [...before.events, ...next.events] }),
          view: eventsView,
        });
      }),
    );

/** Throws INVALID_INPUT for a name that no event has: a filter that lets nothing through would look like a quiet cluster. */
const knownTypes = (list: string): string => {
  const names = list.split(',').map((name) => name.trim());
  const unknown = names.find((name) => expandTypes(name).length === 0);
  if (unknown === undefined) return names.join(',');
  throw new AppError('INVALID_INPUT', {
    message: `--type: unknown event type ${JSON.stringify(unknown)}`,
    hint: `Valid event types: ${EVENT_TYPES.join(', ')}.`,
  });
};
