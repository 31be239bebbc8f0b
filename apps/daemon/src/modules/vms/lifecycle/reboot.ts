/**
 * Graceful reboot: an ACPI shutdown followed by a start. The VM gets a new QEMU process, so pending configuration
 * changes take effect.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { findBridgeProblem } from '@quorate/core/networks/nic-options';
import { advice, step } from '@quorate/core/steps/advice';
import { hasProcess } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import * as z from 'zod';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from '../state/deps';
import { requireReachable, type TaskHandler } from '../state/task-handler';
import type { ChangeHooks } from './changes';
import { definePowerJob } from './power-jobs';

/**
 * Checks that a VM can be rebooted.
 *
 * @throws AppError `NODE_UNREACHABLE`, or `VM_STATE` if the VM is not running.
 */
export const requireRebootable = async (
  { links }: VmsDeps,
  { spec, node }: VmRecord,
  signal: AbortSignal,
): Promise<void> => {
  const { vms } = await links.call({ node, call: vmCalls.list }, {}, { signal });
  if (hasProcess(vms.find(({ id }) => id === spec.id)?.state ?? 'stopped')) return;
  throw new AppError('VM_STATE', {
    message: `VM ${spec.name} cannot be rebooted because it is not running`,
    hint: advice`Start the VM with ${step('start-vm', spec.name)}.`,
  });
};

/** Throws `NODE_UNSCHEDULABLE` if the VM could not start again, for example because its network has a larger MTU now. */
export const requireUsableBridges = async (
  { networks }: VmsDeps,
  { spec, node }: VmRecord,
  signal: AbortSignal,
): Promise<void> => {
  if (spec.isolated || spec.nics.every(({ network }) => network.bridge === null)) return;
  const bridges = await networks.getBridges(node, { maxAgeMs: 0, signal });
  const problem =
    bridges === null
      ? 'did not report its network bridges'
      : spec.nics.map((nic) => findBridgeProblem(nic, bridges)).find(Boolean);
  if (!problem) return;
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `cannot reboot VM ${spec.name}, because host ${node} ${problem}`,
    hint: 'The VM keeps running. Configure the bridge on that host, or migrate the VM to another host first.',
  });
};

/** Creates the handler of reboot jobs. If the guest does not shut down in time, the job fails and the VM keeps running. */
export const createRebootHandler = (deps: VmsDeps, hooks: ChangeHooks): TaskHandler =>
  definePowerJob(deps, hooks, {
    kind: 'vm.reboot',
    shape: { waitMs: z.number() },
    plan: async ({ waitMs }, task) => {
      // An attempt of version 0.6.0 has already shut the guest down.
      if ((await task.readProgress())?.step === 'restarting') return { state: 'running', cause: 'reboot' };
      await requireReachable(task);
      return { state: 'stopped', waitMs, isForced: false, cause: 'reboot' };
    },
  });
