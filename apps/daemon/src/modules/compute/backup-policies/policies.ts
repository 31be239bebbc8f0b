/** The API operations on VM backup policies. A policy and its schedule are always written in one transaction. */
import { isDeepStrictEqual } from 'node:util';
import type {
  CreateVmBackupPolicyInput,
  SavedVmBackupPolicy,
  UpdateVmBackupPolicyInput,
  VmBackupPolicy,
  VmBackupPolicySpec,
} from '@quorate/core/api/vm-backup-policies';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getProjectOf } from '@quorate/core/resources/names';
import { createTicks } from '@quorate/core/schedules/ticks';
import { withTimeout } from '@quorate/kit/abort';
import { keys } from '../../../platform/store/keys';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { admitToProject, requireFreeShare } from '../admission/admission';
import { getScheduleName, type PolicyRecord, type PolicyResource, toPolicyRun } from '../definitions/vm-backup-policy';
import { buildVmJob, isRetryableVmJobError } from '../vm-job';
import type { PoliciesDeps } from './deps';
import { POLICY_RUN_KIND, selectPolicyVms } from './runs';

/** The health checks evaluate every policy against every VM. */
const MAX_POLICIES = 100;
const MAX_LISTED_VMS = 50;
/** Clients wait a minute for the response. */
const CHECK_TIMEOUT_MS = 25_000;

/** Returns the policy to store, or throws to reject the request. It runs again after a concurrent change. */
type PlanPolicy = (found: PolicyResource | null) => Pick<PolicyRecord, 'metadata' | 'spec'>;
type SaveRequest = { readonly name: string; readonly plan: PlanPolicy; readonly skipsCheck?: boolean };

/** Creates the operations. Those that name an existing policy throw `NOT_FOUND`. */
export const createPolicies = (deps: PoliciesDeps) => {
  const { queue, store } = deps;
  return {
    list: async (signal: AbortSignal) => ({
      policies: (await readCaches(deps, signal)).all().map((policy) => toApiPolicy(deps, policy)),
    }),
    get: (name: string, signal: AbortSignal) => getPolicy(deps, name, signal),
    /** Throws `CONFLICT`, `INVALID_INPUT`, `QUOTA_EXCEEDED`, and the errors of the destination check. */
    create: ({ name, spec, ...metadata }: CreateVmBackupPolicyInput, mutation: AuditedMutationContext) => {
      const plan: PlanPolicy = (found) => {
        if (found !== null)
          throw new AppError('CONFLICT', {
            message: `VM backup policy ${name} already exists`,
            hint: `Choose a different name, or change the policy with "quorate vm backup policy set ${name}".`,
          });
        if (store.cache.all().length >= MAX_POLICIES)
          throw new AppError('QUOTA_EXCEEDED', {
            message: `the limit of ${MAX_POLICIES} VM backup policies has been reached`,
            hint: 'Delete a policy. One policy can select many VMs by label.',
          });
        requireFreeShare(store.cache.all(), {
          project: getProjectOf(name),
          clusterLimit: MAX_POLICIES,
          nouns: 'VM backup policies',
        });
        return { spec, metadata: { ...metadata, createdBySet: mutation.actor.manifestSet } };
      };
      return savePolicy(deps, { name, plan }, mutation);
    },
    /** Throws `CONFLICT` for an outdated version, `INVALID_INPUT`, and the errors of the destination check. */
    update: ({ name, spec, resourceVersion }: UpdateVmBackupPolicyInput, mutation: AuditedMutationContext) => {
      const changes = Object.fromEntries(Object.entries(spec).filter(([, value]) => value !== undefined));
      const plan: PlanPolicy = (found) => {
        const { value, metadata } = found ?? throwNotFound(name);
        if (resourceVersion !== undefined && resourceVersion !== metadata.resourceVersion)
          throw new AppError('CONFLICT', {
            message: `VM backup policy ${name} was changed by another request`,
            hint: 'Review the current policy, and repeat your change.',
          });
        return { ...value, spec: { ...value.spec, ...changes } };
      };
      // A user must be able to pause a policy whose destination is unavailable.
      return savePolicy(deps, { name, plan, skipsCheck: isDeepStrictEqual(changes, { isPaused: true }) }, mutation);
    },
    /** Deletes a policy, even an unreadable one, and its schedule. The policy's backups are kept. */
    remove: async (name: string, { audit, idempotency, signal }: AuditedMutationContext) => {
      const cache = await store.read(signal);
      const found = cache.get(name);
      audit.change({ target: name, before: found?.value.spec ?? null });
      if (found === undefined && !cache.unreadable().includes(name))
        return idempotency.isRetry ? { name } : throwNotFound(name);
      const then = [...store.remove(name), { kind: 'delete', key: keys.schedule(getScheduleName(name)) } as const];
      const compares = found === undefined ? [] : [store.unchanged(name, found.modRevision)];
      if ((await commit(deps, { compares, then }, { signal })).ok || (await store.get(name, signal)) === null)
        return { name };
      throw new AppError('CONFLICT', { message: `VM backup policy ${name} was changed by another request` });
    },
    /** Enqueues a manual run, even if the policy is paused. */
    run: async (name: string, { actor, audit, idempotency, signal }: AuditedMutationContext) => {
      audit.change({ target: name });
      if ((await store.get(name, signal)) === null) throwNotFound(name);
      const request = buildVmJob(POLICY_RUN_KIND, { policy: name, isManual: true });
      const idempotencyKey = idempotency.seed(POLICY_RUN_KIND).toString('hex');
      const { job } = await queue.jobFactory.enqueue(request, { by: actor.name, idempotencyKey, signal });
      return { name, jobId: job.id };
    },
  };
};

