/**
 * The job `backup.site-restore`. Every step determines what is still missing, so the job can be interrupted and
 * repeated. A file, image or VM that cannot be restored does not stop the others.
 */

import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { SiteRestoreOptions, SiteRestoreResult } from '@quorate/core/api/site';
import { VmBackupScanResultSchema } from '@quorate/core/api/vm-backups';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { pluralize } from '@quorate/core/text/format';
import type { CommittingRun, JobRun } from '../jobs/job-kind';
import { toJobMutation } from '../resources/api/writer';
import { createVmsStore } from '../resources/definitions/vm';
import { buildVmJob, waitForJob } from '../resources/vm-job';
import { formatNames } from '../storage/pools/deps';
import { restoreInTurns } from '../vms/restore/restore-in-turns';
import { isAvailable, listContent, withContentBucket } from './content';
import type { SiteDeps } from './deps';
import { readVmInventory, type SiteVm } from './inventory';
import { restoreContent } from './transfer';
import { UPLOAD_JOB } from './upload';

/** `by` is the administrator who requested the restore. */
type Options = SiteRestoreOptions & { readonly by: string };
type Restore = { readonly options: Options; readonly run: JobRun; readonly report: ReturnType<typeof createReport> };

const MAX_REPORTED_WARNINGS = 50;

/** Throws `CONFLICT` unless the lost nodes are exactly the nodes that do not respond. Deleted nodes are ignored. */
export const requireLostNodes = (
  { reachableNodes, unreachableNodes }: Awaited<ReturnType<typeof readVmInventory>>,
  lostNodes: readonly string[],
): void => {
  const responding = reachableNodes.filter((node) => lostNodes.includes(node));
  const undeclared = unreachableNodes.filter((node) => !lostNodes.includes(node));
  if (responding.length + undeclared.length === 0) return;
  throw new AppError('CONFLICT', {
    message:
      responding.length > 0
        ? `these hosts were declared lost, but they respond: ${formatNames(responding)}`
        : `these hosts do not respond, but they were not declared lost: ${formatNames(undeclared)}`,
    hint: advice`Check the hosts with ${step('list-nodes')}, and run ${step('restore-site')} again.`,
    // A node needs a moment to reconnect to a replica that has restarted.
    data: { isFinal: responding.length > 0 },
  });
};

/** Runs the job. Throws `SITE_RESTORE_INCOMPLETE` at the end if a file, image or VM could not be restored. */
export const runSiteRestore = async (
  deps: SiteDeps,
  options: Options,
  run: CommittingRun,
): Promise<SiteRestoreResult> => {
  const { signal } = run;
  const report = createReport(run);
  const restore = { options, run, report };
  const enqueue = (job: EnqueueJob) =>
    deps.queue.jobFactory.enqueue(job, {
      by: options.by,
      idempotencyKey: `${run.id}-${run.fence}-${job.kind}`,
      signal,
    });
  await waitForHeartbeatsToExpire(deps, restore);
  requireLostNodes(await readVmInventory(deps, signal), options.lostNodes);
  await run.commit();
  // The hold lasts while a lost host could still run VMs. The administrator has declared that these hosts are gone.
  await deps.confirmSiteOff(options.lostNodes, { actor: { name: options.by }, signal });
  await deps.restoreHold.untilEnded(signal);
  if (options.scan && (await deps.nodes(signal)).length > 0) {
    run.progress({ percent: null, message: 'scanning the object store for VM backups' });
    const scan = await enqueue(buildVmJob('vm.backup-scan', {}));
    const { objectStoreError } = VmBackupScanResultSchema.parse(await waitForJob(deps.queue, scan.job.id, signal));
    // Without a complete scan, a VM could be restored from an outdated backup.
    if (objectStoreError !== null)
      throw new AppError('SITE_RESTORE_INCOMPLETE', {
        message: `failed to scan the object store for VM backups: ${objectStoreError}`,
        hint: 'Fix the cause and retry, or add --no-scan to use only the backups that are already listed.',
      });
  }

  const inventory = await readVmInventory(deps, signal);
  requireLostNodes(inventory, options.lostNodes);
  const vms = inventory.vms.filter(
    ({ state }) => state === 'missing' || (state === 'deleted' && options.includeDeleted),
  );
  // Otherwise failover would try to start the HA VMs as soon as their empty pools are connected.
  for (const { record } of vms) if (record !== null) await deps.vms.markLost(record, signal);

  run.progress({ percent: null, message: 'connecting the storage pools to the new hosts' });
  for (const { place } of await deps.pools.known(signal))
    await deps.pools
      .reconnect({ name: place.name, nodes: inventory.reachableNodes }, signal)
      .then((warnings) => {
        for (const { message } of warnings) report.warn(message);
      })
      .catch((error: unknown) => {
        report.warn(`Storage pool ${place.name} is not available: ${toAppError(error).message}`);
      });
  await restoreAllContent(deps, restore);
  await restoreVms(deps, restore, vms);
  await deleteLostNodes(deps, restore);
  if (deps.config.files.backup) await enqueue(UPLOAD_JOB);
  return report.finish();
};

