import type { HostFacts } from '@quorate/core/health/compute-messages';
import type { HostRecord } from '../definitions/reports';

/** Derives the facts of the health checks from the records of the hosts that are online. */
export const findHostProblems = (records: readonly HostRecord[]): Partial<HostFacts> => ({
  HOST_SERVICE_FAILED: records.flatMap(({ name, problem }) =>
    problem?.isFailure ? [{ host: name, reason: problem.message }] : [],
  ),
});
