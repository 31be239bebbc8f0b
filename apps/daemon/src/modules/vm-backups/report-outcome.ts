/**
 * Stores the final states of backup and verification jobs in the VM's condition `BackedUp`, where the health check
 * `VM_BACKUP_FAILED` finds them. The job queue calls these functions however a job has ended.
 */
import type { SettledJob } from '@quorate/core/jobs/settled-job';
import { type Condition, withCondition } from '@quorate/core/resources/metadata';
import type { StatusUpdate } from '../../platform/resources/resource-status';
import type { VmReport, VmResource } from '../resources/definitions/vm';
import { BACKED_UP_CONDITION, sortVmBackups } from '../resources/definitions/vm-backup';
import { toSeries } from '../resources/definitions/vm-backup-index';
import type { BackupsDeps } from './deps';

type Outcome = Pick<Condition, 'status' | 'reason' | 'message'>;
/** Receives the reason of the failure that the condition reports, if any. Returns null to keep the condition. */
type Decide = (failure: string | undefined) => Outcome | null;

const VERIFICATION_FAILED = 'VerificationFailed';
/** The verification could not run to its end, so nothing is known about the backup. */
const VERIFICATION_INCOMPLETE = 'VerificationIncomplete';
const SUCCEEDED = { status: 'true', reason: 'BackupSucceeded', message: 'The latest backup succeeded.' } as const;

/** An unverified backup does not clear a failed verification, because that backup may have the same problem. */
export const onBackupSettled = (deps: Pick<BackupsDeps, 'clock' | 'vms'>, job: SettledJob, signal: AbortSignal) => {
  const decide: Decide = (failure) => {
    const hasFailedVerification = failure === VERIFICATION_FAILED || job.code === 'BACKUP_VERIFICATION_FAILED';
    if (job.phase === 'succeeded') return hasFailedVerification && job.payload['verify'] === false ? null : SUCCEEDED;
    return {
      status: 'false',
      reason: hasFailedVerification ? VERIFICATION_FAILED : 'BackupFailed',
      message: job.reason,
    };
  };
  return recordOutcome(deps, { job, decide }, signal);
};

/** Only the verification of a VM's latest backup counts. A success does not clear a failed backup. */
export const onVerificationSettled = async (deps: BackupsDeps, job: SettledJob, signal: AbortSignal): Promise<void> => {
  const series = toSeries({ id: String(job.payload['vmId']), project: String(job.payload['project']) });
  const backups = await deps.index.listSeries(series, signal);
  const verified = backups.find(({ name }) => name === job.payload['id']);
  // A copy has the date of its original.
  if (verified === undefined || sortVmBackups(backups)[0]?.takenAtMs !== verified.takenAtMs) return;
  const decide: Decide = (failure) => {
    if (job.phase === 'succeeded')
      return failure === VERIFICATION_FAILED || failure === VERIFICATION_INCOMPLETE ? SUCCEEDED : null;
    if (job.code === 'BACKUP_VERIFICATION_FAILED')
      return { status: 'false', reason: VERIFICATION_FAILED, message: job.reason };
    return failure === undefined ? { status: 'false', reason: VERIFICATION_INCOMPLETE, message: job.reason } : null;
  };
  await recordOutcome(deps, { job, decide }, signal);
};

/** A VM that has left the job's project is not changed. */
const recordOutcome = async (
  { vms, clock }: Pick<BackupsDeps, 'clock' | 'vms'>,
  { job: { payload }, decide }: { readonly job: SettledJob; readonly decide: Decide },
  signal: AbortSignal,
): Promise<void> => {
  const update: StatusUpdate<VmResource, VmReport> = (status, { value: { spec } }) => {
    if (spec.id !== payload['vmId'] || spec.project !== payload['project']) return status;
    const current = status.conditions.find(({ type }) => type === BACKED_UP_CONDITION);
    const outcome = decide(current?.status === 'false' ? current.reason : undefined);
    if (outcome === null) return status;
    const condition = { type: BACKED_UP_CONDITION, ...outcome };
    return { ...status, conditions: withCondition(status.conditions, condition, clock.now()) };
  };
  const found = (await vms.read(signal)).find('id', String(payload['vmId']));
  await vms.updateStatuses(new Map(found.map(({ name }) => [name, update])), signal);
};
