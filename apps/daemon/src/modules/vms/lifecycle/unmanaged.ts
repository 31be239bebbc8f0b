/** The operations with which an administrator lists, adopts and discards unmanaged VMs. */

import { randomBytes } from 'node:crypto';
import { nodeKind } from '@quorate/core/api/nodes';
import type { AdoptVmInput, DiscardVmInput, UnmanagedVm } from '@quorate/core/api/unmanaged-vms';
import type { VmChange } from '@quorate/core/api/vms';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { ipv4ToNumber, listPortableAddresses } from '@quorate/core/networks/network';
import { toClonedNicRequest } from '@quorate/core/networks/nic-options';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import { getOwnedVolumes, getSlot, includesVolume, type VmNic, type VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../platform/store/txn';
import { withBalancerAddresses } from '../../networks/load-balancers/conflicts';
import { notFoundError } from '../../resources/api/writer';
import { createLoadBalancersStore } from '../../resources/definitions/load-balancer';
import { getAllocatedNodes, type VmRecord, type VmResource } from '../../resources/definitions/vm';
import { type PlacementState, readPlacementState } from '../placement/placement-state';
import { admitVm } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import { fetchCopies, isTrusted, type NodeCopy, requireNotMigrating, toDesiredState } from '../state/node-copies';
import { fetchVmStatuses } from '../state/queries';
import { getRequestId, type RequestContext, requireNoActiveJob } from '../state/tasks';
import type { ChangeHooks } from './changes';
import { requireTargetNetwork, requireUsableName } from './plan-move';

type VmOnNode = Pick<DiscardVmInput, 'id' | 'node'>;
type Adoption = {
  readonly input: AdoptVmInput;
  readonly copy: NodeCopy;
  /** The VM's record, if it names another node. */
  readonly existing: VmResource | undefined;
  readonly cluster: PlacementState;
};

const DISCARD_TIMEOUT_MS = 45_000;

/** Creates the API methods. `adoptUnmanaged` returns once the VM has a record. */
export const createUnmanagedOperations = (deps: VmsDeps, { sendNow }: ChangeHooks) => ({
  /** Lists the unmanaged VMs of the nodes that respond. */
  listUnmanaged: async (signal: AbortSignal): Promise<{ items: UnmanagedVm[] }> => {
    await deps.store.read(signal);
    const nodes = deps.unmanaged.listNodes();
    const statuses = await fetchVmStatuses(deps, nodes, signal);
    const items = nodes.flatMap(deps.unmanaged.listOn).flatMap((vm) => {
      const state = statuses.get(vm.node)?.get(vm.id)?.state;
      return state === undefined ? [] : [{ ...vm, state }];
    });
    return { items };
  },
  /** Throws `NOT_FOUND`, `NODE_UNREACHABLE`, `CONFLICT`, `IN_USE`, `VM_BUSY`, and the errors of `admitVm`. */
  adoptUnmanaged: async (input: AdoptVmInput, context: RequestContext): Promise<VmChange> => {
    const changeId = getRequestId(input.id, context) || randomBytes(8).toString('hex');
    let change: VmChange | null = null;
    while (change === null) change = await writeAdoption(deps, { input, changeId }, context);
    sendNow(change.node);
    return change;
  },
  /**
   * Powers the VM off and removes it from its node. The volumes stay, because the node could have named the volumes of
   * another VM. Throws `CONFIRMATION_REQUIRED`, `NOT_FOUND`, `NODE_UNREACHABLE`, `CONFLICT` or `VM_BUSY`.
   */
  discardUnmanaged: async ({ node, id, confirm }: DiscardVmInput, context: RequestContext) => {
    const { links, store, unmanaged } = deps;
    const { signal } = context;
    if (confirm !== id)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `discarding VM ${id} powers it off and removes it from host ${node}, and requires confirmation`,
        hint: `Send the request again with confirm=${id}.`,
      });
    const copy = await fetchCopy(deps, { node, id }, signal);
    if (copy === undefined && context.idempotency?.isRetry) return { node, id };
    // The token is lower than that of a later adoption, so the node rejects the calls below once it has the record.
    const offset = await deps.fencing.raiseAbove(0n);
    const { revision } = await store.inventory(signal);
    const { spec } = requireUnmanaged(deps, { node, id }, copy);
    const fenced = { id, fence: String(revision + offset) };
    const options = { signal: withTimeout(signal, DISCARD_TIMEOUT_MS) };
    await links.call({ node, call: vmCalls.stop }, { ...fenced, waitMs: 0, isForced: true }, options);
    await links.call({ node, call: vmCalls.undefine }, fenced, options);
    context.audit?.change({ target: id, before: { node, name: spec.name }, after: null });
    const detail = `The unmanaged VM ${id} was discarded from host ${node} by ${context.actor.name}`;
    deps.events.record({ type: 'vm.deleted', subject: node, detail });
    const others = unmanaged.listOn(node).filter((vm) => vm.id !== id);
    unmanaged.set(node, others);
    return { node, id };
  },
});

