/** Site recovery: copies files and images to the object store, and restores a lost site from there. See DESIGN.md. */

import type { EnqueueJob } from '@quorate/core/api/jobs';
import { poolKind } from '@quorate/core/api/pools';
import { type RestoreSiteInput, SITE_RESTORE_CONFIRMATION, SiteRestoreOptionsSchema } from '@quorate/core/api/site';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import * as z from 'zod';
import { onHoldError } from '../../platform/restore-hold';
import type { MutationContext } from '../../platform/store/txn';
import { findRetriedJob, toEnqueueOptions } from '../jobs/queue/job-factory';
import { notFoundError } from '../resources/api/writer';
import { buildVmJob, defineVmJobKind, failOnFinalError } from '../resources/vm-job';
import { withContentBucket } from './content';
import type { SiteContext, SiteDeps, SiteServiceDeps } from './deps';
import { readSiteStatus, readVmInventory } from './inventory';
import { requireLostNodes, runSiteRestore } from './restore';
import { runUploadJob, startUploadLoop, UPLOAD_JOB } from './upload';

const JOB_TIMEOUT_MS = 24 * 3_600_000;

/** Creates the service and its job kinds, and starts the upload loop. */
export const startSiteService = (
  context: SiteContext,
  services: SiteServiceDeps & { readonly reportMissing: Parameters<typeof startUploadLoop>[1] },
) => {
  const deps: SiteDeps = { ...context, ...services };
  startUploadLoop(deps, services.reportMissing);
  const enqueue = async (job: EnqueueJob, mutation: MutationContext) => {
    // A suspended cluster or an unusable object store fails the request instead of the job.
    await withContentBucket(deps, deps.gate.pass(mutation.signal), async () => undefined);
    return { jobId: (await deps.queue.jobFactory.enqueue(job, toEnqueueOptions(job.kind, mutation))).job.id };
  };
  return {
    api: {
      status: (signal: AbortSignal) => readSiteStatus(deps, signal),
      /** Enqueues the upload of the files and images that have no copy yet. */
      upload: (mutation: MutationContext) => enqueue(UPLOAD_JOB, mutation),
      /**
       * Enqueues a site restore, or returns the restore that is in progress.
       *
       * @throws AppError `CONFLICT`, `CLONE_SUSPENDED`, `CLUSTER_ON_HOLD`, `CONFIRMATION_REQUIRED` or `NOT_FOUND`.
       */
      restore: async (input: RestoreSiteInput, mutation: MutationContext) => {
        const earlier = await findRetriedJob(deps.queue.jobFactory, 'backup.site-restore', mutation);
        if (earlier !== null) return { jobId: earlier.id };
        await validateRestore(deps, input, mutation.signal);
        const { confirm: _, fallbackPool, ...options } = input;
        const payload = { ...options, ...(fallbackPool && { fallbackPool }), by: mutation.actor.name };
        const job = {
          ...buildVmJob('backup.site-restore', payload),
          queue: 'backup',
          uniqueKey: `generation-${deps.generation}`,
        };
        return enqueue(job, mutation);
      },
    },
    kinds: [
      defineVmJobKind({
        kind: 'backup.site-upload',
        schema: z.object({}),
        timeoutMs: JOB_TIMEOUT_MS,
        run: (_, run) => runUploadJob(deps, run),
      }),
      defineVmJobKind({
        kind: 'backup.site-restore',
        schema: SiteRestoreOptionsSchema.extend({ by: z.string() }),
        timeoutMs: JOB_TIMEOUT_MS,
        run: (options, run) => failOnFinalError(run, runSiteRestore(deps, options, run)),
        undo: null,
      }),
    ],
  };
};
export type SiteService = ReturnType<typeof startSiteService>;

const validateRestore = async (deps: SiteDeps, input: RestoreSiteInput, signal: AbortSignal): Promise<void> => {
  if (deps.generation === 1)
    throw new AppError('CONFLICT', {
      message: 'a site restore requires a cluster that was restored from a cluster backup',
      hint: advice`If all control plane hosts are lost, run "quorated restore --from-bucket" on a new host first. To restore one VM, run ${step('restore-vm')}.`,
    });
  if ((await deps.restoreHold.read(signal))?.state === 'pending')
    throw onHoldError(
      advice`the site cannot be restored until an administrator runs ${step('accept-cluster-restore')}`,
    );
  if (input.confirm !== SITE_RESTORE_CONFIRMATION)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: 'a site restore replaces the VMs of the lost hosts with their backups, and requires confirmation',
      hint: `Send the request again with confirm=${SITE_RESTORE_CONFIRMATION}.`,
    });
  const { fallbackPool } = input;
  if (fallbackPool !== undefined && !(await deps.pools.known(signal)).some(({ place }) => place.name === fallbackPool))
    throw notFoundError(poolKind, fallbackPool);
  const inventory = await readVmInventory(deps, deps.gate.pass(signal));
  requireLostNodes(inventory, input.lostNodes);
  if (inventory.reachableNodes.length === 0 && inventory.unreachableNodes.length > 0)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: 'the cluster has no reachable host on which to restore VMs and images',
      hint: 'Run "sudo quorated node enable" on this host, or join new hosts.',
    });
};
