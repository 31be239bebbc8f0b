/** Decides which writes of the job queue count as users' data, and reserves database space for them. */
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { succeeds } from '@quorate/core/errors/attempt';
import { isBuiltInKind } from '@quorate/core/jobs/job-class';
import { withTimeout } from '@quorate/kit/abort';
import type { DatabaseSpace } from '../../../platform/database-space';
import { measurePayload } from '../store/job-bytes';

/** The approximate size of a job's records without its payload. */
const RECORD_BYTES = 256;
/** A worker's request also renews its lease, so it must not wait long. */
const WORKER_WAIT_MS = 500;
/** The built-in kinds that do users' work. */
const USER_KINDS: readonly string[] = ['http.request', 'command.run'];

export const createSpaceCheck = (space: Pick<DatabaseSpace, 'admit'>) => ({
  /** Throws `NO_SPACE` if users' jobs among these do not fit. Jobs for VMs, backups and maintenance are exempt. */
  admitJobs: async (jobs: readonly Pick<EnqueueJob, 'kind' | 'payload'>[], signal: AbortSignal): Promise<void> => {
    let bytes = 0;
    for (const { kind, payload } of jobs)
      if (!isBuiltInKind(kind) || USER_KINDS.includes(kind)) bytes += RECORD_BYTES + measurePayload(payload);
    if (bytes > 0) await space.admit(bytes, signal);
  },
  /** Waits briefly for space for a worker's results or log lines, and returns whether they fit. */
  admitOutput: async (bytes: number, signal: AbortSignal): Promise<boolean> =>
    bytes === 0 || succeeds(space.admit(bytes, withTimeout(signal, WORKER_WAIT_MS))),
});
export type SpaceCheck = ReturnType<typeof createSpaceCheck>;