const fetchCopy = async (deps: VmsDeps, { node, id }: VmOnNode, signal: AbortSignal): Promise<NodeCopy | undefined> => {
  const { copies, unreachable } = await fetchCopies(deps, { id, nodes: [node] }, signal);
  if (unreachable.length === 0) return copies[0];
  if (!(await deps.nodes(signal)).some(({ name }) => name === node)) throw notFoundError(nodeKind, node);
  throw new AppError('NODE_UNREACHABLE', { message: `host ${node} did not report its VMs` });
};

/** The caller must have read the VM store. */
const requireUnmanaged = ({ store }: VmsDeps, { node, id }: VmOnNode, copy: NodeCopy | undefined): NodeCopy => {
  if (copy === undefined)
    throw new AppError('NOT_FOUND', {
      message: `host ${node} has no VM with the ID ${id}`,
      hint: advice`Run ${step('list-vms', null, '--unmanaged')} to list the unmanaged VMs.`,
    });
  const [managed] = store.cache.find('id', id).filter(({ value }) => getAllocatedNodes(value).includes(node));
  // The ID of an unreadable record is not known.
  const name = managed?.name ?? store.cache.unreadable().find((unreadable) => unreadable === copy.spec.name);
  if (name !== undefined)
    throw new AppError('CONFLICT', {
      message: `VM ${id} on host ${node} is already managed as ${name}`,
      hint: advice`Run ${step('show-vm', name)}.`,
    });
  requireNotMigrating(copy);
  return copy;
};

/** Writes the record with a change that sends the new spec and its signature to the node. Null after a conflict. */
const writeAdoption = async (
  deps: VmsDeps,
  { input, changeId }: { readonly input: AdoptVmInput; readonly changeId: string },
  context: RequestContext,
): Promise<VmChange | null> => {
  const { events, store } = deps;
  const { actor, signal } = context;
  const { id, node } = input;
  const cluster = await readPlacementState(deps, signal);
  const [existing] = store.cache.find('id', id);
  if (existing?.value.change?.id === changeId) {
    context.audit?.change({ target: existing.name, before: null, after: toAuditedVm(existing.value) });
    return { name: existing.name, node, generation: existing.value.change.generation, jobId: null };
  }
  const copy = requireUnmanaged(deps, input, await fetchCopy(deps, input, signal));
  if (existing !== undefined) await requireReplaceable(deps, { input, existing }, signal);
  const planned = await planRecord(deps, { input, copy, existing, cluster }, context);
  const { allocationGuard } = cluster.inventory;
  const { record, guard } = await admitVm(deps, { before: existing?.value, after: planned, allocationGuard }, signal);
  const { name } = record.spec;
  context.audit?.change({ target: name, before: null, after: toAuditedVm(record) });
  const generation = (existing?.metadata.generation ?? 0) + 1;
  const change = { id: changeId, generation, power: null, state: 'pending', error: null } as const;
  const detail = `VM ${name} on host ${node} was adopted by ${actor.name}`;
  const event = await events.toPut({ type: 'vm.adopted', ...toVmSubject(record.spec), detail }, signal);
  const compares = [store.unchanged(name, existing?.modRevision ?? 0n), ...guard.compares];
  const then = [store.put({ ...record, change }), store.operations.removeForVm(id), event, ...guard.then];
  return (await commit(deps, { compares, then }, { signal })).ok ? { name, node, generation, jobId: null } : null;
};

/** A record may move to the reporting node if its own node has lost the VM, for example after a node was renamed. */
const requireReplaceable = async (
  deps: VmsDeps,
  { input, existing: { name, value } }: { readonly input: AdoptVmInput; readonly existing: VmResource },
  signal: AbortSignal,
): Promise<void> => {
  await requireNoActiveJob(deps, value, signal);
  const statuses = (await fetchVmStatuses(deps, [value.node], signal)).get(value.node);
  if (statuses === undefined || statuses.has(input.id))
    throw new AppError('CONFLICT', {
      message: `VM ${name} has the same ID, and its host ${value.node} ${statuses ? 'has that VM' : 'does not respond'}`,
      hint: `Discard the copy on host ${input.node}. If host ${value.node} is permanently gone, delete that host with --force first.`,
    });
  if (toFullName(input.newName ?? getLocalName(name), input.toProject) !== name)
    throw new AppError('CONFLICT', {
      message: `the cluster already knows this VM as ${name}`,
      hint: 'Adopt the VM with that name and project. You can rename or move the VM afterward.',
    });
};

