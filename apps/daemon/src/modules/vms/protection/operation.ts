/** The operation `vm.protect`, which carries out a plan with ordinary requests, one VM at a time. See DESIGN.md. */

import { createHash } from 'node:crypto';
import { DEFAULT_POLICY_CRON, vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import { UpdateVmInputSchema } from '@quorate/core/api/vms';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { getMembershipLabel, toMembershipChange } from '@quorate/core/resources/membership';
import { DowntimeSchema } from '@quorate/core/vms/downtime';
import * as z from 'zod';
import {
  actAs,
  type Operation,
  type OperationDefinition,
  type Outcome,
  type Step,
} from '../../../platform/operations/definition';
import { ALL_PROJECTS } from '../../../platform/rpc/project-scope';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JobQueue } from '../../jobs/service';
import type { VmBackupsModule } from '../../vm-backups/module';
import type { VmsService } from '../service';
import { isClusterError } from './plan';

export type OperationDeps = Pick<VmBackupsModule['services'], 'vmBackupPolicies' | 'vmBackups'> & {
  readonly queue: Pick<JobQueue, 'jobs'>;
  readonly vms: Pick<VmsService['vms'], 'get' | 'migrate' | 'setMetadata' | 'update'>;
};

// @stored operations/vm.protect
export const ProtectionSchema = z.object({
  /** Null if the VMs belong to several projects. */
  project: z.string().nullable(),
  zone: z.string(),
  bytesPerSecond: z.number().optional(),
  vms: z.array(
    z.object({
      name: z.string(),
      policy: z.string().nullable(),
      pool: z.string().nullable(),
      acceptedDowntime: DowntimeSchema.optional(),
      enablesHa: z.boolean(),
      backsUp: z.boolean(),
    }),
  ),
  /** The position in `vms` that the current step has reached, and the job that the step waits for. */
  index: z.number().int(),
  jobId: z.string().nullable(),
  problems: z.array(z.object({ name: z.string(), step: z.string(), reason: z.string() })),
});
export type Protection = z.infer<typeof ProtectionSchema>;
type Target = Protection['vms'][number];

/** A part of the protection. `start` returns the job to wait for, or null if the part is complete. */
type Part = {
  readonly title: string;
  applies(vm: Target): boolean;
  start(
    deps: OperationDeps,
    vm: Target & Pick<Protection, 'zone' | 'bytesPerSecond'>,
    context: AuditedMutationContext,
  ): Promise<{ readonly jobId: string | null; readonly warnings?: readonly { message: string }[] | undefined } | null>;
  describeResult(vm: Target): string;
};

/** The limit for one VM in one step. Copying large disks can take hours. */
const TIMEOUT_MS = 24 * 3_600_000;
const MAX_REASON_LENGTH = 500;

/** The quick parts come first. The backups come last, because their destination depends on where the disks are. */
const PARTS: Readonly<Record<string, Part>> = {
  schedule: {
    title: 'scheduling backups',
    applies: ({ policy }) => policy !== null,
    start: async ({ vmBackupPolicies, vms }, { name, policy, zone }, context) => {
      const fullName = policy ?? '';
      const label = getMembershipLabel('backup-policy', fullName);
      await vmBackupPolicies.get(fullName, context.signal).catch(async (error: unknown) => {
        if (!isAppError(error, 'NOT_FOUND')) throw error;
        const metadata = { name: fullName, project: (await vms.get(name, context.signal)).metadata.project };
        const spec = { selector: label, schedule: { cron: DEFAULT_POLICY_CRON, zone } };
        return vmBackupPolicies.create(vmBackupPolicyKind.createSchema.parse({ metadata, spec }), context);
      });
      await vms.setMetadata({ name, labels: toMembershipChange(label, true) }, context);
      return null;
    },
    describeResult: ({ name, policy }) => `Added ${name} to backup policy ${policy}.`,
  },
  move: {
    title: 'moving disks',
    applies: ({ pool }) => pool !== null,
    start: async ({ vms }, { name, pool, acceptedDowntime, bytesPerSecond }, context) => {
      const { status } = await getIdleVm(vms, name, context.signal);
      if ([...status.disks, ...(status.unusedDisks ?? [])].every((disk) => disk.pool === pool)) return null;
      return vms.migrate({ name, pool: pool ?? undefined, acceptedDowntime, bytesPerSecond }, context);
    },
    describeResult: ({ name, pool }) => `Moved ${name} to pool ${pool}.`,
  },
  'enable-ha': {
    title: 'enabling HA',
    applies: ({ enablesHa }) => enablesHa,
    start: async ({ vms }, { name }, context) => {
      const { spec } = await getIdleVm(vms, name, context.signal);
      return spec.ha ? null : vms.update(UpdateVmInputSchema.parse({ name, spec: { ha: true } }), context);
    },
    describeResult: ({ name }) => `Enabled HA for ${name}.`,
  },
  'back-up': {
    title: 'backing up',
    applies: ({ backsUp }) => backsUp,
    start: async ({ vmBackupPolicies, vmBackups }, { name }, context) => {
      const projects = ALL_PROJECTS;
      const coverage = await vmBackupPolicies.coverage({ vm: name, limit: 1, projects }, context.signal);
      const [policy] = coverage.vms[0]?.policies ?? [];
      const destination = policy && (await vmBackupPolicies.get(policy, context.signal)).spec.destination;
      return vmBackups.create({ vm: name, verify: true, ...destination }, context);
    },
    describeResult: ({ name }) => `Backed up ${name}.`,
  },
};

