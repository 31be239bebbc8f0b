/** Reports the outcome of VM backup jobs, as events and in the status of the VM. */
import type { VmSpec } from '@quorate/core/compute/vm';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { type Condition, withCondition } from '@quorate/core/resources/metadata';
import type { StatusUpdate } from '../../../platform/resources/resource-status';
import type { JobRun } from '../../jobs/job-kind';
import type { VmReport, VmResource } from '../definitions/vm';
import { BACKED_UP_CONDITION } from '../definitions/vm-backup';
import { isRetryableVmJobError, VM_JOB_RETRY } from '../vm-job';
import type { BackupsDeps } from './deps';

const isFinalFailure = (error: AppError, run: JobRun): boolean =>
  !run.signal.aborted && (!isRetryableVmJobError(error) || run.attempt >= VM_JOB_RETRY.attempts);

const VERIFICATION_FAILED = 'VerificationFailed';
const SUCCEEDED = { status: 'true', reason: 'BackupSucceeded', message: 'The latest backup succeeded.' } as const;

type Subject = { readonly vm: Pick<VmSpec, 'id' | 'name' | 'project'>; readonly run: JobRun };
type Outcome = Pick<Condition, 'status' | 'reason' | 'message'>;

/**
 * Stores an outcome in the VM's status, where the health check `VM_BACKUP_FAILED` finds it. A VM that has left
 * the backup's project is not changed.
 *
 * @param decide - Learns whether a failed verification is being reported. Returns null to keep the current outcome.
 */
const recordOutcome = async (
  { vms, clock }: BackupsDeps,
  { vm, run }: Subject,
  decide: (hasFailedVerification: boolean) => Outcome | null,
): Promise<void> => {
  const update: StatusUpdate<VmResource, VmReport> = (status, { value: { spec } }) => {
    if (spec.id !== vm.id || spec.project !== vm.project) return status;
    const outcome = decide(status.conditions.some(({ reason }) => reason === VERIFICATION_FAILED));
    if (outcome === null) return status;
    const condition = { type: BACKED_UP_CONDITION, ...outcome };
    return { ...status, conditions: withCondition(status.conditions, condition, clock.now()) };
  };
  const found = (await vms.read(run.signal)).find('id', vm.id);
  await vms.updateStatuses(new Map(found.map(({ name }) => [name, update])), run.signal);
};

/** Never rejects, because the job must fail with its own error even if the status cannot be written. */
const recordFailure = (deps: BackupsDeps, subject: Subject, { code, message }: AppError): Promise<void> =>
  recordOutcome(deps, subject, (hasFailedVerification) => ({
    status: 'false',
    reason: hasFailedVerification || code === 'BACKUP_VERIFICATION_FAILED' ? VERIFICATION_FAILED : 'BackupFailed',
    message,
  })).catch(() => undefined);

/** Runs `work`, and records an event if it fails and the job will not be retried. */
export const reportFinalFailure = async <T>(
  { events }: BackupsDeps,
  { vm, run }: Subject,
  work: () => Promise<T>,
): Promise<T> =>
  work().catch((thrown: unknown) => {
    const error = toAppError(thrown);
    if (isFinalFailure(error, run))
      events.record({ type: 'vm.backup-failed', ...toVmSubject(vm), detail: `The VM backup failed: ${error.message}` });
    throw error;
  });

/**
 * Like `reportFinalFailure`, but also records the success or the final failure in the VM's status. An unverified backup
 * does not clear a failed verification, because that backup may have the same problem.
 */
export const reportBackupOutcome = async <T extends { readonly verification: object | null }>(
  deps: BackupsDeps,
  subject: Subject,
  work: () => Promise<T>,
): Promise<T> => {
  const result = await reportFinalFailure(deps, subject, work).catch(async (thrown: unknown) => {
    const error = toAppError(thrown);
    if (isFinalFailure(error, subject.run)) await recordFailure(deps, subject, error);
    throw error;
  });
  await recordOutcome(deps, subject, (hasFailed) => (hasFailed && result.verification === null ? null : SUCCEEDED));
  return result;
};

/** Like `reportBackupOutcome`, for the verification of a VM's latest backup. A success does not clear a failed backup. */
export const reportVerificationOutcome: typeof reportFinalFailure = async (deps, subject, work) => {
  const result = await reportFinalFailure(deps, subject, work).catch(async (thrown: unknown) => {
    const error = toAppError(thrown);
    if (error.code === 'BACKUP_VERIFICATION_FAILED') await recordFailure(deps, subject, error);
    throw error;
  });
  await recordOutcome(deps, subject, (hasFailed) => (hasFailed ? SUCCEEDED : null));
  return result;
};
