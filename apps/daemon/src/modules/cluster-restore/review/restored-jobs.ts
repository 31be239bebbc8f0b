/** Finds the webhooks and commands that restored data would run again. They may have run or been canceled since. */
import type { Job } from '@quorate/core/api/jobs';
import { EXTERNAL_EFFECT_KINDS } from '@quorate/core/jobs/built-in-kinds';
import { listJobs } from '../../jobs/queue/list-jobs';
import { createQueuesReader } from '../../jobs/store/read-store';
import type { RecordChange } from './change-list';

export type JobsEtcd = Parameters<typeof listJobs>[0]['etcd'];

/** The ID with which an administrator lets the jobs run again. */
export const RESTORED_JOBS_ID = 'jobs';
const CHANGE = {
  key: RESTORED_JOBS_ID,
  kind: 'jobs',
  name: 'webhooks and commands',
  action: 'added',
} as const;
export const RESTORED_JOBS_CHANGE: RecordChange = {
  ...CHANGE,
  details: ['Unfinished webhook or command jobs have returned. They are canceled, unless you roll them back.'],
  rollBackId: RESTORED_JOBS_ID,
};
/** If the newer data is lost, the backup is all that remains of the queue. */
export const UNVERIFIED_JOBS_CHANGE: RecordChange = {
  ...CHANGE,
  details: ['The backup has unfinished webhook or command jobs. They run after the hold, unless you cancel them.'],
};
const UNFINISHED_PHASES = ['running', 'retrying', 'scheduled', 'queued'] as const;
const PAGE_SIZE = 200;

/** Yields the unfinished webhook and command jobs. Throws the errors of `listJobs`. */
export async function* listExternalJobs(etcd: JobsEtcd, signal: AbortSignal): AsyncGenerator<Job> {
  const deps = { etcd, counts: createQueuesReader(etcd) };
  for (const kind of EXTERNAL_EFFECT_KINDS)
    for (const phase of UNFINISHED_PHASES)
      for (let cursor: string | null | undefined; cursor !== null;) {
        const page = await listJobs(deps, { kind, phase, limit: PAGE_SIZE, cursor }, signal);
        yield* page.jobs;
        cursor = page.nextCursor;
      }
}
