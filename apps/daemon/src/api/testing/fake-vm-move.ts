/** Renames and moves the VMs of the fake VM service. Only a VM that is not stopped blocks a move. */

import type { PlanVmMoveInput, VmMovePlan } from '@quorate/core/api/vm-move';
import { type Vm, type VmChange, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { failed } from '@quorate/core/plans/check';
import { addUsage, NO_USAGE } from '@quorate/core/projects/project-limits';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { toBytes } from '@quorate/core/resources/size';
import { alreadyExistsError, requireUnchanged } from '../../modules/resources/api/writer';
import type { ApiServices } from '../../platform/rpc/services';
import { withChanges } from './fake-vm-edit';

type Store = {
  readonly all: () => readonly Vm[];
  readonly get: (name: string) => Vm;
  readonly set: (name: string, vm: Vm | null) => void;
  readonly put: (vm: Vm) => VmChange;
};

const NO_LIMITS = { vms: null, cpus: null, memoryBytes: null, diskBytes: null };

const planMove = ({ metadata, spec, status }: Vm, { toProject, newName, nics }: PlanVmMoveInput): VmMovePlan => {
  const { fullName: name, project, resourceVersion } = metadata;
  const usage = addUsage(NO_USAGE, { vms: 1, cpus: spec.cpus, memoryBytes: toBytes(spec.memory) });
  const notStopped = {
    id: 'VM_STATE',
    ...failed(
      `VM ${name} must be stopped before you can move it to another project`,
      `Stop the VM with "quorate vm stop ${name}".`,
    ),
  };
  return {
    name,
    newName: toFullName(newName ?? metadata.name, toProject),
    fromProject: project,
    toProject,
    resourceVersion,
    nics: status.nics.map(({ slot, network, address, forwards }) => {
      const before = { network, address, vlan: null, forwards };
      const target = nics?.find((nic) => nic.slot === slot)?.network ?? getLocalName(network);
      return { slot, before, after: { ...before, network: toFullName(target, toProject) } };
    }),
    securityGroups: { removed: [], added: [] },
    loadBalancers: { removed: [], added: [] },
    quotas: [
      { project, before: usage, after: NO_USAGE, limits: NO_LIMITS },
      { project: toProject, before: NO_USAGE, after: usage, limits: NO_LIMITS },
    ],
    backups: { count: 0, latestAt: null },
    backupPolicies: { removed: [], added: [] },
    backupSchedules: [],
    notes: [],
    blockers: status.pid === null ? [] : [notStopped],
  };
};

export const fakeRenameOperations = ({
  all,
  get,
  set,
  put,
}: Store): Pick<ApiServices['vms'], 'rename' | 'planMove' | 'move'> => {
  const rename = (vm: Vm, fullName: string, resourceVersion: string | undefined): VmChange => {
    requireUnchanged(vmKind, { name: vm.metadata.fullName, metadata: vm.metadata }, { resourceVersion });
    if (all().some(({ metadata }) => metadata.fullName === fullName && metadata.id !== vm.metadata.id))
      throw alreadyExistsError(vmKind, fullName);
    set(vm.metadata.fullName, null);
    return { ...put({ ...vm, metadata: { ...vm.metadata, name: getLocalName(fullName), fullName } }), jobId: null };
  };
  return {
    rename: async ({ name, newName, resourceVersion }) => rename(get(name), newName, resourceVersion),
    planMove: async (input) => planMove(get(input.name), input),
    move: async (input) => {
      const vm = get(input.name);
      const { newName, nics, blockers } = planMove(vm, input);
      if (blockers[0] !== undefined) throw new AppError('VM_STATE', { message: blockers[0].detail });
      const moved = vm.status.nics.map((nic, index) => ({
        ...nic,
        network: nics[index]?.after?.network ?? nic.network,
      }));
      const metadata = { ...vm.metadata, project: input.toProject };
      return rename(withChanges({ ...vm, metadata }, { status: { nics: moved } }), newName, input.resourceVersion);
    },
  };
};

const rejectUnknownVm = ({ node, id }: { readonly node: string; readonly id: string }) =>
  Promise.reject(new AppError('NOT_FOUND', { message: `node ${node} has no VM with the ID ${id}` }));

/** The operations of a cluster that has no unmanaged VMs. */
export const FAKE_UNMANAGED_OPERATIONS: Pick<ApiServices['vms'], `${'list' | 'adopt' | 'discard'}Unmanaged`> = {
  listUnmanaged: async () => ({ items: [] }),
  adoptUnmanaged: rejectUnknownVm,
  discardUnmanaged: rejectUnknownVm,
};
