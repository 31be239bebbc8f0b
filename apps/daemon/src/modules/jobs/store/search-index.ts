/** The search index of jobs. */

import { laterOf } from '@quorate/core/browse/key-order';
import { idInPage, newestFirst } from '@quorate/core/jobs/job-id';
import { shownPayload } from '@quorate/core/jobs/payload-secrets';
import { FINISHED_JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import { PAGE_JOBS } from '@quorate/core/jobs/slots';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { telling } from '../../../platform/store/log-indexes';
import { textIn } from '../../../platform/store/records';
import { createSearchIndex, type IndexDeps, type SearchIndex } from '../../../platform/store/search-index';
import { seeJob, seeOver } from './records';

/** Where the list of a phase may go on instead of behind `after`, as `readPage` takes it: '' is its beginning. Null: nothing further fits. */
export type SkipJobs = (phase: JobPhase, after: string) => string | null;
export type JobsIndex = SearchIndex<SkipJobs>;

const { jobs } = keys;
const READY = [jobs.pages, jobs.own(''), jobs.lives];

export const createJobsIndex = (deps: IndexDeps): JobsIndex => {
  // Every write of the queue changes the key of a lane.
  const log = {
    watched: jobs.root,
    prefixes: [...READY, jobs.waitings, ...FINISHED_JOB_PHASES.map(jobs.overs)],
    pageSize: 100,
    newest: { prefix: jobs.lane('') },
  };
  return telling(createSearchIndex(deps, { ...log, textOf: textOfJobs }), (below) => (phase, after) => {
    if (phase === 'running' || phase === 'quarantined') return after;
    if (phase === 'queued') return READY.some((prefix) => below(prefix).length > 0) ? after : null;
    const prefix = phase === 'scheduled' || phase === 'retrying' ? jobs.waitings : jobs.overs(phase);
    const own = below(prefix).map(({ first, last }) => ({
      from: first.slice(prefix.length, -1),
      to: last.slice(prefix.length),
    }));
    // Pages lie oldest first, and are listed the other way round.
    const turned = (key: string): string => newestFirst(key.slice(jobs.pages.length).split('/')[0] ?? '');
    const inPages =
      phase === 'succeeded'
        ? below(jobs.pages).map(({ first, last }) => ({ from: turned(last), to: `${turned(first)}~` }))
        : [];
    const [next] = [...own, ...inPages].flatMap(({ from, to }) => (to > after ? [from] : [])).sort();
    return next === undefined ? null : laterOf(next, after);
  });
};

/** As its list sees a job: a record that an early version wrote holds its secrets in the clear, and one that cannot be read is told as such. Pages hold none. */
const textOfJobs = (kv: KeyValue): string => {
  const name = kv.key.startsWith(jobs.lives) ? jobs.idOfLive(kv.key) : kv.key.slice(kv.key.lastIndexOf('/') + 1);
  if (kv.key.startsWith(jobs.pages)) {
    const text = textIn(kv);
    const ids = Array.from({ length: Math.min(PAGE_JOBS, text.split('\n').length) }, (_, slot) =>
      idInPage(name.slice(-3), slot),
    );
    return [text, name, ...ids].join(' ');
  }
  const phase = FINISHED_JOB_PHASES.find((one) => kv.key.startsWith(jobs.overs(one)));
  const { record } = phase === undefined ? seeJob(name, kv) : seeOver(name, phase, kv);
  const { kind, queue, uniqueKey, createdBy, error } = record;
  return JSON.stringify([name, kind, queue, uniqueKey, createdBy, error?.message, shownPayload(record)]).toLowerCase();
};
