/** Handles the calls of root on this host, which arrive through `../local-socket.ts`. */
import { AppError } from '@quorate/core/errors/app-error';
import { localVmCalls } from '@quorate/core/vms/local-calls';
import type { AgentContext } from '../context';
import { interruptForForcedStop, stop } from './power';
import type { VmTable } from './table';

/** Neither failover nor a repeated desired state starts a VM that is `powered-off`. */
const STOPPED_LOCALLY = { state: 'powered-off', detail: 'root stopped the VM on its host', needsReport: true } as const;

export const registerLocalCalls = ({ handle }: Pick<AgentContext, 'handle'>, { change, get, list }: VmTable): void => {
  handle(localVmCalls.list, async () => ({
    vms: list().map((vm) => {
      const { name, ha, cpus, memoryBytes } = vm.record.spec;
      return { ...vm.status(), name, ha, cpus, memoryBytes };
    }),
  }));
  handle(localVmCalls.stop, async ({ id, waitMs, isForced }, { signal }) => {
    const vm = get(id);
    const options = { waitMs, isForced, exitState: STOPPED_LOCALLY };
    const isImmediate = isForced && waitMs === 0;
    // Only a replica can finish a migration, so the VM's lock is not available until then.
    if (vm.record.migration !== null && !isImmediate)
      throw new AppError('VM_BUSY', {
        message: `the migration of VM ${vm.record.spec.name} has not finished yet`,
        hint: 'To power off the VM anyway, use --force without --timeout.',
      });
    if (isForced) await interruptForForcedStop(vm, { ...options, fence: vm.record.fence });
    if (vm.record.migration === null)
      await change({ id, fence: null }, signal, (locked, lockSignal) => stop(locked, options, lockSignal));
    return {};
  });
};
