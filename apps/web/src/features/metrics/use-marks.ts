import type { QuorateEvent } from '@quorate/core/events/event';
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useApi, useTRPC } from '../../lib/api-context';
import { useLive } from '../../lib/live/live-context';
import { derivedQueryKey } from '../../lib/query-options';
import { EVENT_MARKS, type Mark, toEditMarks, toEventMarks } from './marks';
import { type Interval, type Period, toInterval } from './period';

/** `notes` are sentences that say which marks may be missing. */
export type Marks = { readonly marks: readonly Mark[]; readonly notes: readonly string[] };

type MarkSource =
  | { readonly kind: 'vm'; readonly id: string; readonly name: string }
  | { readonly kind: 'host'; readonly name: string; readonly vmIds: readonly string[] }
  | { readonly kind: 'pool'; readonly name: string };
type Api = ReturnType<typeof useApi>;
type Request = Interval & { readonly source: MarkSource; readonly signal: AbortSignal };

const PAGE_SIZE = 200;
/** Limits the requests for each of the two logs, because a filtered page can be empty. */
const MAX_PAGES = 5;
const EVENT_DAYS = 30;
const NO_MARKS: readonly Mark[] = [];

/** Reads the marks of a period from the event log and, for a VM, from its activity, again after each event. */
export const useMarks = (source: MarkSource, period: Period): Marks => {
  const api = useApi();
  const trpc = useTRPC();
  const lastEventId = useLive().status?.lastEventId;
  const query = useQuery({
    queryKey: derivedQueryKey(trpc.history.pathKey(), { marks: source, period, lastEventId }),
    placeholderData: keepPreviousData,
    queryFn: async ({ signal }): Promise<Marks> => {
      const request = { ...toInterval(period, Date.now()), source, signal };
      const logs = await Promise.all([readEvents(api, request), readEdits(api, request)]);
      const isInPeriod = ({ atMs }: Mark) => atMs >= request.fromMs && atMs <= request.toMs;
      const isOld = request.fromMs < Date.now() - (EVENT_DAYS + 1) * 86_400_000;
      const notes = [
        logs.some(({ isComplete }) => !isComplete) && 'Only the most recent changes were searched for marks.',
        isOld && `Events are kept for up to ${EVENT_DAYS} days, so older ones are not marked.`,
      ];
      const marks = logs.flatMap((log) => log.marks).filter(isInPeriod);
      return { marks: marks.sort((a, b) => b.atMs - a.atMs), notes: notes.filter((note) => note !== false) };
    },
  });
  const failure = query.isError ? ['Failed to load the marks for migrations, backups and edits.'] : [];
  return query.data ?? { marks: NO_MARKS, notes: failure };
};

const readEvents = async (api: Api, { source, fromMs, signal }: Request) => {
  const filter = { type: Object.keys(EVENT_MARKS).join(','), ...(source.kind === 'vm' && { subjectId: source.id }) };
  const marks: Mark[] = [];
  let cursor: string | undefined;
  for (let page = 0; page < MAX_PAGES; page += 1) {
    const { events, nextCursor } = await api.events.list.query({ limit: PAGE_SIZE, ...filter, cursor }, { signal });
    marks.push(...toEventMarks(events.filter((event) => concerns(event, source))));
    if (nextCursor === null || events.some(({ at }) => Date.parse(at) < fromMs)) return { marks, isComplete: true };
    cursor = nextCursor;
  }
  return { marks, isComplete: false };
};

/** A host gets its own events, and the migrations and backups of the VMs that ran on it in the period. */
const concerns = ({ type, subject, subjectId }: QuorateEvent, source: MarkSource): boolean => {
  if (source.kind === 'vm') return subjectId === source.id;
  if (source.kind === 'pool') return type.startsWith('pool.') && subject === source.name;
  if (type.startsWith('node.')) return subject === source.name;
  return EVENT_MARKS[type] !== 'state' && subjectId !== null && source.vmIds.includes(subjectId);
};

const readEdits = async (api: Api, { source, fromMs, toMs, signal }: Request) => {
  const marks: Mark[] = [];
  if (source.kind !== 'vm') return { marks, isComplete: true };
  const filter = { name: source.name, only: 'requests', limit: PAGE_SIZE } as const;
  let cursor = new Date(toMs).toISOString();
  for (let page = 0; page < MAX_PAGES; page += 1) {
    const { items, nextCursor, isIncomplete } = await api.vms.activity.query({ ...filter, cursor }, { signal });
    marks.push(...toEditMarks(items));
    if (nextCursor === null || Date.parse(nextCursor) < fromMs) return { marks, isComplete: !isIncomplete };
    cursor = nextCursor;
  }
  return { marks, isComplete: false };
};
