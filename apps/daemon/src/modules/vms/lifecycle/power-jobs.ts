/**
 * The jobs that only change a VM's desired power state and wait for the result. The API responds to a reboot with such
 * a job, and version 0.6.0 also enqueues them for a failover and for a drain.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { DesiredPower } from '@quorate/core/vms/change-result';
import type { TaskKindName } from '@quorate/core/vms/task-kinds';
import { createAlarm } from '@quorate/kit/alarm';
import type * as z from 'zod';
import { commit } from '../../../platform/store/txn';
import type { CommittingRun } from '../../jobs/job-kind';
import type { SpecChange, VmResource } from '../../resources/definitions/vm';
import { findTaskVm, type TaskPayload } from '../../resources/vm-job';
import { buildChange, continueReboot, findFailure, getOpenChange } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { getSilence, readCaches } from '../state/queries';
import {
  type CommittingTask,
  defineTaskHandler,
  endSupersededJob,
  type TaskHandler,
  withOutcome,
} from '../state/task-handler';
import { findVm, updateTaskRecord } from '../state/tasks';
import type { ChangeHooks } from './changes';

/** A node that falls silent does not change the VM's record, so the job also checks at this interval. */
const CHECK_INTERVAL_MS = 1_000;

type PowerJob<Shape extends z.ZodRawShape> = {
  readonly kind: TaskKindName;
  readonly shape: Shape;
  readonly plan: (payload: z.output<z.ZodObject<Shape>>, task: CommittingTask) => Promise<DesiredPower> | DesiredPower;
};

/** Builds the handler of such a job. Its commit replaces its task with the change, which then needs no job. */
export const definePowerJob = <Shape extends z.ZodRawShape>(
  deps: VmsDeps,
  { sendNow }: Pick<ChangeHooks, 'sendNow'>,
  { kind, shape, plan }: PowerJob<Shape>,
): TaskHandler => {
  const handler = defineTaskHandler(deps, {
    kind,
    shape,
    work: async (payload, task) => {
      await recordChange(deps, task, await plan(payload, task));
      sendNow(task.record.node);
      return 'done';
    },
  });
  return {
    ...handler,
    run: async (payload, run) => {
      const record = await findTaskVm(deps.store, payload, run.signal);
      if (record?.task?.jobId === run.id && record.task.isDone) return;
      if (record?.change?.request?.jobId !== run.id) await handler.run(payload, run);
      await run.commit();
      await waitForResult(deps, payload, run);
    },
  };
};

const recordChange = async (deps: VmsDeps, { record, run }: CommittingTask, power: DesiredPower): Promise<void> => {
  const { name } = record.spec;
  const { createdBy: by, createdAt: at } = await deps.queue.jobs.show(run.id, run.signal);
  const change = buildChange(await findVm(deps, name, run.signal), {
    id: run.id,
    power,
    request: { by, at, jobId: run.id },
  });
  const isStop = power.state === 'stopped' && power.cause !== 'reboot';
  await updateTaskRecord(deps, { name, run, ...(!run.isCommitted() && { apply: run.commit }) }, (current) => ({
    ...current,
    desired: isStop ? current.desired : 'running',
    change,
    task: current.task?.interrupted ?? null,
  }));
};

/** Throws the change's error, or a transient error while the node is silent, so that the job holds no worker. */
const waitForResult = async (deps: VmsDeps, { name, vmId }: TaskPayload, run: CommittingRun): Promise<void> => {
  const { signal } = run;
  const alarm = createAlarm(signal, deps.clock);
  using cleanup = new DisposableStack();
  cleanup.defer(deps.store.subscribe(({ before }) => before?.value.spec.id === vmId && alarm.ring()));
  for (;;) {
    const [vm] = (await readCaches(deps, signal)).find('id', vmId);
    const change = vm?.value.change;
    if (vm === undefined || change?.request?.jobId !== run.id) return endSupersededJob(name, run);
    if (await finishOldReboot(deps, vm, signal)) continue;
    if (change.state === 'applied') return;
    const failure = findFailure(change);
    if (failure !== null && (change.state === 'failed' || !vm.value.spec.ha)) {
      run.allowFailure('keep');
      throw toJobError(vm.name, change, failure);
    }
    if (getOpenChange(vm.value) === null) return endSupersededJob(name, run);
    const { node } = vm.value;
    if (getSilence(deps, node) !== null)
      throw new AppError('NODE_UNREACHABLE', { message: `host ${node} is not responding` });
    const message = change.power?.state === 'running' ? 'starting the VM' : 'waiting for the guest to shut down';
    run.progress({ percent: null, message });
    await alarm.sleep(CHECK_INTERVAL_MS);
    signal.throwIfAborted();
  }
};

/** A replica of version 0.6.0 stores the result of a reboot's stop without the start. Returns true if it has. */
const finishOldReboot = async (deps: VmsDeps, vm: VmResource, signal: AbortSignal): Promise<boolean> => {
  const record = continueReboot(vm.value);
  if (record === vm.value) return false;
  const { store } = deps;
  await commit(deps, { compares: [store.unchanged(vm.name, vm.modRevision)], then: [store.put(record)] }, { signal });
  return true;
};

const toJobError = (name: string, { power }: SpecChange, { code, message, hint }: NonNullable<SpecChange['error']>) => {
  const error = new AppError(isErrorCode(code) ? code : 'INTERNAL', { message, hint, data: { isFinal: true } });
  const hasShutDown = power?.state === 'running' && power.cause === 'reboot';
  return hasShutDown ? withOutcome(`VM ${name} was shut down, but has not started`, error) : error;
};
