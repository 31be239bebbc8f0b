/** The jobs of one phase, some at a time. Bounded, never a scan. */
import { allShards, newestFirst, queueIdIn, rankOf } from '@quorate/core/jobs/job-id';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { listSlots } from '@quorate/core/jobs/slots';
import type { KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { entryOf, heldOf } from './open-store';
import { endedSpots, type FoundJob, readSpots, runningSpot, type Spot } from './read-store';
import { type JobsEtcd, readClaims } from './worker-store';

export type JobsPageWish = {
  readonly phase: JobPhase;
  readonly queueIds: readonly string[];
  readonly limit: number;
  readonly after: string | null;
};
type JobsPage = { jobs: FoundJob[]; next: string | null };
type ListEtcd = Pick<JobsEtcd, 'status' | 'range'>;

/** Keys below one prefix, which begin with the order of their jobs, or with what that of the jobs of one page has in common: `shared` characters. */
type Source = { readonly prefix: string; readonly shared: number; readonly spotsOf: (kv: KeyValue) => readonly Spot[] };
type Listing = {
  readonly orderOf: (id: string) => string;
  readonly sources: readonly Source[];
  readonly known?: readonly Spot[];
};

/** However many queues there are: so many calls of one list are under way at once. */
const RANGES_AT_ONCE = 256;
/** Time and tail of a page. */
const PAGE_ORDER_CHARS = 15;

/**
 * Newest first where jobs are over, by id where they wait, in the order they are claimed in where they are queued or run. `next` is the place to go on from;
 * null at the end.
 */
export const readPage = async (etcd: ListEtcd, wish: JobsPageWish, signal: AbortSignal): Promise<JobsPage> => {
  const { limit, after, phase } = wish;
  const { orderOf, sources, known = [] } = await confirmedRead(etcd, () => listingOf(etcd, wish, signal));
  const isAhead = ({ id }: Spot): boolean => after === null || orderOf(id) > after;
  /** More than `limit` where there are, and of the last page all. */
  const read = async ({ prefix, shared, spotsOf }: Source): Promise<readonly Spot[]> => {
    const spots: Spot[] = [];
    let from = `${prefix}${after?.slice(0, shared) ?? ''}`;
    let group = '';
    for (;;) {
      const { kvs, more } = await confirmedRead(etcd, () => etcd.range({ prefix, from, limit: limit + 3 }, { signal }));
      for (const kv of kvs) {
        if (spots.length > limit && !kv.key.startsWith(group)) return spots;
        group = kv.key.slice(0, prefix.length + shared);
        from = `${kv.key}\0`;
        spots.push(...spotsOf(kv).filter(isAhead));
      }
      if (!more) return spots;
    }
  };
  let found = known.filter(isAhead);
  for (let at = 0; at < sources.length; at += RANGES_AT_ONCE)
    found = found.concat(...(await Promise.all(sources.slice(at, at + RANGES_AT_ONCE).map(read))));
  // One that moves while it is listed may be seen twice.
  const all = [...new Map(found.map((spot) => [orderOf(spot.id), spot]))].sort(([one], [other]) =>
    one < other ? -1 : 1,
  );
  const page = all.slice(0, limit);
  const jobs = await readSpots(etcd, { spots: page.map(([, spot]) => spot) }, signal);
  return {
    jobs: jobs.filter((job) => job.phase === phase),
    next: all.length > limit ? (page.at(-1)?.[0] ?? null) : null,
  };
};

const listingOf = async (etcd: ListEtcd, { phase, queueIds }: JobsPageWish, signal: AbortSignal): Promise<Listing> => {
  const records = (prefix: string, place: Spot['place']): Source => ({
    ...{ prefix, shared: Number.MAX_SAFE_INTEGER },
    spotsOf: (kv) => [{ id: kv.key.slice(kv.key.lastIndexOf('/') + 1), place, kv }],
  });
  if (phase === 'scheduled' || phase === 'retrying')
    return { orderOf: (id) => id, sources: [records(keys.jobs.waitings, 'waiting')] };
  if (phase === 'quarantined') return { orderOf: (id) => id, sources: [records(keys.jobs.quarantines, phase)] };
  if (phase !== 'queued' && phase !== 'running') {
    const inPages =
      phase === 'succeeded' ? [{ prefix: keys.jobs.endings, shared: PAGE_ORDER_CHARS, spotsOf: endedSpots }] : [];
    return {
      orderOf: (id) => `${newestFirst(id.slice(10))}/${id}`,
      sources: [records(keys.jobs.overs(phase), phase), ...inPages],
    };
  }
  const { claims } = await readClaims(etcd, {}, signal);
  const running = claims.flatMap((claim) => claim.jobs.map((job) => runningSpot(claim, job)));
  if (phase === 'running')
    return { orderOf: rankOf, sources: [], known: running.filter(({ id }) => queueIds.includes(queueIdIn(id))) };
  const open = queueIds.map(
    (queueId): Source => ({ prefix: keys.jobs.opensOf(queueId), shared: 1 + PAGE_ORDER_CHARS, spotsOf: openSpots }),
  );
  if ((await etcd.range({ prefix: keys.jobs.lives, limit: 1, keysOnly: true }, { signal })).kvs.length === 0)
    return { orderOf: rankOf, sources: open };
  const claimed = new Set(running.map(({ id }) => id));
  const spotsOf = (kv: KeyValue) =>
    [keys.jobs.idOfLive(kv.key)].flatMap((id): Spot[] => (claimed.has(id) ? [] : [{ id, place: 'queued', kv }]));
  const live = queueIds.flatMap((queueId) =>
    allShards().map((shard) => ({ ...records(keys.jobs.shardQueue(shard, queueId), 'queued'), spotsOf })),
  );
  return { orderOf: rankOf, sources: [...open, ...live] };
};

const openSpots = (kv: KeyValue): readonly Spot[] => {
  const entry = entryOf(kv);
  return entry === null
    ? []
    : heldOf(entry, listSlots(entry.slots)).map(({ id, home }) => ({ id, place: 'queued', home, kv }));
};
