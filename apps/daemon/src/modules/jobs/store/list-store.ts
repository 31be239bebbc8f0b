/** Reads the jobs of one phase from etcd with bounded range reads, for paginated lists. */
import { getJobQueueId, getJobRank, newestFirst } from '@quorate/core/jobs/job-id';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { listSlots } from '@quorate/core/jobs/slots';
import type { KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { getEntryJobs, parseOpenEntry } from './open-store';
import {
  type FoundJob,
  type JobLocation,
  loadJobsAt,
  toRunningLocation,
  toSucceededLocations,
  toWaitingLocations,
} from './read-store';
import { isWaitingPageKey } from './waiting-pages';
import { type JobsEtcd, readClaims } from './worker-store';

export type JobsPageQuery = {
  readonly phase: JobPhase;
  readonly queueIds: readonly string[];
  readonly limit: number;
  readonly after: string | null;
};
type JobsPage = { jobs: FoundJob[]; next: string | null };
type ListEtcd = Pick<JobsEtcd, 'status' | 'range'>;

/**
 * A key range whose keys are in list order. The keys of jobs from one page have their first `shared` characters after
 * the prefix in common.
 */
type Source = {
  readonly prefix: string;
  readonly shared: number;
  readonly toLocations: (kv: KeyValue) => readonly JobLocation[];
};
type Listing = {
  readonly sortKey: (id: string) => string;
  readonly sources: readonly Source[];
  readonly known?: readonly JobLocation[];
};

/** The maximum number of concurrent range reads for one list. */
const MAX_CONCURRENT_RANGES = 256;
/** The length of the time and the random suffix in a page name. */
const PAGE_ORDER_CHARS = 15;

/**
 * Reads up to `limit` jobs after the position `after`. Finished jobs are ordered newest first, waiting jobs oldest
 * first, quarantined jobs by ID, and queued and running jobs in claim order. `next` is the position to continue from,
 * or null at the end.
 */
export const readPage = async (etcd: ListEtcd, query: JobsPageQuery, signal: AbortSignal): Promise<JobsPage> => {
  const { limit, after, phase } = query;
  const { sortKey, sources, known = [] } = await confirmedRead(etcd, () => planListing(etcd, query, signal));
  const isAfterCursor = ({ id }: JobLocation): boolean => after === null || sortKey(id) > after;
  /** Reads more than `limit` jobs if that many exist, and always reads the last job page completely. */
  const read = async ({ prefix, shared, toLocations }: Source): Promise<readonly JobLocation[]> => {
    const locations: JobLocation[] = [];
    let from = `${prefix}${after?.slice(0, shared) ?? ''}`;
    let group = '';
    for (;;) {
      const { kvs, more } = await confirmedRead(etcd, () => etcd.range({ prefix, from, limit: limit + 3 }, { signal }));
      for (const kv of kvs) {
        if (locations.length > limit && !kv.key.startsWith(group)) return locations;
        group = kv.key.slice(0, prefix.length + shared);
        from = `${kv.key}\0`;
        locations.push(...toLocations(kv).filter(isAfterCursor));
      }
      if (!more) return locations;
    }
  };
  let found = known.filter(isAfterCursor);
  for (let offset = 0; offset < sources.length; offset += MAX_CONCURRENT_RANGES)
    found = found.concat(...(await Promise.all(sources.slice(offset, offset + MAX_CONCURRENT_RANGES).map(read))));
  // Remove duplicates, because a job that moves during the listing can be seen twice.
  const all = [...new Map(found.map((location) => [sortKey(location.id), location]))].sort(([left], [right]) =>
    left < right ? -1 : 1,
  );
  const page = all.slice(0, limit);
  // A job that waits in a page is never retrying, so its page need not be read.
  const locations = page.flatMap(([, location]) =>
    phase === 'retrying' && location.storage === 'page' ? [] : [location],
  );
  const jobs = await loadJobsAt(etcd, { locations }, signal);
  return {
    jobs: jobs.filter((job) => job.phase === phase),
    next: all.length > limit ? (page.at(-1)?.[0] ?? null) : null,
  };
};

const planListing = async (
  etcd: ListEtcd,
  { phase, queueIds }: JobsPageQuery,
  signal: AbortSignal,
): Promise<Listing> => {
  const recordSource = (prefix: string, place: JobLocation['place']): Source => ({
    ...{ prefix, shared: Number.MAX_SAFE_INTEGER },
    toLocations: (kv) => [{ id: kv.key.slice(kv.key.lastIndexOf('/') + 1), place, kv }],
  });
  if (phase === 'scheduled' || phase === 'retrying') {
    const { prefix, toLocations } = recordSource(keys.jobs.waitingPrefix, 'waiting');
    const source: Source = {
      prefix,
      shared: PAGE_ORDER_CHARS,
      toLocations: (kv) => (isWaitingPageKey(kv.key) ? toWaitingLocations(kv) : toLocations(kv)),
    };
    return { sortKey: (id) => keys.jobs.waiting(id).slice(prefix.length), sources: [source] };
  }
  if (phase === 'quarantined')
    return { sortKey: (id) => id, sources: [recordSource(keys.jobs.quarantinedPrefix, phase)] };
  if (phase !== 'queued' && phase !== 'running') {
    const inPages =
      phase === 'succeeded'
        ? [{ prefix: keys.jobs.completionsPrefix, shared: PAGE_ORDER_CHARS, toLocations: toSucceededLocations }]
        : [];
    return {
      sortKey: (id) => `${newestFirst(id.slice(10))}/${id}`,
      sources: [recordSource(keys.jobs.finishedPrefix(phase), phase), ...inPages],
    };
  }
  if (phase === 'running') {
    const { claims } = await readClaims(etcd, {}, signal);
    const running = claims.flatMap((claim) => claim.jobs.map((job) => toRunningLocation(claim, job)));
    const known = running.filter(({ id }) => queueIds.includes(getJobQueueId(id)));
    return { sortKey: getJobRank, sources: [], known };
  }
  const open = queueIds.map(
    (queueId): Source => ({
      prefix: keys.jobs.queueOpenPrefix(queueId),
      shared: 1 + PAGE_ORDER_CHARS,
      toLocations: toOpenLocations,
    }),
  );
  return { sortKey: getJobRank, sources: open };
};

const toOpenLocations = (kv: KeyValue): readonly JobLocation[] => {
  const entry = parseOpenEntry(kv);
  return entry === null
    ? []
    : getEntryJobs(entry, listSlots(entry.slots)).map(({ id, storage }) => ({ id, place: 'queued', storage, kv }));
};
