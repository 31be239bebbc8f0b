/** How far running jobs are: the newest word of each, on the lease of the worker that runs it. */

import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import type { JobsEtcd, Registration } from './worker-store';

const ProgressSchema = z.object({ v: z.literal(1), percent: z.number().min(0).max(100).nullable(), words: z.string() });
const codec = createCodec(ProgressSchema);
export type Progress = { readonly percent: number | null; readonly words: string };

const WORDS_MAX = 256;
/** Operations of one read; etcd takes 128. */
const TOGETHER = 100;

export const putProgress = (worker: Registration, id: string, { percent, words }: Progress): Op => ({
  kind: 'put',
  key: keys.jobs.progress(id),
  value: codec.encode({
    v: 1,
    percent: percent === null || Number.isNaN(percent) ? null : Math.min(100, Math.max(0, percent)),
    words: words.slice(0, WORDS_MAX),
  }),
  lease: worker.lease,
});

export const dropProgress = (id: string): Op => ({ kind: 'delete', key: keys.jobs.progress(id) });

/** What is known of each; jobs that say nothing are left out. */
export const readProgress = async (
  etcd: Pick<JobsEtcd, 'txn'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Progress>> => {
  const known = new Map<string, Progress>();
  for (let at = 0; at < ids.length; at += TOGETHER) {
    const part = ids.slice(at, at + TOGETHER);
    const { gets } = await etcd.txn(
      { compares: [], then: part.map((id) => ({ kind: 'get', key: keys.jobs.progress(id) })) },
      { signal },
    );
    for (const [index, id] of part.entries()) {
      const kv = gets[index];
      const progress = kv ? read(() => codec.decode(kv).value) : null;
      if (progress !== null) known.set(id, { percent: progress.percent, words: progress.words });
    }
  }
  return known;
};

const read = <T>(decode: () => T): T | null => {
  try {
    return decode();
  } catch {
    return null;
  }
};