const throwNotFound = (name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `VM backup policy ${name} does not exist`,
    hint: 'Run "quorate vm backup policy list" to list the policies.',
    data: { name },
  });
};

const readCaches = async ({ store, vms }: PoliciesDeps, signal: AbortSignal) =>
  (await Promise.all([store.read(signal), vms.read(signal)]))[0];

const getPolicy = async (deps: PoliciesDeps, name: string, signal: AbortSignal): Promise<VmBackupPolicy> =>
  toApiPolicy(deps, (await readCaches(deps, signal)).get(name) ?? throwNotFound(name));

/** Throws `INVALID_INPUT` for an invalid cron expression or time zone. */
const findNextRunMs = ({ schedule }: VmBackupPolicySpec, nowMs: number) => createTicks(schedule, nowMs).next(nowMs);

const toApiPolicy = ({ clock, store, vms }: PoliciesDeps, { metadata, value }: PolicyResource): VmBackupPolicy => {
  const { spec } = value;
  const selected = selectPolicyVms(vms.cache.all(), value);
  const nextRunMs = spec.isPaused ? null : findNextRunMs(spec, clock.now());
  const { report } = store.cache.status(metadata.name);
  const status = {
    vmCount: selected.length,
    vms: selected.slice(0, MAX_LISTED_VMS).map(({ name }) => name),
    nextRunAt: nextRunMs === null ? null : new Date(nextRunMs).toISOString(),
    lastRun: report && toPolicyRun(report),
  };
  return { metadata, spec, status };
};

/** Throws the errors of the check. A temporary error becomes `CONFLICT`, because clients would retry it on every replica. */
const requireUsableDestination = async (
  deps: PoliciesDeps,
  { name, spec }: Pick<PolicyRecord, 'name' | 'spec'>,
  signal: AbortSignal,
): Promise<void> => {
  const deadline = withTimeout(signal, CHECK_TIMEOUT_MS);
  await deps.checkDestination(spec.destination, getProjectOf(name), deadline).catch((thrown: unknown) => {
    signal.throwIfAborted();
    const error = toAppError(thrown);
    if (!deadline.aborted && !isRetryableVmJobError(error)) throw error;
    throw new AppError('CONFLICT', {
      message: `the policy was not saved, because its destination ${deadline.aborted ? 'did not respond' : `is unavailable: ${error.message}`}`,
      hint: 'Check that the nodes can reach the destination, or choose another destination.',
    });
  });
};

const savePolicy = async (
  deps: PoliciesDeps,
  { name, plan, skipsCheck }: SaveRequest,
  mutation: AuditedMutationContext,
): Promise<SavedVmBackupPolicy> => {
  const { clock, store } = deps;
  const { audit, idempotency, signal } = mutation;
  audit.change({ target: name });
  const requestId = idempotency.seed('save VM backup policy').readBigUInt64BE(0).toString();
  await store.read(signal);
  for (;;) {
    const found = await store.get(name, signal);
    const old = found?.value;
    if (old?.requestId === requestId) break;
    const planned = plan(found);
    const admission = await admitToProject(deps.resources, { project: getProjectOf(name) }, signal);
    const { spec } = planned;
    if (findNextRunMs(spec, clock.now()) === null)
      throw new AppError('INVALID_INPUT', {
        message: 'this policy would never run, because no date matches its cron expression',
        hint: 'Check the day and month fields of the cron expression.',
      });
    if (!skipsCheck) await requireUsableDestination(deps, { name, spec }, signal);
    audit.change({ before: old?.spec ?? null, after: spec });
    const continues =
      old?.spec.isPaused === false &&
      old.spec.selector === spec.selector &&
      isDeepStrictEqual(old.spec.schedule, spec.schedule);
    const record: PolicyRecord = {
      ...planned,
      v: 1,
      name,
      requestId,
      activeSinceMs: continues ? old.activeSinceMs : clock.now(),
    };
    const schedule = await planScheduleWrite(deps, record, mutation);
    const compares = [store.unchanged(name, found?.modRevision ?? 0n), schedule.compare, ...admission.compares];
    if ((await commit(deps, { compares, then: [store.put(record), schedule.op] }, { signal })).ok) break;
  }
  const policy = await getPolicy(deps, name, signal);
  const warning = { code: 'NO_MATCHING_VMS', message: `No VM matches the selector of policy ${name} yet.` };
  return policy.status.vmCount === 0 ? { ...policy, warnings: [warning] } : policy;
};

/** Builds the write of a policy's schedule. Throws `CONFLICT` if a user's schedule has the same name. */
const planScheduleWrite = async (
  { clock, stores: { schedules } }: PoliciesDeps,
  { name: policy, spec, activeSinceMs, requestId }: PolicyRecord,
  { actor, signal }: AuditedMutationContext,
) => {
  const name = getScheduleName(policy);
  const found = await schedules.find(name, signal);
  const old = found?.stored?.value;
  if (old !== undefined && old.job.kind !== POLICY_RUN_KIND)
    throw new AppError('CONFLICT', {
      message: `policy ${policy} needs the schedule name ${name}, which is already in use`,
      hint: 'Choose a different name for the policy, or delete that schedule.',
    });
  const { kind, payload, queue, priority } = buildVmJob(POLICY_RUN_KIND, { policy });
  const initial = { createdAtMs: Math.round(clock.now()), createdBy: actor.name, last: null, missedTicks: 0 };
  return schedules.buildGuard(found?.modRevision ?? 0n, {
    ...(old ?? initial),
    v: 1,
    name,
    timing: spec.schedule,
    job: { kind, payload, queue, priority },
    missed: 'once',
    overlap: 'skip',
    isPaused: spec.isPaused,
    edit: requestId,
    doneMs: Math.max(old?.doneMs ?? 0, activeSinceMs),
    problem: null,
  });
};
