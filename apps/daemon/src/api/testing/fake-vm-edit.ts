/** Applies an edit to a VM of the fake VM service, with the functions that a real replica uses to plan the edit. */
import { randomBytes } from 'node:crypto';
import type { Network } from '@quorate/core/api/networks';
import type { UpdateVmInput, Vm } from '@quorate/core/api/vms';
import { findDefaultRouteNic } from '@quorate/core/networks/default-route';
import { createAddressIndex, type NetworkPlan, planNics } from '@quorate/core/networks/network';
import { toBytes, toSize } from '@quorate/core/resources/size';
import { getSlot } from '@quorate/core/vms/vm';
import { pickVmSettings } from '@quorate/core/vms/vm-settings';
import { toNicRequests } from '../../modules/vms/lifecycle/edit-nics';
import { omitEmptyLists } from '../../modules/vms/state/describe';

type GetNetwork = (name: string) => Promise<Network>;
export type VmChanges = { readonly spec?: Partial<Vm['spec']>; readonly status?: Partial<Vm['status']> };

/** Returns a VM with changed fields. The disks and the NICs of its spec follow those of its status. */
export const withChanges = (vm: Vm, changes: VmChanges): Vm => {
  const status = { ...vm.status, ...changes.status };
  const disks = [...status.disks, ...(status.unusedDisks ?? [])].map((disk, index) => ({
    slot: disk.slot,
    size: toSize(disk.sizeBytes),
    image: disk.image ?? undefined,
    pool: disk.pool,
    bus: disk.bus,
    limits: disk.limits && { ...disk.limits, bytesPerSecond: toSize(disk.limits.bytesPerSecond) },
    detached: index >= status.disks.length || undefined,
  }));
  const nics = status.nics.map(({ slot: _slot, guestAddresses: _addresses, address, forwards, ...nic }) => ({
    ...nic,
    address: address ?? undefined,
    forwards: forwards.length > 0 ? forwards : undefined,
  }));
  return { ...vm, spec: { ...vm.spec, ...changes.spec, disks, nics }, status };
};

/**
 * Returns the edited VM. Nodes, pools, images and other VMs are not checked.
 *
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT` or `IN_USE` for invalid NICs.
 */
export const editVm = async (vm: Vm, input: UpdateVmInput, getNetwork: GetNetwork): Promise<Vm> => {
  const { metadata, spec } = vm;
  const { labels = metadata.labels, description = metadata.description } = input.metadata ?? {};
  const { cpus = spec.cpus, memory = spec.memory, ha = spec.ha, spread = spec.spread } = input.spec;
  const { iso = spec.iso, secondIso = spec.secondIso, devices = spec.devices } = input.spec;
  const running = vm.status.running ?? { cpus: spec.cpus, memoryBytes: toBytes(spec.memory), ...pickVmSettings(spec) };
  return withChanges(
    { ...vm, metadata: { ...metadata, labels, description } },
    {
      spec: {
        ...pickVmSettings(input.spec),
        cpus,
        memory,
        ha,
        iso: iso ?? undefined,
        secondIso: secondIso ?? undefined,
        devices: devices?.length ? devices : undefined,
        placement: omitEmptyLists({ ...spec.placement, ...input.spec.placement }),
        spread: spread?.length ? spread : undefined,
      },
      status: {
        nics: await editNics(vm, input, getNetwork),
        isRestartNeeded: vm.status.pid !== null,
        running: vm.status.pid === null ? undefined : running,
        failure: null,
      },
    },
  );
};

const toNetworkPlan = ({ metadata, spec, status }: Network): NetworkPlan => {
  const { bridge = null, cidr = null, range = null } = spec;
  return { ...spec, name: metadata.fullName, project: metadata.project, bridge, cidr, range, gateway: status.gateway };
};

const editNics = async (
  { metadata: { project }, status: { node, nics } }: Vm,
  input: UpdateVmInput,
  getNetwork: GetNetwork,
) => {
  const { name } = input;
  const resolveNetworks = <Nic extends { readonly network: string }>(all: readonly Nic[]) =>
    Promise.all(
      all.map(async ({ network, ...nic }) => ({ ...nic, network: toNetworkPlan(await getNetwork(network)) })),
    );
  const currentNics = (await resolveNetworks(nics)).map((nic) => ({
    ...nic,
    defaultRoute: nic.hasDefaultRoute || undefined,
    securityGroups: nic.securityGroups || undefined,
    antiSpoofing: nic.antiSpoofing || undefined,
  }));
  const requests = toNicRequests({ name, nics: currentNics }, input);
  if (requests === null) return nics;
  const planned = planNics({
    name,
    project,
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
    hasDefaultRoute: nic === findDefaultRouteNic(planned),
    guestAddresses: [],
  }));
};
