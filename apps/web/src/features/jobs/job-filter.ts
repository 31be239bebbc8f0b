// The filter of the job list, which is stored in URL parameters.

import { JobKindSchema, QueueNameSchema } from '@quorate/core/api/jobs';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { JOB_PHASE_ORDER } from '../../components/jobs/job-phase';
import type { QueryChanges } from '../../lib/use-query-params';

export type JobFilter = {
  readonly phase?: JobPhase;
  readonly queue?: string;
  readonly kind?: string;
  readonly search?: string;
  /** Selects only jobs for which no worker is available. */
  readonly stranded?: true;
};

/** The URL changes that clear every filter. */
export const NO_JOB_FILTER: QueryChanges = { phase: null, queue: null, kind: null, search: null, stranded: null };

/** Reads the filter from the query string. Values that the server would reject are ignored. */
export const readJobFilter = (query: Pick<URLSearchParams, 'get'>): JobFilter => {
  const phase = JOB_PHASE_ORDER.find((candidate) => candidate === query.get('phase'));
  const queue = query.get('queue') ?? '';
  const kind = query.get('kind') ?? '';
  const search = (query.get('search') ?? '').trim().slice(0, 128);
  return {
    ...(phase ? { phase } : {}),
    ...(QueueNameSchema.safeParse(queue).success ? { queue } : {}),
    ...(JobKindSchema.safeParse(kind).success ? { kind } : {}),
    ...(search === '' ? {} : { search }),
    ...(query.get('stranded') === null ? {} : { stranded: true }),
  };
};

export const hasJobFilter = (filter: JobFilter): boolean => Object.keys(filter).length > 0;
