/** The API of the action Protect. See DESIGN.md. */
import type { Task } from '@quorate/core/api/tasks';
import { DEFAULT_POLICY_CRON } from '@quorate/core/api/vm-backup-policies';
import type { ProtectInput, ProtectionPlan } from '@quorate/core/api/vm-protection';
import { AppError } from '@quorate/core/errors/app-error';
import { hasPlannedChange, listProtectionProblems, withoutDowntime } from '@quorate/core/safety/describe-protection';
import { createTicks } from '@quorate/core/schedules/ticks';
import { pluralize } from '@quorate/core/text/format';
import { isMethodAccepted, toDowntime } from '@quorate/core/vms/downtime';
import type { Operations } from '../../../platform/operations/service';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { defineProtection, getFirstStep, type OperationDeps, type Protection } from './operation';
import { type PlanDeps, type PlanRequest, planProtection } from './plan';

export const createProtectionService = (
  deps: PlanDeps,
  { operations, ...services }: OperationDeps & { readonly operations: Operations },
) => {
  const protections = operations.register(defineProtection(services));
  return {
    /** Throws the errors of `planProtection`. */
    plan: (request: PlanRequest, signal: AbortSignal): Promise<ProtectionPlan> => planProtection(deps, request, signal),
    /**
     * Plans again, and starts the operation. The parts that are not possible become its first notes.
     *
     * @throws AppError `VM_STATE` if the plan changes nothing, `INVALID_INPUT`, `OPERATION_IN_PROGRESS`, and the errors
     *   of `plan`.
     */
    start: async (request: ProtectInput & PlanRequest, mutation: AuditedMutationContext): Promise<Task> => {
      const operation = await protections.start({ mutation, isSubjectPlanned: true }, async () => {
        // This rejects an unknown time zone.
        createTicks({ cron: DEFAULT_POLICY_CRON, zone: request.zone }, deps.clock.now());
        return toBeginning(request, await planProtection(deps, request, mutation.signal));
      });
      const { id, title, data } = operation;
      mutation.audit.change({ target: title, subject: { id, project: data.project }, after: { vms: data.vms } });
      return protections.toTask(operation);
    },
  };
};
export type ProtectionService = ReturnType<typeof createProtectionService>;

const toBeginning = (
  { confirmed, zone, bytesPerSecond, projects }: ProtectInput & PlanRequest,
  plan: ProtectionPlan,
) => {
  const accepted = new Map(confirmed.map(({ name, method }) => [name, method]));
  const planned = plan.vms.map((vm) =>
    isMethodAccepted(vm.ha.move?.method ?? 'live', accepted.get(vm.name)) ? vm : withoutDowntime(vm),
  );
  const notes = planned.flatMap(listProtectionProblems);
  const vms = planned.filter(hasPlannedChange).map(({ name, ha, backup }) => ({
    name,
    policy: backup.policy,
    pool: ha.move?.pool ?? null,
    acceptedDowntime: toDowntime(ha.move?.method ?? 'live'),
    enablesHa: ha.state === 'planned',
    backsUp: backup.isDue,
  }));
  const owners = [...new Set(planned.filter(hasPlannedChange).map((vm) => vm.project))];
  const project = owners.length === 1 ? (owners[0] ?? null) : null;
  if (owners.length > 1 && projects.isRestricted)
    throw new AppError('INVALID_INPUT', {
      message: 'the VMs belong to several projects, and one request cannot span two projects',
      hint: 'Protect the VMs of each project separately.',
    });
  const data: Protection = { project, zone, bytesPerSecond, vms, index: 0, jobId: null, problems: [] };
  const step = getFirstStep(data);
  if (step === undefined)
    throw new AppError('VM_STATE', {
      message: notes.length === 0 ? 'these VMs need no further protection' : notes.slice(0, 10).join(' '),
      hint: 'The plan shows the state of each VM.',
    });
  const only = vms.length === 1 ? vms[0]?.name : undefined;
  const subject = project === null ? null : ({ type: only ? 'vm' : 'project', name: only ?? project } as const);
  return { title: `protection of ${only ?? pluralize(vms.length, 'VM')}`, subject, data, step, notes };
};
