/**
 * Plans the move of a VM to another project. The preview and the move use the same plan. A problem that an
 * administrator can solve is collected instead of thrown, so that the preview lists all of them.
 */

import type { PlanVmMoveInput, VmMovePlan } from '@quorate/core/api/vm-move';
import { vmKind } from '@quorate/core/api/vms';
import { isPublicImage } from '@quorate/core/catalog/public-images';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { ipv4ToNumber, listPortableAddresses, type NetworkPlan } from '@quorate/core/networks/network';
import { requireNetworkType } from '@quorate/core/networks/nic-options';
import { failed } from '@quorate/core/plans/check';
import { toQuotaLimits, UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { addUsage, findProjectViolations, getVmDemand, getVmUsage } from '@quorate/core/projects/project-limits';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { resolveNetworkName } from '@quorate/core/resources/references';
import { advice, step, withSteps } from '@quorate/core/steps/advice';
import { requireRestoreComplete } from '@quorate/core/vm-backups/instant-restore';
import { getOwnedVolumes, getSlot, includesVolume, type VmNic, type VmSpec } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import { requireNoBalancerConflict, withBalancerAddresses } from '../../networks/load-balancers/conflicts';
import { admitVmNetworks } from '../../resources/admission/network-budgets';
import { admitVmPoolUse } from '../../resources/admission/pool-shares';
import { readUsage } from '../../resources/admission/usage';
import { admitVmDevices } from '../../resources/admission/vm-devices';
import { alreadyExistsError } from '../../resources/api/writer';
import { createLoadBalancersStore, type LoadBalancersStore } from '../../resources/definitions/load-balancer';
import { imageResource } from '../../resources/definitions/pool';
import { createProjectsStore, requireProject } from '../../resources/definitions/project';
import type { VmRecord, VmResource, VmsStore } from '../../resources/definitions/vm';
import { type PlacementState, readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { requireNotLost } from '../state/operation';
import { QUERY_TIMEOUT_MS, requireStopped } from '../state/queries';
import { requireIdle } from '../state/tasks';
import { describeMoveEffects } from './move-effects';

type Balancers = LoadBalancersStore['cache'];
type NicMapping = Pick<PlanVmMoveInput, 'nics' | 'toProject'>;
type Move = {
  readonly vm: VmResource;
  readonly input: PlanVmMoveInput;
  readonly cluster: PlacementState;
  readonly balancers: Balancers;
  readonly errors: AppError[];
  readonly signal: AbortSignal;
};

const BLOCKER_CODES = [
  'CONFLICT',
  'IN_USE',
  'INVALID_INPUT',
  'NODE_UNREACHABLE',
  'NOT_FOUND',
  'PROJECT_RESTRICTED',
  'QUOTA_EXCEEDED',
  'VM_BUSY',
  'VM_STATE',
];

/** Returns the full name that a VM has after a move. */
export const getMovedName = ({ name, newName, toProject }: PlanVmMoveInput): string =>
  toFullName(newName ?? getLocalName(name), toProject);

/** Throws `CONFLICT` if a VM has the name in `spec`, or `IN_USE` if a load balancer in one of its networks has it. */
export const requireUsableName = (
  spec: VmSpec,
  { vms, balancers }: { readonly vms: VmsStore['cache']; readonly balancers: Balancers },
): void => {
  if (vms.get(spec.name) !== undefined) throw alreadyExistsError(vmKind, spec.name);
  const nics = spec.nics.map(({ network }) => ({ network: network.name, forwards: [] }));
  requireNoBalancerConflict(spec, nics, balancers);
};

/**
 * @returns `record` may be written with `guard` only if `errors` is empty.
 * @throws AppError `NOT_FOUND` for the project or a NIC's slot, or `INVALID_INPUT` if the VM is already in the project.
 */
export const planMove = async (deps: VmsDeps, { vm, input }: Pick<Move, 'vm' | 'input'>, signal: AbortSignal) => {
  const { resources } = deps;
  const { toProject } = input;
  const current = vm.value.spec;
  const errors: AppError[] = [];
  requireValidRequest(current, input);
  const cluster = await readPlacementState(deps, signal);
  const [target, balancers, images] = await Promise.all([
    requireProject(resources, toProject, signal),
    createLoadBalancersStore(resources).read(signal),
    resources.of(imageResource).read(signal),
  ]);
  const move = { vm, input, cluster, balancers, errors, signal };
  await attempt(move, () => requireMovable(deps, vm.value, signal));
  const nics = await planMovedNics(deps, move);
  const isPublic = (name: string) => isPublicImage({ name, isPublic: images.get(name)?.value.isPublic });
  const spec: VmSpec = {
    ...current,
    name: getMovedName(input),
    project: toProject,
    // Without a plan, the limits are checked for the NICs that the request leaves as they are.
    nics: nics ?? current.nics.filter((nic, index) => findMapping(input, getSlot(nic, index)) === undefined),
    iso: current.iso && isPublic(current.iso.image) ? current.iso : null,
    secondIso: current.secondIso && isPublic(current.secondIso.image) ? current.secondIso : undefined,
    placement: current.placement && { ...current.placement, spread: [] },
  };
  await attempt(move, () => requireUsableName(spec, { vms: deps.store.cache, balancers }));
  for (const { slot, image } of getAllDisks(current))
    if (image !== null && !isPublic(image)) errors.push(privateImageError(current, slot, image));
  for (const { name, value } of images.all())
    if (value.phase !== 'ready' && value.disk && includesVolume(getOwnedVolumes(current), value.disk.volume))
      errors.push(unfinishedImageError(current, name));

  const quotas = await planQuotas(deps, move, toQuotaLimits(target.spec.quota));
  const project = { name: toProject, spec: target.spec, used: quotas[1].before };
  for (const { code, message, hint, field } of findProjectViolations(project, [{ after: getVmDemand(spec) }]))
    errors.push(new AppError(code, { message, hint, data: { project: toProject, limit: field } }));

  const { createdBySet: _, ...metadata } = vm.value.metadata ?? {};
  const record: VmRecord = { ...vm.value, spec, metadata, runningSize: undefined };
  const { allocationGuard } = cluster.inventory;
  const { compares, then } = allocationGuard;
  await attempt(move, () => admitVmNetworks(resources, { before: undefined, after: record, allocationGuard }, signal));
  await attempt(move, () => admitVmPoolUse(deps, { before: undefined, after: record, allocationGuard }, signal));
  await attempt(move, () => admitVmDevices(resources, { before: vm.value, after: record, allocationGuard }, signal));
  const effects = await describeMoveEffects(deps, { vm, spec, nics, cluster, balancers }, signal);
  const preview: VmMovePlan = {
    name: vm.name,
    newName: spec.name,
    fromProject: current.project,
    toProject,
    resourceVersion: vm.metadata.resourceVersion,
    quotas: [...quotas],
    ...effects,
    blockers: errors.map(({ code, message, hint, steps }) => ({
      id: code,
      ...failed(withSteps(message, steps), withSteps(hint, steps)),
    })),
  };
  return { record, guard: { compares: [...compares, target.unchanged], then }, errors, preview };
};

/** Runs a step of the plan, and returns null if the step has found a blocker. */
const attempt = async <T>({ errors }: Pick<Move, 'errors'>, step: () => T | Promise<T>): Promise<T | null> => {
  try {
    return await step();
  } catch (error) {
    if (!isAppError(error) || !BLOCKER_CODES.includes(error.code)) throw error;
    errors.push(error);
    return null;
  }
};

const requireValidRequest = ({ name, project, nics }: VmSpec, input: PlanVmMoveInput): void => {
  if (input.toProject === project)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${name} is already in project ${project}`,
      hint: advice`Choose another project, or change only the name with ${step('rename-vm')}.`,
    });
  const unknown = input.nics?.find(({ slot }) => !nics.map(getSlot).includes(slot));
  if (unknown !== undefined)
    throw new AppError('NOT_FOUND', {
      message: `VM ${name} has no NIC in slot ${unknown.slot}`,
      hint: advice`Run ${step('list-vm-nics', name)} to list the NICs.`,
    });
};

/** The node must confirm that the VM is stopped, because a process would stay connected to the old networks. */
const requireMovable = async (deps: VmsDeps, record: VmRecord, signal: AbortSignal): Promise<void> => {
  const { name } = record.spec;
  requireNotLost(record);
  requireRestoreComplete(record.spec);
  await requireIdle(deps, record, signal);
  const request = { record, to: 'move it to another project' };
  await requireStopped(deps, request, withTimeout(signal, QUERY_TIMEOUT_MS * 2)).catch((cause: unknown) => {
    if (signal.aborted || isAppError(cause, 'VM_STATE')) throw cause;
    throw new AppError('NODE_UNREACHABLE', {
      message: `host ${record.node} has not confirmed that VM ${name} is stopped`,
      hint: 'Retry when the host is ready.',
      cause,
    });
  });
  if (record.desired === 'running')
    throw new AppError('VM_STATE', {
      message: `VM ${name} is not running now, but Quorate may start it again`,
      hint: advice`Stop the VM with ${step('stop-vm', name)}.`,
    });
};

const privateImageError = ({ name, project }: VmSpec, slot: number, image: string): AppError =>
  new AppError('IN_USE', {
    message: `disk ${slot} of VM ${name} depends on image ${image}, which is private to project ${project}`,
    hint: advice`${project === DEFAULT_PROJECT ? advice`Run ${step('edit-image', image, '--public')}, or back` : 'Back'} up the VM and restore that backup in place, which gives the attached disks their own data.`,
  });

const unfinishedImageError = ({ name }: VmSpec, image: string): AppError =>
  new AppError('IN_USE', {
    message: `image ${image} is being created from a disk of VM ${name}`,
    hint: 'Wait until the image is ready, or delete the image.',
  });

const findMapping = ({ nics }: NicMapping, slot: number): string | undefined =>
  nics?.findLast((nic) => nic.slot === slot)?.network;

/** Returns null if a NIC has a blocker. Every NIC keeps its slot and its MAC address. */
const planMovedNics = async (deps: VmsDeps, move: Move): Promise<VmNic[] | null> => {
  const { vm, input, cluster, balancers, signal } = move;
  const { name, nics: currentNics } = vm.value.spec;
  const networks = await deps.networks.places(signal);
  const addresses = withBalancerAddresses(deps.allocations.addresses, balancers);
  const toRequest = (nic: VmNic, slot: number) => {
    const { mac, address, forwards } = nic;
    const target = requireTargetNetwork(networks, { nic, slot, input });
    const allowedAddresses = listPortableAddresses(nic, { name, project: input.toProject, network: target, addresses });
    if (target.type === 'bridge') {
      // The NIC keeps the filters that an overlay network always applies.
      const filters = nic.network.type === 'overlay' ? { securityGroups: true, antiSpoofing: true } : {};
      return { network: target.name, mac, forwards: [], allowedAddresses, ...filters };
    }
    // With the same address, the guest's network configuration and its memory snapshots stay valid.
    const isFree = address !== null && addresses.getHolders(target.name)?.get(ipv4ToNumber(address)) === undefined;
    return {
      network: target.name,
      mac,
      forwards,
      allowedAddresses,
      ...(isFree && target.cidr === nic.network.cidr && { address }),
    };
  };
  const planned = await Promise.all(
    currentNics.map((nic, index) => attempt(move, () => toRequest(nic, getSlot(nic, index)))),
  );
  const requests = planned.filter((request) => request !== null);
  if (requests.length < planned.length) return null;
  // The addresses that the VM holds under its current name count as free. Its node ports do not change.
  return attempt(move, () => cluster.planNics({ name, project: input.toProject, requests, currentNics }));
};

/**
 * Returns a NIC's network in the target project. A NIC never falls back to the default network, because its current
 * network may exist to isolate the VM. Throws `NOT_FOUND`.
 */
export const requireTargetNetwork = (
  networks: readonly NetworkPlan[],
  { nic, slot, input }: { readonly nic: VmNic; readonly slot: number; readonly input: NicMapping },
): NetworkPlan => {
  const find = (fullName: string) => networks.find(({ name }) => name === fullName);
  const reference = findMapping(input, slot) ?? getLocalName(nic.network.name);
  const found = find(resolveNetworkName(reference, input.toProject, (name) => find(name)?.type));
  if (found !== undefined) {
    if (findMapping(input, slot) === undefined) requireNetworkType(found, nic.network.type);
    return found;
  }
  throw new AppError('NOT_FOUND', {
    message: `project ${input.toProject} has no network ${reference} for NIC ${slot}`,
    hint: `Create that network in the project, or choose another network for the NIC, for example with "--nic ${slot}=default".`,
  });
};

/** After a cluster restore, the VM's current project may have no record. */
const planQuotas = async ({ resources }: VmsDeps, move: Move, limits: ReturnType<typeof toQuotaLimits>) => {
  const { vm, input, signal } = move;
  const { spec } = vm.value;
  const [getUsage, getUsageOfOthers, source] = await Promise.all([
    readUsage(resources, signal),
    readUsage(resources, signal, vm.name),
    createProjectsStore(resources).get(spec.project, signal),
  ]);
  const used = getUsage(input.toProject);
  return [
    {
      project: spec.project,
      before: getUsage(spec.project),
      after: getUsageOfOthers(spec.project),
      limits: toQuotaLimits((source?.value.spec ?? UNRESTRICTED_PROJECT_SPEC).quota),
    },
    { project: input.toProject, before: used, after: addUsage(used, getVmUsage(spec)), limits },
  ] as const;
};