const listSteps = ({ vms }: Pick<Protection, 'vms'>): string[] =>
  Object.entries(PARTS).flatMap(([name, { applies }]) => (vms.some(applies) ? name : []));

export const getFirstStep = (data: Protection): string | undefined => listSteps(data)[0];

export const defineProtection = (deps: OperationDeps): OperationDefinition<Protection> => ({
  kind: 'vm.protect',
  group: 'project',
  access: { role: 'operator', scope: 'vms' },
  schema: ProtectionSchema,
  getProject: ({ data }) => data.project,
  steps: {
    ...Object.fromEntries(
      Object.entries(PARTS).map(([name, part]) => [
        name,
        { title: part.title, timeoutMs: TIMEOUT_MS, run: createStep(deps, part) },
      ]),
    ),
    report: { title: 'incomplete', timeoutMs: TIMEOUT_MS, run: async ({ data }) => toFailure(data) },
  },
  describe: ({ data, step }) => {
    const steps = [...listSteps(data), ...(step === 'report' ? [step] : [])];
    const percent = (100 * (steps.indexOf(step) + data.index / data.vms.length)) / steps.length;
    return { steps, percent, result: { problems: data.problems } };
  },
});

/** A previous leader may have started a job without storing it, so a step looks at a VM only while it has no job. */
const getIdleVm = async (vms: OperationDeps['vms'], name: string, signal: AbortSignal) => {
  const vm = await vms.get(name, signal);
  if (vm.status.task) throw new AppError('VM_BUSY', { message: `${name} is busy` });
  return vm;
};

/** A repeated run of a step sends the same idempotency key, and thus gets the job of the first run. */
const createContext = ({ id, step, data, startedBy }: Operation<Protection>, signal: AbortSignal) => ({
  ...actAs(startedBy, signal),
  idempotency: {
    seed: (label: string) => createHash('sha256').update(`${id}/${step}/${data.index}/${label}`).digest(),
    isRetry: true,
  },
});

/** The title already names a single VM. */
const toDetail = ({ vms }: Protection, name: string): string => (vms.length === 1 ? '' : name);

/** A VM that fails does not stop the others. The operation fails after its last step. */
const createStep =
  (deps: OperationDeps, part: Part): Step<Protection>['run'] =>
  async (operation, { signal }) => {
    const { data, step } = operation;
    const { jobId, problems } = data;
    const index = data.vms.findIndex((vm, position) => position >= data.index && part.applies(vm));
    const vm = data.vms[index];
    if (vm === undefined) return leaveStep(operation);
    const { name } = vm;
    const detail = toDetail(data, name);
    const next = { kind: 'continue', step, changes: { index: index + 1, jobId: null } } as const;
    // HA requires the move, whose failure is already known.
    if (step === 'enable-ha' && problems.some((problem) => problem.name === name && problem.step === 'move'))
      return next;
    try {
      if (jobId === null) {
        const job = await part.start(deps, { ...data, ...vm }, createContext(operation, signal));
        const notes = job?.warnings?.map(({ message }) => `${name}: ${message}`);
        if (job?.jobId) return { kind: 'wait', detail, changes: { index, jobId: job.jobId }, notes };
      } else {
        const { phase, error } = await deps.queue.jobs.show(jobId, signal);
        if (!isJobSettled(phase)) return { kind: 'wait', detail };
        if (phase !== 'succeeded') throw new AppError('JOB_FAILED', { message: error?.message ?? 'it was canceled' });
      }
      return { ...next, notes: [part.describeResult(vm)] };
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      if (isClusterError(error)) throw error;
      if (error.code === 'VM_BUSY' || error.code === 'CLUSTER_SHUTTING_DOWN')
        return { kind: 'wait', detail: `${name} is busy` };
      const problem = { name, step, reason: error.message.slice(0, MAX_REASON_LENGTH) };
      return { ...next, changes: { ...next.changes, problems: [...problems, problem] } };
    }
  };

const leaveStep = ({ data, step }: Operation<Protection>): Outcome<Protection> => {
  const steps = listSteps(data);
  const next = steps[steps.indexOf(step) + 1];
  if (next !== undefined) return { kind: 'continue', step: next, changes: { index: 0 } };
  // The last step may have succeeded, so a failure is reported by a step of its own.
  return data.problems.length === 0 ? { kind: 'finish' } : { kind: 'continue', step: 'report', changes: { index: 0 } };
};

const toFailure = (data: Protection): Outcome<Protection> => {
  const failures = data.problems.map(
    (problem) => `${PARTS[problem.step]?.title} failed for ${problem.name}: ${problem.reason}`,
  );
  return {
    kind: 'fail',
    code: 'VM_STATE',
    message: failures.join('; '),
    hint: 'Fix the causes, and protect the VMs again. What is complete is skipped.',
  };
};
