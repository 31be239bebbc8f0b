/** Looks up a node's VMs by ID, and runs changes under each VM's lock. */

import { AppError } from '@quorate/core/errors/app-error';
import { chooseSignedVm, type SignedVm } from '@quorate/core/vms/signed-vm';
import type { VmSpec } from '@quorate/core/vms/vm';
import { withQemuOutput } from './active-run';
import type { VmContext } from './deps';
import { ManagedVm } from './managed-vm';

/** A VM's ID, and the fencing token of the job attempt that wants to change the VM. */
export type Fenced = { readonly id: string; readonly fence: string };
/**
 * Like `Fenced`. The token is null for an operation that only reads the VM, and that must not invalidate a job that
 * changes it.
 */
export type MaybeFenced = { readonly id: string; readonly fence: string | null };
export type VmTable = ReturnType<typeof createVmTable>;

/** Puts a signed copy into the VM's record, unless the record has a newer one. The next write of the record stores it. */
export const acceptSigned = (vm: ManagedVm, received: SignedVm | undefined): void => {
  const signed = chooseSignedVm(vm.record.signed, received);
  if (signed !== vm.record.signed) vm.record = { ...vm.record, signed };
};

/**
 * Creates the table of VMs.
 *
 * @param settle - Fetches and applies the verdict on a VM's unfinished migration.
 */
export const createVmTable = (
  context: VmContext,
  vms: Map<string, ManagedVm>,
  settle: (vm: ManagedVm, signal: AbortSignal) => Promise<void>,
) => {
  const notFoundError = (id: string): AppError =>
    new AppError('NOT_FOUND', { message: `VM ${id} does not exist on this host` });
  const find = (id: string): ManagedVm | undefined => (vms.get(id)?.isStored === true ? vms.get(id) : undefined);
  const get = (id: string): ManagedVm => {
    const vm = find(id);
    if (vm === undefined) throw notFoundError(id);
    return vm;
  };
  /**
   * Runs `work` under the VM's lock. If `spec` is given, the VM does not have to exist yet. Throws `NOT_FOUND`,
   * `JOB_LEASE_LOST`, or `VM_BUSY` during a migration.
   */
  const change = async <T>(
    { id, fence, spec, signed }: MaybeFenced & { readonly spec?: VmSpec; readonly signed?: SignedVm | undefined },
    signal: AbortSignal,
    work: (vm: ManagedVm, signal: AbortSignal) => Promise<T>,
  ) => {
    if (spec !== undefined && spec.id !== id)
      throw new AppError('INTERNAL', {
        message: `the specification of VM ${spec.name} does not match the VM ID ${id}`,
      });
    const existing = find(id);
    if (existing?.record.migration) await settle(existing, signal).catch(() => undefined);
    if (spec !== undefined && !vms.has(id)) {
      const stopped = {
        state: 'stopped',
        since: new Date(context.clock.now()).toISOString(),
        detail: null,
        needsReport: false,
      } as const;
      vms.set(
        id,
        new ManagedVm(
          context,
          { v: 1, spec, fence: context.records.lastFence(id), run: null, ...stopped, migration: null },
          false,
        ),
      );
    }
    const vm = vms.get(id);
    if (vm === undefined) throw notFoundError(id);
    try {
      return await vm.withLock(fence, signal, (lockSignal) => {
        if (spec === undefined && !vm.isStored) throw notFoundError(id);
        if (vm.record.migration !== null)
          throw new AppError('VM_BUSY', {
            message: `the migration of VM ${vm.record.spec.name} has not finished yet`,
            data: { isFinal: false },
          });
        acceptSigned(vm, signed);
        return withQemuOutput(vm, () => work(vm, lockSignal));
      });
    } finally {
      if (!vm.isStored && vm.isIdle) vms.delete(id);
    }
  };
  return { find, get, change, list: (): ManagedVm[] => [...vms.values()].filter(({ isStored }) => isStored) };
};
