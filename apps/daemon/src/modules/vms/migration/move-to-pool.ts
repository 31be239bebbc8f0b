/** The operation `storage.move-vms`, which migrates the disks of VMs to one storage pool, one VM at a time. */

import { MoveVmsInputSchema } from '@quorate/core/api/tasks';
import { UpdateVmInputSchema } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { pluralize } from '@quorate/core/text/format';
import { parseMessage } from '@quorate/kit/wire';
import { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { actAs, type Outcome, type Step } from '../../../platform/operations/definition';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JobQueue } from '../../jobs/service';
import type { VmsService } from '../service';

type MoveDeps = Pick<ServiceContext, 'operations'> & {
  readonly queue: Pick<JobQueue, 'jobs'>;
  readonly vms: Pick<VmsService['vms'], 'get' | 'migrate' | 'update'>;
};

// @stored operations/storage.move-vms
export const MoveSchema = MoveVmsInputSchema.extend({
  /** The position of the current VM in `vms`, and the job that migrates it. */
  index: z.number().int(),
  jobId: z.string().nullable(),
  /** The VMs that were not moved or did not get HA, each with the reason. */
  problems: z.array(z.object({ name: z.string(), reason: z.string() })),
});
type Move = z.infer<typeof MoveSchema>;

/** A migration of large local disks can take hours. */
const TIMEOUT_MS = 24 * 3_600_000;

export const registerMoveToPool = (deps: MoveDeps): void => {
  deps.operations.register<Move>({
    kind: 'storage.move-vms',
    group: 'vms',
    access: { role: 'operator', scope: 'vms' },
    schema: MoveSchema,
    request: async (input) => {
      const request = parseMessage(MoveVmsInputSchema, input, 'the input');
      return {
        title: `move of ${pluralize(request.vms.length, 'VM')} to ${request.pool}`,
        subject: { type: 'pool', name: request.pool },
        data: { ...request, index: 0, jobId: null, problems: [] },
      };
    },
    steps: { move: { title: 'moving the VMs', timeoutMs: TIMEOUT_MS, run: createMoveStep(deps) } },
    describe: ({ data: { index, vms, problems } }) => ({ percent: (100 * index) / vms.length, result: { problems } }),
  });
};

/** A VM that cannot be moved does not stop the others. The operation fails after the last one. */
const createMoveStep =
  (deps: MoveDeps): Step<Move>['run'] =>
  async ({ data, startedBy }, { signal }) => {
    const { index, problems } = data;
    const current = data.vms[index];
    if (current === undefined) return problems.length === 0 ? { kind: 'finish' } : toFailure(data);
    const { name } = current;
    const changes = { index: index + 1, jobId: null };
    try {
      const waiting = await moveVm(deps, { ...data, ...current }, actAs(startedBy, signal));
      return waiting ?? { kind: 'continue', step: 'move', changes, notes: [`Moved ${name}.`] };
    } catch (error) {
      signal.throwIfAborted();
      const { code, message: reason } = toAppError(error);
      // These errors say nothing about the VM, so the step is repeated.
      if (['NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE'].includes(code)) throw error;
      return { kind: 'continue', step: 'move', changes: { ...changes, problems: [...problems, { name, reason }] } };
    }
  };

const toFailure = ({ problems }: Move): Outcome<Move> => ({
  kind: 'fail',
  code: 'VM_STATE',
  message: `these VMs were not moved, or did not get HA: ${problems.map(({ name, reason }) => `${name} (${reason})`).join('; ')}`,
  hint: 'Fix the causes, and start the move again. It skips the VMs that have been moved.',
});

/** Starts or follows the migration of one VM. Returns null once the VM is in the pool, and throws if it cannot get there. */
const moveVm = async (
  { queue, vms }: MoveDeps,
  { name, pool, bytesPerSecond, acceptedDowntime, enablesHa, jobId }: Move & Move['vms'][number],
  context: AuditedMutationContext,
): Promise<Outcome<Move> | null> => {
  if (jobId === null) {
    const { status } = await vms.get(name, context.signal);
    // A previous leader may have started the migration without storing its job.
    if (status.task) return { kind: 'wait', detail: `${name} is busy` };
    if ([...status.disks, ...(status.unusedDisks ?? [])].some((disk) => disk.pool !== pool)) {
      const task = await vms.migrate({ name, pool, bytesPerSecond, acceptedDowntime }, context);
      const notes = task.warnings?.map(({ message }) => `${name}: ${message}`);
      return { kind: 'wait', detail: name, changes: { jobId: task.jobId }, notes };
    }
  } else {
    const { phase, error } = await queue.jobs.show(jobId, context.signal);
    if (!isJobSettled(phase)) return { kind: 'wait', detail: name };
    if (phase !== 'succeeded') throw new AppError('JOB_FAILED', { message: error?.message ?? 'its job was canceled' });
  }
  if (!enablesHa) return null;
  const { spec, status } = await vms.get(name, context.signal);
  if (spec.ha) return null;
  const edit = status.task ? null : await vms.update(UpdateVmInputSchema.parse({ name, spec: { ha: true } }), context);
  return { kind: 'wait', detail: name, changes: { jobId: edit?.jobId ?? jobId } };
};