/** A node that this replica cannot reach may still send heartbeats to another replica. */
const waitForHeartbeatsToExpire = async ({ clock, config, nodes }: SiteDeps, { options, run }: Restore) => {
  const deadlineMs = clock.monotonic() + 4 * config.node.lease;
  for (;;) {
    const alive = (await nodes(run.signal)).find(({ name, isAlive }) => isAlive && options.lostNodes.includes(name));
    if (alive === undefined) return;
    if (clock.monotonic() > deadlineMs)
      throw new AppError('CONFLICT', {
        message: `host ${alive.name} was declared lost, but it still sends heartbeats`,
        hint: advice`Power off the host or repair its network, and run ${step('restore-site')} again.`,
      });
    run.progress({ percent: null, message: `waiting for the heartbeat of host ${alive.name} to expire` });
    await clock.sleep(500, run.signal);
  }
};

const restoreAllContent = (deps: SiteDeps, { run, report }: Restore): Promise<void> =>
  withContentBucket(deps, run.signal, async (bucket) => {
    for (const content of await listContent(deps, run.signal)) {
      if (await isAvailable(deps, content, run.signal)) continue;
      run.progress({ percent: null, message: `restoring ${content.kind} ${content.name}` });
      await report.track(content.kind, content.name, () => restoreContent(deps, { bucket, content }, run.signal));
    }
  });

/** Restores the VMs in start order. VMs without a record go last, so that the others keep their names and addresses. */
const restoreVms = async (deps: SiteDeps, restore: Restore, vms: readonly SiteVm[]): Promise<void> => {
  let finished = 0;
  const work = async (vm: SiteVm): Promise<void> => {
    const message = `restoring VM ${vm.name} (${finished} of ${vms.length} finished)`;
    restore.run.progress({ percent: Math.floor((100 * finished) / vms.length), message });
    await restore.report.track('VM', vm.name, () => restoreVm(deps, restore, vm));
    finished += 1;
  };
  const getSpec = ({ record, backup }: SiteVm) => record?.spec ?? { project: backup?.project ?? '', startOrder: 0 };
  for (const group of [vms.filter(({ record }) => record !== null), vms.filter(({ record }) => record === null)])
    await restoreInTurns(group, { getSpec, restore: work, signal: restore.run.signal });
};

const restoreVm = async (deps: SiteDeps, { options, run, report }: Restore, vm: SiteVm): Promise<void> => {
  const { name, backup } = vm;
  const context = { actor: { name: options.by }, signal: run.signal };
  if (vm.record === null && backup !== null) {
    const input = { id: backup.name, as: name, project: backup.project, start: false, copyFirst: options.copyFirst };
    const task = await deps.vms.restore(input, context).catch((error: unknown) => {
      if (options.fallbackPool === undefined) throw error;
      return deps.vms.restore({ ...input, pool: options.fallbackPool, ha: false }, context);
    });
    await waitForJob(deps.queue, task.jobId, run.signal);
    return report.warn(`VM ${name} was not started, because the cluster backup does not contain this VM.`);
  }
  if (vm.warning !== undefined) report.warn(vm.warning);
  const { jobId, changes } = await deps.vms.recover({ ...options, name, backup: backup?.name ?? null }, context);
  await waitForJob(deps.queue, jobId, run.signal);
  for (const change of changes) report.warn(change);
};

/** Deletes the lost nodes, which revokes their certificates. A node stays while it has the record of a VM. */
const deleteLostNodes = async (deps: SiteDeps, { options, run: { signal }, report }: Restore): Promise<void> => {
  const vms = await createVmsStore(deps.resources).read(signal);
  const mutation = toJobMutation(options.by, signal);
  for (const name of options.lostNodes.filter((node) => vms.find('node', node).length === 0))
    await deps.removeNode({ name, force: true, confirm: name }, mutation).catch((error: unknown) => {
      report.warn(`Host ${name} was not deleted: ${toAppError(error).message}`);
    });
};

/** Collects the outcome of each step in the job's log and result. */
const createReport = (run: JobRun) => {
  const restored = { file: 0, image: 0, VM: 0 };
  const warnings: string[] = [];
  const failures: string[] = [];
  return {
    warn: (message: string): void => {
      warnings.push(message);
      run.log(message, 'note');
    },
    track: async (kind: keyof typeof restored, name: string, restore: () => Promise<void>): Promise<void> => {
      try {
        await restore();
        restored[kind] += 1;
        run.log(`Restored ${kind} ${name}.`, 'note');
      } catch (error) {
        run.signal.throwIfAborted();
        failures.push(`${kind} ${name} (${toAppError(error).message})`);
        run.log(`Failed to restore ${failures.at(-1)}.`, 'err');
      }
    },
    finish: (): SiteRestoreResult => {
      const { file: files, image: images, VM: vms } = restored;
      if (failures.length === 0) return { files, images, vms, warnings: warnings.slice(0, MAX_REPORTED_WARNINGS) };
      const counts = `${pluralize(files, 'file')}, ${pluralize(images, 'image')} and ${pluralize(vms, 'VM')}`;
      throw new AppError('SITE_RESTORE_INCOMPLETE', {
        message: `restored ${counts}, but failed to restore ${formatNames(failures)}`,
        hint: advice`Read all errors and warnings with ${step('show-job-logs', run.id)}. Fix the causes, and run ${step('restore-site')} again.`,
      });
    },
  };
};
