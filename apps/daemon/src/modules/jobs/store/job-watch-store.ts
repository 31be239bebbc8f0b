/** Watches the etcd keys at which jobs are stored, to detect changes to one job or the end of any job. */
import { getPageName } from '@quorate/core/jobs/job-id';
import { FINISHED_JOB_PHASES } from '@quorate/core/jobs/phase';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { toSucceededLocations } from './read-store';
import type { JobsEtcd } from './worker-store';

type JobWatches = { readonly revision: bigint; readonly sources: readonly AsyncIterable<unknown>[] };

/**
 * Starts one watch per key. Each watch yields for every write or delete after the returned revision, and throws if that
 * history was compacted. A caller that reads the job afterward misses no change, except for a claim, which writes none
 * of these keys.
 */
export const watchJobKeys = async (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  id: string,
  signal: AbortSignal,
): Promise<JobWatches> => {
  const { revision } = await etcd.range({ prefix: keys.jobs.waiting(id), keysOnly: true, limit: 1 }, { signal });
  const prefixes = [
    keys.jobs.standalone(id),
    keys.jobs.pageCompletions(getPageName(id)),
    // This prefix covers both the page's entry and the job's own record.
    keys.jobs.waiting(getPageName(id)),
    keys.jobs.quarantined(id),
    ...FINISHED_JOB_PHASES.map((phase) => keys.jobs.finished(phase, id)),
    keys.jobs.progress(id),
    keys.jobs.decision(id),
  ];
  return { revision, sources: prefixes.map((prefix) => etcd.watch({ prefix, fromRevision: revision + 1n, signal })) };
};

/**
 * Watches for all jobs that finish or are quarantined from now on. Each returned source yields job IDs, and throws if
 * its watch fails.
 */
export const watchSettledJobs = async (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): Promise<readonly AsyncIterable<readonly string[]>[]> => {
  const { completionsPrefix, quarantinedPrefix, finishedPrefix } = keys.jobs;
  const { revision } = await etcd.range({ prefix: quarantinedPrefix, keysOnly: true, limit: 1 }, { signal });
  const getIds = (kv: KeyValue): readonly string[] =>
    kv.key.startsWith(completionsPrefix)
      ? toSucceededLocations(kv).map(({ id }) => id)
      : [kv.key.slice(kv.key.lastIndexOf('/') + 1)];
  const watchPrefix = async function* (prefix: string): AsyncGenerator<readonly string[]> {
    for await (const { events } of etcd.watch({ prefix, fromRevision: revision + 1n, signal }))
      yield events.flatMap(({ kind, kv }) => (kind === 'put' ? getIds(kv) : []));
  };
  return [completionsPrefix, quarantinedPrefix, ...FINISHED_JOB_PHASES.map(finishedPrefix)].map(watchPrefix);
};
