/** Joins a VM's audit log entries, jobs and events by the VM's ID, which a rename or a move does not change. */
import type { Job } from '@quorate/core/api/jobs';
import type { VmActivity, VmActivityInput, VmActivityItem } from '@quorate/core/api/vm-activity';
import { toTitle } from '@quorate/core/audit/describe-action';
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { QuorateEvent } from '@quorate/core/events/event';
import { describeRequest } from './describe-request';

type Page<T> = { readonly items: readonly T[]; readonly nextCursor: string | null };
/** Reads a page, newest first. A page has only what the caller may see, and can be short without being the last. */
type Source<T> = (cursor: string | undefined) => Promise<Page<T>>;
export type ActivitySources = {
  readonly requests: Source<AuditEntry>;
  readonly events: Source<QuorateEvent>;
  readonly jobs: Source<Job>;
};

/** Limits the work of one request. Each read of a source examines a bounded number of records. */
const MAX_READS = 8;
/** A request and its event or job are recorded within this time of each other. */
const SAME_CHANGE_MS = 60_000;
/** The events that say nothing more than the request that caused them. */
const RESTATED_REQUESTS: Readonly<Record<string, string>> = { 'vm.renamed': 'vms.rename', 'vm.moved': 'vms.move' };

/** Reads until more than `limit` items count. `isIncomplete` means that it gave up before that. */
const collect = async <T>(read: Source<T>, limit: number, counts: (item: T) => boolean) => {
  const items: T[] = [];
  let cursor: string | undefined;
  for (let reads = 0; reads < MAX_READS; reads += 1) {
    const page = await read(cursor);
    items.push(...page.items);
    if (page.nextCursor === null || items.filter(counts).length > limit) return { items, isIncomplete: false };
    cursor = page.nextCursor;
  }
  return { items, isIncomplete: true };
};

const toRequestItem = (entry: AuditEntry, job: Job | undefined): VmActivityItem => {
  const jobId = entry.subject?.jobId;
  const outcome = entry.result === 'refused' ? 'was rejected' : 'failed';
  return {
    id: `request-${entry.seq}`,
    at: entry.at,
    source: 'request',
    action: entry.action,
    user: entry.actor.name,
    ...describeRequest(entry),
    job: jobId === undefined ? null : { id: jobId, phase: job?.phase ?? null },
    error: entry.result === 'done' ? getJobError(job) : `The request ${outcome} (${entry.code}).`,
  };
};

const getJobError = (job: Job | undefined): string | null =>
  job?.phase === 'succeeded' ? null : (job?.error?.message ?? null);

const toJobItem = (job: Job): VmActivityItem => ({
  id: `job-${job.id}`,
  at: job.createdAt,
  source: 'job',
  action: job.kind,
  user: job.createdBy,
  summary: toTitle(job.kind),
  detail: null,
  changes: [],
  job: { id: job.id, phase: job.phase },
  error: getJobError(job),
});

const toEventItem = ({ id, at, type, detail }: QuorateEvent): VmActivityItem => ({
  id: `event-${id}`,
  at,
  source: 'event',
  action: type,
  user: null,
  summary: type.startsWith('vm.') ? toTitle(type) : toTitle(type.replace('.', '-')),
  detail: detail || null,
  changes: [],
  job: null,
  error: null,
});

/**
 * Returns one page of a VM's activity, newest first. Items of the same millisecond stay on one page, which can
 * therefore exceed `limit`.
 *
 * @throws The errors of the sources.
 */
export const listActivity = async (
  sources: ActivitySources,
  { limit, cursor, only }: Omit<VmActivityInput, 'name'>,
): Promise<VmActivity> => {
  const isOnPage = (at: string): boolean => cursor === undefined || Date.parse(at) < Date.parse(cursor);
  const [requests, jobs, events] = await Promise.all([
    collect(sources.requests, limit, ({ at }) => isOnPage(at)),
    // Jobs are listed by phase and not by time, so all of them are needed.
    collect(sources.jobs, Number.POSITIVE_INFINITY, () => true),
    only ? { items: [], isIncomplete: false } : collect(sources.events, limit, ({ at }) => isOnPage(at)),
  ]);
  const jobsById = new Map(jobs.items.map((job) => [job.id, job]));
  const requestedJobIds = new Set(requests.items.map(({ subject }) => subject?.jobId));
  const isRestated = ({ type, at }: QuorateEvent): boolean =>
    requests.items.some(
      (entry) =>
        entry.action === RESTATED_REQUESTS[type] && Math.abs(Date.parse(entry.at) - Date.parse(at)) < SAME_CHANGE_MS,
    );
  const all = [
    ...requests.items.map((entry) => toRequestItem(entry, jobsById.get(entry.subject?.jobId ?? ''))),
    ...jobs.items.filter(({ id }) => !only && !requestedJobIds.has(id)).map(toJobItem),
    ...events.items.filter((event) => !isRestated(event)).map(toEventItem),
  ]
    .filter(({ at }) => isOnPage(at))
    .sort((a, b) => b.at.localeCompare(a.at));
  const lastAt = all[limit - 1]?.at ?? '';
  const items = all.filter(({ at }) => at >= lastAt);
  return {
    items,
    nextCursor: items.length < all.length ? lastAt : null,
    isIncomplete: [requests, jobs, events].some(({ isIncomplete }) => isIncomplete),
  };
};

/** Returns the Unix milliseconds up to which sources must read, so that an item at a page's edge finds its request. */
export const getSearchEndMs = (cursor: string | undefined): number | undefined =>
  cursor === undefined ? undefined : Date.parse(cursor) + SAME_CHANGE_MS;
