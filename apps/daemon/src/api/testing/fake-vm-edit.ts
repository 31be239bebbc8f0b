/** Applies an edit to a VM of the fake VM service, with the functions that a real replica uses to plan the edit. */
import { randomBytes } from 'node:crypto';
import type { Network } from '@quorate/core/api/networks';
import type { EditVmInput, Vm } from '@quorate/core/api/vms';
import { createAddressIndex, planNics } from '@quorate/core/compute/network';
import { mergePlacementRules } from '@quorate/core/compute/placement-rules';
import { getSlot } from '@quorate/core/compute/vm';
import { pickVmSettings } from '@quorate/core/compute/vm-settings';
import { toNicRequests } from '../../modules/compute/vms/lifecycle/edit-nics';

type GetNetwork = (name: string) => Promise<Network>;

/**
 * Returns the edited VM. Nodes, pools, images and other VMs are not checked.
 *
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT` or `IN_USE` for invalid NICs.
 */
export const editVm = async (vm: Vm, input: EditVmInput, getNetwork: GetNetwork): Promise<Vm> => {
  const { cpus = vm.cpus, memoryBytes = vm.memoryBytes, ha = vm.ha, iso = vm.iso, secondIso = vm.secondIso } = input;
  return {
    ...vm,
    ...pickVmSettings(input),
    cpus,
    memoryBytes,
    ha,
    iso,
    secondIso: secondIso ?? undefined,
    placement: mergePlacementRules(vm.placement, { ...input.placement, spread: input.spread }),
    nics: await editNics(vm, input, getNetwork),
    isRestartNeeded: vm.pid !== null,
    failure: null,
  };
};

const editNics = async ({ name, node, nics }: Vm, input: EditVmInput, getNetwork: GetNetwork): Promise<Vm['nics']> => {
  const resolveNetworks = <Nic extends { readonly network: string }>(all: readonly Nic[]) =>
    Promise.all(all.map(async ({ network, ...nic }) => ({ ...nic, network: await getNetwork(network) })));
  const currentNics = (await resolveNetworks(nics)).map((nic) => ({
    ...nic,
    securityGroups: nic.securityGroups || undefined,
    antiSpoofing: nic.antiSpoofing || undefined,
  }));
  const requests = toNicRequests({ name, nics: currentNics }, input);
  if (requests === null) return nics;
  const planned = planNics({
    name,
    node,
    currentNics,
    requests: await resolveNetworks(requests),
    neighbors: [],
    addresses: createAddressIndex(),
    newMac: () => `52:54${randomBytes(4).toString('hex').replace(/../g, ':$&')}`,
  });
  return planned.map((nic, index) => ({
    ...nic,
    network: nic.network.name,
    slot: getSlot(nic, index),
    model: nic.model ?? 'virtio',
    guestAddresses: [],
  }));
};
