/** Runs VM backup policies. A job enqueues one backup job for each VM, and a reconciler counts their results. */
import type { Job } from '@quorate/core/api/jobs';
import { VM_BACKUP_KIND } from '@quorate/core/api/vm-backups';
import { isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { getBudget } from '@quorate/core/projects/budgets';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import { FullNameSchema } from '@quorate/core/vms/vm';
import * as z from 'zod';
import { startReconciler } from '../../../platform/resources/reconciler';
import type { StatusUpdate } from '../../../platform/resources/resource-status';
import type { CommittingRun } from '../../jobs/job-kind';
import { readBudgetedProject } from '../../resources/admission/record-budgets';
import type { VmResource } from '../../resources/definitions/vm';
import { toSeries } from '../../resources/definitions/vm-backup-index';
import type { PolicyRecord, PolicyResource, RunReport } from '../../resources/definitions/vm-backup-policy';
import { buildVmJob } from '../../resources/vm-job';
import type { PoliciesDeps } from './deps';

export const POLICY_RUN_KIND = 'vm.backup-policy';
export const PolicyRunPayloadSchema = z.object({ policy: FullNameSchema, isManual: z.boolean().default(false) });

const JOBS_PER_BATCH = 50;
const MAX_FAILURES = 20;
const MAX_MESSAGE_LENGTH = 300;
/** A check reads every pending job, so a large run is checked less often. */
const CHECK_DELAY_MS = { atLeast: 1_000, perJob: 20 };

/** Returns the VMs whose labels match the selector. */
export const selectVms = (vms: readonly VmResource[], selector: string | undefined): VmResource[] => {
  const matches = compileSelector(selector);
  return vms.filter(({ metadata }) => matches(metadata.labels));
};

/** Returns the VMs that a policy backs up: those of its own project that match its selector. */
export const selectPolicyVms = (vms: readonly VmResource[], { project, spec }: PolicyRecord): VmResource[] =>
  selectVms(vms, spec.selector).filter(({ metadata }) => metadata.project === project);

/**
 * Returns the number of waiting jobs that scheduled backups may add to the budget `waitingJobs`: one for each VM and
 * policy, and the budget again, because deletions and retries can exceed it. The unique keys alone are no bound,
 * because the jobs of a deleted policy stay.
 */
const readJobReserve = async ({ resources, store, vms }: PoliciesDeps, project: string, signal: AbortSignal) => {
  const budget = getBudget(await readBudgetedProject(resources, project, signal), 'waitingJobs');
  const vmCount = (await vms.read(signal)).all().filter(({ metadata }) => metadata.project === project).length;
  const policyCount = (await store.read(signal)).all().filter(({ value }) => value.project === project).length;
  return budget + vmCount * policyCount;
};

/** Runs the job `vm.backup-policy`. A repeated attempt enqueues no backup twice. */
export const runPolicy = async (
  deps: PoliciesDeps,
  { policy: name, isManual }: z.output<typeof PolicyRunPayloadSchema>,
  { id, log, signal, commit }: CommittingRun,
) => {
  const { budgets, clock, generation, queue, store, vms } = deps;
  const policy = await store.get(name, signal);
  if (policy === null || (policy.value.spec.isPaused && !isManual)) return { enqueued: 0 };
  const startedAt = new Date(clock.now()).toISOString();
  const { destination, retention, verify } = policy.value.spec;
  // The backups of a manual run do not belong to the policy, so that they cannot displace its scheduled backups.
  const by = isManual ? (await queue.jobs.show(id, signal)).createdBy : `policy:${name}`;
  const settings = JSON.parse(
    JSON.stringify({ ...destination, verify, ...(!isManual && { policy: name, retention }) }),
  );
  const { project } = policy.value;
  const reserve = isManual ? 0 : await readJobReserve(deps, project, signal);
  const enqueueBackup = async ({ name: vm, value: { spec, task } }: VmResource): Promise<string[]> => {
    const isCreating = task?.isDone === false && hasTaskTrait(task.kind, 'createsVm');
    // The original of a clone has the same task as the clone, but its node has reported it.
    if (isCreating && vms.cache.status(vm).report === null) return [];
    // The run must not adopt a job that a restore has made obsolete.
    const uniqueKey = `${name}/${isManual ? 'manual' : 'scheduled'}/${spec.id}/${generation}`;
    const request = { ...buildVmJob(VM_BACKUP_KIND, { ...settings, vm, ...toSeries(spec) }), uniqueKey };
    const idempotencyKey = `${id}-${spec.id}`;
    const { job } = await queue.jobFactory.enqueue(request, { by, idempotencyKey, reserve, signal });
    log(`job ${job.id} backs up VM ${vm}`);
    return [job.id];
  };
  const selected = selectPolicyVms((await vms.read(signal)).all(), policy.value);
  // Without this charge, frequent policies could create jobs at any rate.
  if (project !== DEFAULT_PROJECT && selected.length > 0) {
    const activity = isManual ? 'manual-backups' : 'scheduled-backups';
    await budgets.chargeJobs({ project, activity, count: selected.length }, signal);
  }
  await commit();
  const pendingJobIds = (await mapInBatches(selected, enqueueBackup)).flat();
  const report = { jobId: id, startedAt, succeeded: 0, failed: 0, failures: [], pendingJobIds };
  const observedGeneration = policy.metadata.generation;
  await store.updateStatuses(new Map([[name, (status) => ({ ...status, report, observedGeneration })]]), signal);
  return { enqueued: pendingJobIds.length };
};

/** Starts the reconciler that copies the results of backup jobs to the status of their policy. */
export const startRunTracker = (deps: PoliciesDeps): void => {
  const { store } = deps;
  const tracked = new Set<string>();
  const request = startReconciler(deps, {
    name: 'vm-backup-policies',
    reconcile: async (name, signal) => {
      await collectResults(deps, name, signal);
      const pending = store.cache.status(name).report?.pendingJobIds.length ?? 0;
      if (pending > 0) return Math.max(CHECK_DELAY_MS.atLeast, pending * CHECK_DELAY_MS.perJob);
      tracked.delete(name);
      return undefined;
    },
  });
  store.subscribe(({ name }) => {
    // The reconciler's own writes must not shorten its delay.
    if (!tracked.has(name)) request(name);
    tracked.add(name);
  });
};

const collectResults = async ({ queue, store }: PoliciesDeps, name: string, signal: AbortSignal): Promise<void> => {
  const { report } = (await store.read(signal)).status(name);
  /** The finished jobs by ID. The value is null for a job that was deleted. */
  const finished = new Map<string, Job | null>();
  await mapInBatches(report?.pendingJobIds ?? [], async (jobId) => {
    const job = await queue.jobs
      .show(jobId, signal)
      .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));
    if (job === null || isJobSettled(job.phase)) finished.set(jobId, job);
  });
  if (finished.size === 0) return;
  const update: StatusUpdate<PolicyResource, RunReport> = (status) => ({
    ...status,
    report: status.report && withResults(status.report, finished),
  });
  await store.updateStatuses(new Map([[name, update]]), signal);
};

/** Counts only the jobs that are still pending in the report, because several replicas report the same results. */
const withResults = (report: RunReport, finished: ReadonlyMap<string, Job | null>): RunReport => {
  const jobIds = report.pendingJobIds.filter((jobId) => finished.has(jobId));
  const failures = jobIds.flatMap((jobId) => {
    const job = finished.get(jobId);
    if (job?.phase === 'succeeded') return [];
    const message = job?.error?.message ?? 'the backup job was canceled or deleted';
    return [{ vm: String(job?.payload['vm'] ?? '(unknown)'), jobId, message: message.slice(0, MAX_MESSAGE_LENGTH) }];
  });
  return {
    ...report,
    succeeded: report.succeeded + jobIds.length - failures.length,
    failed: report.failed + failures.length,
    failures: [...report.failures, ...failures].slice(0, MAX_FAILURES),
    pendingJobIds: report.pendingJobIds.filter((jobId) => !finished.has(jobId)),
  };
};

const mapInBatches = async <T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> => {
  const results: R[] = [];
  for (let offset = 0; offset < items.length; offset += JOBS_PER_BATCH)
    results.push(...(await Promise.all(items.slice(offset, offset + JOBS_PER_BATCH).map(map))));
  return results;
};
