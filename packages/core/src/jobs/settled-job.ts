/**
 * Decides what the final state of a job raises. The transaction that ends a job also stores a `SettledJob`, from which
 * the event and the health checks derive. See "Reporting outcomes" in the DESIGN.md of the daemon's jobs module.
 */
import * as z from 'zod';
import type { NewEvent, QuorateEvent } from '../events/event';
import { builtInRule } from './built-in-kinds';
import { getJobProject } from './job-access';
import type { JobRecord } from './job-record';

// @stored etcd/jobs/unreported etcd/jobs/failures
export const SettledJobSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  kind: z.string(),
  /** `stuck` means that the job has used all attempts, but is retried because it must finish or be undone. */
  phase: z.enum(['succeeded', 'failed', 'quarantined', 'stuck']),
  createdBy: z.string(),
  replica: z.string().nullable(),
  endedAtMs: z.number(),
  /** The payload fields that identify the job's resource. It is empty for a job that users define. */
  payload: z.record(z.string(), z.union([z.string(), z.boolean()])),
  /** The error code and the message of a job that did not succeed, or empty strings. */
  code: z.string(),
  reason: z.string(),
});
export type SettledJob = z.infer<typeof SettledJobSchema>;

type JobOrigin = Pick<JobRecord, 'kind' | 'createdBy'>;

const SUBJECT_FIELDS = ['id', 'name', 'policy', 'project', 'verify', 'vm', 'vmId'];
const MAX_FIELD_LENGTH = 200;
const MAX_REASON_LENGTH = 600;

const isSystemKind = (kind: string): boolean => builtInRule(kind)?.queue !== undefined;
const isClusterKind = (kind: string): boolean => isSystemKind(kind) && !builtInRule(kind)?.hasProject;
const isVmBackupKind = (kind: string): boolean => kind === 'vm.backup' || kind === 'vm.backup-verify';
const isScheduled = ({ createdBy }: JobOrigin): boolean => createdBy.startsWith('schedule:');

/**
 * Returns true if a job in this final phase must be reported. A success is reported if it can clear a health check. The
 * failed jobs of applications are not reported, because the application gets their result and may have millions.
 */
export const isReported = (job: JobOrigin, phase: SettledJob['phase']): boolean => {
  if (phase === 'quarantined' || phase === 'stuck' || isScheduled(job)) return true;
  return phase === 'failed' ? isSystemKind(job.kind) : isClusterKind(job.kind) || isVmBackupKind(job.kind);
};

/** Summarizes a job. Events need no scope, so the error message of a webhook or a command is replaced by its code. */
export const toSettledJob = (
  { kind, createdBy, replica, payload, error }: JobRecord,
  end: Pick<SettledJob, 'id' | 'phase' | 'endedAtMs'>,
): SettledJob => {
  const fields = (isSystemKind(kind) ? SUBJECT_FIELDS : []).flatMap((field) => {
    const value = payload[field];
    const isSmall = typeof value === 'boolean' || (typeof value === 'string' && value.length <= MAX_FIELD_LENGTH);
    return isSmall ? [[field, value] as const] : [];
  });
  const { code = '', message = '' } = error ?? {};
  return {
    v: 1,
    ...end,
    kind,
    createdBy,
    replica: replica ?? null,
    payload: Object.fromEntries(fields),
    code: code.slice(0, MAX_FIELD_LENGTH),
    reason: (isSystemKind(kind) ? message : code).slice(0, MAX_REASON_LENGTH),
  };
};

/** Returns the event for a job that did not succeed, or null. The event of a VM's job is part of the VM's history. */
export const toFailureEvent = (job: Omit<SettledJob, 'payload'> & Pick<JobRecord, 'payload'>): NewEvent | null => {
  const { id, kind, phase, payload, reason } = job;
  if (phase === 'succeeded') return null;
  const project = getJobProject(job);
  const name = project === null ? undefined : (payload['vm'] ?? payload['name'] ?? payload['policy']);
  const subject = { subject: String(name ?? kind), subjectId: payload['vmId']?.toString() ?? null, project };
  if (phase === 'stuck')
    return {
      type: 'job.stuck',
      ...subject,
      detail: `Job ${id} (${kind}) keeps failing and is still retried: ${reason}`,
    };
  const outcome = phase === 'failed' ? 'failed' : 'was quarantined';
  return isVmBackupKind(kind)
    ? { type: 'vm.backup-failed', ...subject, detail: `The VM backup failed: ${reason} (job ${id} ${outcome})` }
    : { type: 'job.failed', ...subject, detail: `Job ${id} (${kind}) ${outcome}: ${reason}` };
};

/** Returns true if `toFailureEvent` created the event for a webhook, a command or a custom job kind. */
export const isUserJobEvent = ({ type, subject, project }: QuorateEvent): boolean =>
  (type === 'job.failed' || type === 'job.stuck') && project === null && !isSystemKind(subject);

/**
 * Returns the recurring work that a job belongs to, for the health check `JOBS_FAILING`, which reports the work whose
 * latest job failed. A stuck job is its own work. Returns null if the job does not recur, or if another check covers
 * it.
 */
export const getRecurringWork = (job: SettledJob): string | null => {
  const { kind, createdBy, replica, payload } = job;
  if (job.phase === 'stuck') return job.id;
  if (isVmBackupKind(kind)) return null;
  if (isScheduled(job)) return createdBy.replace(/\/manual$/, '');
  return isClusterKind(kind) ? JSON.stringify([kind, replica, payload['id'] ?? null]) : null;
};

/** Returns true if no user requested the job, so that no user sees its result. */
export const isUnattended = (job: JobOrigin): boolean => isScheduled(job) || job.createdBy === 'quorate';
