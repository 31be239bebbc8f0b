/** Stores the latest progress of each running job, attached to the lease of the job's worker. */

import { tryOrNull } from '@quorate/core/errors/attempt';
import { getJobSlot, getPageName, idInPage } from '@quorate/core/jobs/job-id';
import type { Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import type { JobsEtcd, Registration } from './worker-store';

// @stored etcd/jobs/progress
export const ProgressSchema = z.object({
  v: z.literal(1),
  percent: z.number().min(0).max(100).nullable(),
  message: z.string(),
});
const codec = createCodec(ProgressSchema);
/**
 * The progress of a job. `percent` is null if unknown.
 */
export type Progress = { readonly percent: number | null; readonly message: string };

const MAX_MESSAGE_LENGTH = 256;
/** The number of gets per transaction. It stays below etcd's limit, `MAX_TXN_OPS`. */
const READ_BATCH_SIZE = 100;

/** Builds the operation that stores progress. It clamps the percentage and truncates the message. */
export const putProgress = (worker: Registration, id: string, { percent, message }: Progress): Op => ({
  kind: 'put',
  key: keys.jobs.progress(id),
  value: codec.encode({
    v: 1,
    percent: percent === null || Number.isNaN(percent) ? null : Math.min(100, Math.max(0, percent)),
    message: message.slice(0, MAX_MESSAGE_LENGTH),
  }),
  lease: worker.lease,
});

export const dropProgress = (id: string): Op => ({ kind: 'delete', key: keys.jobs.progress(id) });

/** Deletes any progress of these jobs, with one operation for each run of consecutive slots in a page. */
export const dropAllProgress = (jobs: readonly { readonly id: string }[]): Op[] => {
  const runs: { first: string; last: string }[] = [];
  for (const { id } of jobs) {
    const run = runs.at(-1);
    if (run !== undefined && id === idInPage(getPageName(run.last), getJobSlot(run.last) + 1)) run.last = id;
    else runs.push({ first: id, last: id });
  }
  return runs.map(({ first, last }) => ({
    kind: 'delete',
    key: keys.jobs.progress(first),
    through: keys.jobs.progress(last),
  }));
};

/** Reads the progress of these jobs. Jobs without progress are omitted. */
export const readProgress = async (
  etcd: Pick<JobsEtcd, 'txn'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Progress>> => {
  const progressById = new Map<string, Progress>();
  for (let offset = 0; offset < ids.length; offset += READ_BATCH_SIZE) {
    const batch = ids.slice(offset, offset + READ_BATCH_SIZE);
    const { gets } = await etcd.txn(
      { compares: [], then: batch.map((id) => ({ kind: 'get', key: keys.jobs.progress(id) })) },
      { signal },
    );
    for (const [index, id] of batch.entries()) {
      const kv = gets[index];
      const progress = kv ? tryOrNull(() => codec.decode(kv).value) : null;
      if (progress !== null) progressById.set(id, { percent: progress.percent, message: progress.message });
    }
  }
  return progressById;
};
