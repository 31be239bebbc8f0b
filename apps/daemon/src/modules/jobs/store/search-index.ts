/**
 * The search index for jobs. It tells a job listing which key ranges can contain matches, so that the listing can skip
 * the others.
 */

import { maxKey } from '@quorate/core/browse/key-order';
import { idInPage, newestFirst } from '@quorate/core/jobs/job-id';
import { redactPayload } from '@quorate/core/jobs/payload-secrets';
import { FINISHED_JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import { MAX_JOBS_PER_PAGE } from '@quorate/core/jobs/slots';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { mapIndex } from '../../../platform/store/log-indexes';
import { toSearchText } from '../../../platform/store/records';
import { createSearchIndex, type IndexDeps, type SearchIndex } from '../../../platform/store/search-index';
import { decodeFinishedJobLeniently, decodeJobLeniently } from './records';
import { isWaitingPageKey } from './waiting-pages';

/**
 * Returns the next position at or after `after` that can hold a match in a phase, or null if there is none. Positions
 * are those of `readPage`, and '' is the start.
 */
export type SkipJobs = (phase: JobPhase, after: string) => string | null;
export type JobsIndex = SearchIndex<SkipJobs>;

const { jobs } = keys;
const QUEUED_PREFIXES = [jobs.pages, jobs.standalone('')];

export const createJobsIndex = (deps: IndexDeps): JobsIndex => {
  // Every write of the queue changes a lane key, so the newest lane key shows the latest write.
  const log = {
    watched: jobs.root,
    prefixes: [...QUEUED_PREFIXES, jobs.waitingPrefix, ...FINISHED_JOB_PHASES.map(jobs.finishedPrefix)],
    pageSize: 100,
    newest: { prefix: jobs.lane('') },
  };
  return mapIndex(createSearchIndex(deps, { ...log, getText: getSearchText }), (matchingRanges) => (phase, after) => {
    if (phase === 'running' || phase === 'quarantined') return after;
    if (phase === 'queued') return QUEUED_PREFIXES.some((prefix) => matchingRanges(prefix).length > 0) ? after : null;
    const prefix = phase === 'scheduled' || phase === 'retrying' ? jobs.waitingPrefix : jobs.finishedPrefix(phase);
    const recordRanges = matchingRanges(prefix).map(({ first, last }) => ({
      from: first.slice(prefix.length, -1),
      to: last.slice(prefix.length),
    }));
    const pageRanges =
      phase === 'succeeded' || phase === 'scheduled'
        ? matchingRanges(jobs.pages).map(({ first, last }) =>
            toListRange(phase, getPageOrder(first), getPageOrder(last)),
          )
        : [];
    const [next] = [...recordRanges, ...pageRanges].flatMap(({ from, to }) => (to > after ? [from] : [])).sort();
    return next === undefined ? null : maxKey(next, after);
  });
};

const getPageOrder = (key: string): string => key.slice(jobs.pages.length).split('/')[0] ?? '';

/** Pages are stored and scheduled jobs are listed oldest first, but succeeded jobs are listed newest first. */
const toListRange = (phase: 'succeeded' | 'scheduled', first: string, last: string) =>
  phase === 'scheduled' ? { from: first, to: `${last}~` } : { from: newestFirst(last), to: `${newestFirst(first)}~` };

/** Returns the searchable text of a key. Records are decoded and redacted as in a listing. */
const getSearchText = (kv: KeyValue): string => {
  const name = kv.key.slice(kv.key.lastIndexOf('/') + 1);
  if (kv.key.startsWith(jobs.pages)) {
    const text = toSearchText(kv);
    const ids = Array.from({ length: Math.min(MAX_JOBS_PER_PAGE, text.split('\n').length) }, (_, slot) =>
      idInPage(name.slice(-3), slot),
    );
    return [text, name, ...ids].join(' ');
  }
  if (kv.key.startsWith(jobs.waitingPrefix) && isWaitingPageKey(kv.key)) return '';
  const phase = FINISHED_JOB_PHASES.find((candidate) => kv.key.startsWith(jobs.finishedPrefix(candidate)));
  const { record } = phase === undefined ? decodeJobLeniently(name, kv) : decodeFinishedJobLeniently(name, phase, kv);
  const { kind, queue, uniqueKey, createdBy, error } = record;
  return JSON.stringify([name, kind, queue, uniqueKey, createdBy, error?.message, redactPayload(record)]).toLowerCase();
};
