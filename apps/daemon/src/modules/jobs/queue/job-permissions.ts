// The permission checks that several job procedures share.

import { canViewAllProjects } from '@quorate/core/access/project-access';
import { type JobOwnership, requireReadJob, requireReadKind } from '@quorate/core/jobs/job-access';
import { getEnqueueTimeMs } from '@quorate/core/jobs/job-id';
import type { Actor } from '../../../platform/rpc/actor';
import type { ApiContext } from '../../../platform/rpc/init';
import { createOwnerLookup } from '../../../platform/rpc/project-access';
import type { ApiServices } from '../../../platform/rpc/services';

/** The context of a procedure with an authenticated caller. */
export type JobContext = ApiContext & { readonly actor: Actor; readonly services: ApiServices };

/** Creates a function that replaces the project of a job with its current owner. See `createOwnerLookup`. */
export const createJobOwnerLookup = async (ctx: JobContext, signal = ctx.closing) => {
  const getOwner = await createOwnerLookup(ctx, signal);
  return (job: JobOwnership): JobOwnership => ({ ...job, project: getOwner(job.project, getEnqueueTimeMs(job.id)) });
};

/** Throws `FORBIDDEN` or `NOT_FOUND` unless the caller may read all of these jobs. */
export const requireReadJobs = async (
  ctx: JobContext,
  ids: readonly string[],
  signal: AbortSignal | undefined,
): Promise<void> => {
  const { actor, services, closing } = ctx;
  if (!canViewAllProjects(actor)) {
    const withOwner = await createJobOwnerLookup(ctx, signal);
    for (const id of ids) requireReadJob(actor, withOwner(await services.jobs.show(id, signal ?? closing)));
    return;
  }
  // For a cluster role, only scopes restrict reading.
  if (actor.scopes === null || ids.length === 0) return;
  for (const kind of await services.jobs.getKinds([...new Set(ids)], signal ?? closing)) requireReadKind(actor, kind);
};
