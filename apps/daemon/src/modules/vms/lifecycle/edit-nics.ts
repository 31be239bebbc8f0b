/** Plans the NICs of an edited VM, from a complete list of NICs or from a change of one NIC. */

import type { NicRequest } from '@quorate/core/api/vm-spec';
import type { UpdateVmInput } from '@quorate/core/api/vms';
import { toWarning, type Warning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import { findDefaultRouteNic, preservesClients } from '@quorate/core/networks/default-route';
import { findBridgeProblem, getVlan } from '@quorate/core/networks/nic-options';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { getSlot, MAX_NICS, type VmNic, type VmSpec } from '@quorate/core/vms/vm';
import { findProxyConflicts, readVnis } from '../../networks/assignments';
import type { VmRecord } from '../../resources/definitions/vm';
import type { PlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';

type Edit = Pick<PlacementState, 'planNics'> & { readonly record: VmRecord; readonly input: UpdateVmInput };

/**
 * Returns the VM's NICs after an edit.
 *
 * @throws AppError `NOT_FOUND` for an unknown slot or network, `NODE_UNSCHEDULABLE` if the VM's node cannot attach a
 *   changed NIC, `INVALID_INPUT`, `IN_USE` or `QUOTA_EXCEEDED`.
 */
export const planEditedNics = async (
  deps: VmsDeps,
  { record: { spec, node, desired }, input, planNics }: Edit,
  signal: AbortSignal,
): Promise<VmNic[]> => {
  const requests = toNicRequests(spec, input);
  if (requests === null) return spec.nics;
  const nics = await planNics({ name: spec.name, project: spec.project, requests, currentNics: spec.nics, node });
  // An edit also renews the copy of the network's MTU, with which the node would restart the VM after a power failure.
  const isUnchanged = (nic: VmNic): boolean =>
    spec.nics.some(
      (old) =>
        old.network.name === nic.network.name &&
        old.network.mtu === nic.network.mtu &&
        getVlan(old) === getVlan(nic) &&
        old.trunks === nic.trunks,
    );
  const changed = nics.filter((nic) => nic.network.bridge !== null && !isUnchanged(nic));
  // A stopped VM is checked when it starts, and a node that is offline checks the NIC when it applies the change.
  const bridges =
    desired === 'running' && changed.length > 0 ? await deps.networks.getBridges(node, { maxAgeMs: 0, signal }) : null;
  const problem = bridges && changed.map((nic) => findBridgeProblem(nic, bridges)).find((entry) => entry !== null);
  if (problem)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot change the NICs of VM ${spec.name}, because host ${node} ${problem}`,
      hint: 'Configure the bridge on that host, or migrate the VM to another host first.',
    });
  return nics;
};

/** Warns if the default route of a running guest moves, or if an edit leaves a NIC that cannot reply to other subnets. */
export const getDefaultRouteWarnings = ({ spec, desired }: VmRecord, nics: readonly VmNic[]): Warning[] => {
  const warn = (message: Wording) => [toWarning('DEFAULT_ROUTE', message)];
  const [before, after] = [spec.nics, nics].map(findDefaultRouteNic);
  if (nics === spec.nics || before === undefined || after === undefined) return [];
  if (before.mac !== after.mac && desired === 'running')
    return warn(
      advice`The default route of VM ${spec.name} moves to network ${after.network.name}. The guest may have no default route, or the old one, until you run ${step('reboot-vm', spec.name)}.`,
    );
  const isNewOnLan = (nic: VmNic): boolean =>
    nic.network.type === 'bridge' &&
    findDefaultRouteNic([nic]) === nic &&
    !spec.nics.some(({ mac }) => mac === nic.mac);
  const affected = nics.find(
    (nic) => nic !== after && (preservesClients(nic) || (after.network.type === 'overlay' && isNewOnLan(nic))),
  );
  if (affected === undefined) return [];
  return warn(
    advice`The default route of VM ${spec.name} is in network ${after.network.name}, so clients in other subnets get no replies through network ${affected.network.name}. To move the route, run ${step('edit-vm-nic', spec.name, `${getSlot(affected, nics.indexOf(affected))} --default-route on`)}.`,
  );
};

/** Warns about overlay networks that share their proxy addresses. A guest routes those through only one of its NICs. */
export const readProxyWarnings = async (
  { etcd }: Pick<VmsDeps, 'etcd'>,
  { name, nics }: Pick<VmSpec, 'name' | 'nics'>,
  signal: AbortSignal,
): Promise<Warning[]> => {
  if (nics.filter(({ network }) => network.type === 'overlay').length < 2) return [];
  return findProxyConflicts(nics, await readVnis(etcd, signal)).map((networks) => ({
    code: 'SHARED_PROXY_ADDRESSES',
    message: `Port forwards, load balancers and tunnels can reach VM ${name} in only one of the networks ${networks.join(' and ')}, because these networks share their proxy addresses. To use them on every NIC, move a NIC to another network.`,
  }));
};

/** Returns the complete list of NICs that an edit requests, or null if the edit does not concern the NICs. */
export const toNicRequests = (
  { name, nics: current }: Pick<VmSpec, 'name' | 'nics'>,
  { spec: { nics }, addNic, setNic, removeNic }: UpdateVmInput,
): NicRequest[] | null => {
  if (addNic === undefined && setNic === undefined && removeNic === undefined) return nics ?? null;
  if (nics !== undefined)
    throw new AppError('INVALID_INPUT', { message: 'spec.nics cannot be combined with addNic, setNic or removeNic' });
  const slots = current.map(getSlot);
  const unknown = [setNic?.slot, removeNic].find((slot) => slot !== undefined && !slots.includes(slot));
  if (unknown !== undefined)
    throw new AppError('NOT_FOUND', {
      message: `VM ${name} has no NIC in slot ${unknown}`,
      hint: advice`Run ${step('list-vm-nics', name)} to list the NICs.`,
    });
  const kept = current.flatMap(({ network, mac, forwards }, index): NicRequest[] => {
    if (slots[index] === removeNic) return [];
    const { slot: _, ...changes } = setNic !== undefined && setNic.slot === slots[index] ? setNic : { slot: null };
    const unchanged = { network: network.name, mac, forwards };
    return [
      { ...unchanged, ...Object.fromEntries(Object.entries(changes).filter(([, value]) => value !== undefined)) },
    ];
  });
  if (addNic !== undefined && kept.length === MAX_NICS)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${name} already has the maximum of ${MAX_NICS} NICs`,
      hint: advice`Remove a NIC with ${step('delete-vm-nic', name, 'SLOT')}.`,
    });
  return addNic === undefined ? kept : [...kept, addNic];
};
