// The permission check that several job procedures share.

import { canViewAllProjects } from '@quorate/core/access/project-access';
import { getJobOwnership, requireReadJob, requireReadKind } from '@quorate/core/jobs/job-access';
import type { Actor } from '../../../platform/rpc/actor';
import type { ApiContext } from '../../../platform/rpc/init';
import type { ApiServices } from '../../../platform/rpc/services';

/** The context of a procedure with an authenticated caller. */
export type JobContext = ApiContext & { readonly actor: Actor; readonly services: ApiServices };

/** Throws `FORBIDDEN` or `NOT_FOUND` unless the caller may read all of these jobs. */
export const requireReadJobs = async (
  { actor, services, closing }: JobContext,
  ids: readonly string[],
  signal: AbortSignal | undefined,
): Promise<void> => {
  if (!canViewAllProjects(actor)) {
    for (const id of ids) requireReadJob(actor, getJobOwnership(id, await services.jobs.show(id, signal ?? closing)));
    return;
  }
  // For a cluster role, only scopes restrict reading.
  if (actor.scopes === null || ids.length === 0) return;
  for (const kind of await services.jobs.getKinds([...new Set(ids)], signal ?? closing)) requireReadKind(actor, kind);
};