const planRecord = async (deps: VmsDeps, adoption: Adoption, { actor, signal }: RequestContext): Promise<VmRecord> => {
  const { input, copy, existing, cluster } = adoption;
  const signed = isTrusted(copy) ? copy.verified : undefined;
  const reported = signed?.spec ?? copy.spec;
  const name = existing?.name ?? toFullName(input.newName ?? getLocalName(reported.name), input.toProject);
  requireOwnVolumes(reported, cluster);
  const spec: VmSpec = {
    ...reported,
    name,
    project: input.toProject,
    nics: await planAdoptedNics(deps, { ...adoption, name, nics: reported.nics }, signal),
    // The images and the VMs that these fields name can belong to another project or cluster.
    iso: null,
    secondIso: undefined,
    placement: reported.placement && { ...reported.placement, spread: [] },
    // A running process has its devices, so admission requires their grants. A stopped VM must request them again.
    devices: toDesiredState(copy) === 'running' ? reported.devices : undefined,
    // Without a signature, nothing shows that the VM's pools are shared and that no other cluster restarts the VM.
    ha: signed?.spec.ha ?? false,
    restore: signed === undefined ? await planUnsignedRestore(deps, adoption, signal) : signed.spec.restore,
    createdAt: new Date(deps.clock.now()).toISOString(),
    createdBy: actor.name,
  };
  const balancers = await createLoadBalancersStore(deps.resources).read(signal);
  if (existing === undefined) requireUsableName(spec, { vms: deps.store.cache, balancers });
  const known = existing?.value.metadata ?? { ...signed?.metadata, createdBySet: undefined };
  return {
    v: 1,
    metadata: { ...known, labels: input.labels ?? known.labels },
    spec,
    node: input.node,
    desired: toDesiredState(copy),
    task: null,
  };
};

/**
 * Continues the instant restore that a node reports, because the disks are unusable without it. The node gets access to
 * the backup's repository, so the backup must be in the chosen project. The old volumes could belong to another VM.
 */
const planUnsignedRestore = async ({ backups }: VmsDeps, { input, copy }: Adoption, signal: AbortSignal) => {
  const { restore } = copy.spec;
  if (restore === undefined) return undefined;
  const template = await backups
    .getVmTemplate(restore.backup, signal)
    .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));
  if (template?.project === input.toProject) return { ...restore, previous: undefined };
  throw new AppError('NOT_FOUND', {
    message: `the VM is still being restored from VM backup ${restore.backup}, which project ${input.toProject} does not have`,
    hint: advice`Adopt the VM into the project of that backup. If the backup is not listed, undelete it or run ${step('scan-backups')}.`,
  });
};

/** Otherwise, the members of the chosen project could read or delete the disks of another VM. */
const requireOwnVolumes = (spec: VmSpec, { inventory, pools }: PlacementState): void => {
  for (const volume of getOwnedVolumes(spec)) {
    const { name, type, path } = volume.pool;
    if (!pools.some(({ place }) => place.name === name && place.type === type && place.path === path))
      throw new AppError('NOT_FOUND', {
        message: `the VM uses a storage pool ${name}${path === null ? '' : ` at ${path}`}, which this cluster does not have`,
        hint: advice`Create a storage pool with that name and location with ${step('create-pool')}.`,
      });
    const owner = inventory.vms.find(
      ({ value }) => value.spec.id !== spec.id && includesVolume(getOwnedVolumes(value.spec), volume),
    );
    if (owner !== undefined)
      throw new AppError('IN_USE', {
        message: `volume ${volume.name} in storage pool ${name} belongs to VM ${owner.value.spec.name}`,
        hint: 'The host may be compromised. Discard the unmanaged VM, and inspect the host.',
      });
  }
};

/** Every NIC keeps its slot, its MAC address and its options, and its IP address if that is free. */
const planAdoptedNics = async (
  deps: VmsDeps,
  { input, existing, cluster, name, nics }: Adoption & { readonly name: string; readonly nics: readonly VmNic[] },
  signal: AbortSignal,
): Promise<VmNic[]> => {
  const [networks, balancers] = await Promise.all([
    deps.networks.places(signal),
    createLoadBalancersStore(deps.resources).read(signal),
  ]);
  const addresses = withBalancerAddresses(deps.allocations.addresses, balancers);
  const requests = nics.map((nic, index) => {
    const { mac, address, forwards } = nic;
    const slot = getSlot(nic, index);
    const target = requireTargetNetwork(networks, { nic, slot, input });
    const holders = address === null ? undefined : addresses.getHolders(target.name)?.get(ipv4ToNumber(address));
    const isFree = (holders ?? []).every((holder) => holder.name === name);
    const keptAddress = address !== null && isFree && target.cidr === nic.network.cidr ? { address } : {};
    const allowedAddresses = listPortableAddresses(nic, { name, project: input.toProject, network: target, addresses });
    const common = { network: target.name, networkType: target.type, mac, allowedAddresses, ...keptAddress };
    if (target.type === 'overlay') return { ...common, slot, model: nic.model, linkDown: nic.linkDown, forwards };
    // The NIC keeps the filters that an overlay network always applies.
    const filters = nic.network.type === 'overlay' ? { securityGroups: true, antiSpoofing: true } : {};
    return { ...toClonedNicRequest(nic, index), ...common, ...filters };
  });
  const currentNics = existing?.value.spec.nics ?? [];
  return cluster.planNics({ name, project: input.toProject, requests, currentNics, node: input.node });
};
