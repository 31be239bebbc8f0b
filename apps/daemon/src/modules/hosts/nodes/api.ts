/** The API operations on nodes: list, get, drain, cordon, uncordon, trust and delete. */

import type { NodeLinks } from '@quorate/agent/client/links';
import { type LogQuery, nodeLogCall, type ReadLogOutput } from '@quorate/core/api/diagnostics';
import {
  type DrainPlan,
  type Node,
  nodeKind,
  type RemoveNodeInput,
  type RemoveNodeOutput,
  type SetNodeTrustInput,
} from '@quorate/core/api/nodes';
import { getDeletedBackupsHint } from '@quorate/core/api/vm-backups';
import type { Warning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import type { EventType } from '@quorate/core/events/event';
import { nodeCalls } from '@quorate/core/nodes/node-wire';
import { advice, joinAdvice, step } from '@quorate/core/steps/advice';
import { pluralize } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { requireConsent } from '../../../platform/consent/consent';
import type { ServiceContext } from '../../../platform/context';
import type { Resource } from '../../../platform/resources/resource-store';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { buildRevokeOps } from '../../certificates/revocations-store';
import type { NetworksService } from '../../networks/service';
import { serialForKey } from '../../nodes/admission';
import { toNodeInfo, toNodeInfoWithTrust } from '../../nodes/info';
import { createNodeQueryCache } from '../../nodes/query-cache';
import { createBasicResourceService, type Description } from '../../resources/api/service';
import { notFoundError, type ResourceWriter, requireReadable } from '../../resources/api/writer';
import { type NodeRecord, type NodesStore, nodeResource } from '../../resources/definitions/node';
import { poolResource } from '../../resources/definitions/pool';
import { createVmsStore } from '../../resources/definitions/vm';
import type { PoolsService } from '../../storage/pools/service';
import type { VmBackupsService } from '../../vm-backups/service';
import type { VmsService } from '../../vms/service';

type OtherServices = Pick<VmsService, 'countUnmanagedVms'> &
  Pick<VmsService['drains'], 'planDrain'> &
  Pick<PoolsService, 'getPoolsByNode' | 'imagesOnlyOn' | 'warnAboutExposedBackups'> &
  Pick<NetworksService, 'getNetworksByNode' | 'describeNodeNetwork'> &
  Pick<VmBackupsService, 'backupsOn'>;
type Deps = Pick<ServiceContext, 'clock' | 'etcd' | 'resources' | 'events' | 'generation' | 'signal'> &
  OtherServices & { readonly store: NodesStore; readonly links: NodeLinks };

/** The number of VM records deleted per transaction. It stays well below etcd's limit, `MAX_TXN_OPS`. */
const DELETE_BATCH_SIZE = 50;
const LOG_TIMEOUT_MS = 5_000;
const FREE_SPACE_MAX_AGE_MS = 10_000;
const ALIVE = { status: 'true', reason: 'HeartbeatReceived', message: '' } as const;
const SILENT = { status: 'false', reason: 'HeartbeatMissed', message: 'The host does not send heartbeats.' } as const;

/** Returns the changed record and the event that reports the change, or null if there is nothing to change. */
type SchedulingChange = (record: NodeRecord) => { readonly record: NodeRecord; readonly type: EventType } | null;

const markDrained: SchedulingChange = (record) =>
  record.isDrained ? null : { record: { ...record, isDrained: true }, type: 'node.drained' };

const markCordoned: SchedulingChange = (record) =>
  record.isDrained || record.isCordoned ? null : { record: { ...record, isCordoned: true }, type: 'node.cordoned' };

/** Unlike a drained node, a cordoned node is deleted when its replica leaves the cluster. */
const markLeaving: SchedulingChange = (record) =>
  record.isCordoned && !record.isDrained
    ? null
    : { record: { ...record, isDrained: false, isCordoned: true }, type: 'node.cordoned' };

const markSchedulable: SchedulingChange = (record) => {
  if (!record.isDrained && !record.isCordoned) return null;
  return { record: { ...record, isDrained: false, isCordoned: false }, type: 'node.uncordoned' };
};

/** Creates the node operations. Those that take a node's name throw `NOT_FOUND` for an unknown node. */
export const createNodesApi = (deps: Deps) => {
  const { events, store } = deps;
  const { service, writer } = createBasicResourceService(deps, nodeResource, {
    prepareDescribe: createNodeDescriber(deps),
  });
  const setScheduling = async (
    name: string,
    apply: SchedulingChange,
    { actor, audit, signal }: AuditedMutationContext,
  ): Promise<void> => {
    const plan = async (current: Resource<NodeRecord> | null) => {
      if (current === null) throw notFoundError(nodeKind, name);
      const changed = apply(current.value);
      if (changed === null) return null;
      const { record, type } = changed;
      audit.change({ before: { state: toNodeInfo(current.value).state }, after: { state: toNodeInfo(record).state } });
      const event = await events.toPut({ type, subject: name, detail: `Requested by ${actor.name}` }, signal);
      // A request that has already chosen this node for a VM fails the guard, and is planned again.
      return { record, then: [event, ...createVmsStore(deps.resources).allocationGuardAt(0n).then] };
    };
    await store.modify(name, plan, { signal });
  };
  return {
    ...service,
    planDrain: (name: string, signal: AbortSignal): Promise<DrainPlan> =>
      service.get(name, signal).then(() => deps.planDrain(name, signal)),
    /** Returns recent log lines of a node's agent, or null for an unknown node. Throws `NODE_UNREACHABLE`. */
    readLog: async (node: string, query: LogQuery, signal: AbortSignal): Promise<ReadLogOutput | null> => {
      if (!(await store.list(signal)).some(({ name }) => name === node)) return null;
      return deps.links.call({ node, call: nodeLogCall }, query, { signal: withTimeout(signal, LOG_TIMEOUT_MS) });
    },
    /** Puts a node into maintenance mode, without moving its VMs. */
    markDrained: (name: string, mutation: AuditedMutationContext): Promise<void> =>
      setScheduling(name, markDrained, mutation),
    /** Keeps new VMs away from a node whose replica is about to be removed. */
    markLeaving: (name: string, mutation: AuditedMutationContext): Promise<void> =>
      setScheduling(name, markLeaving, mutation),
    /** Lists what would be lost with a node. */
    listContents: async (name: string, signal: AbortSignal) => {
      const { vms } = await createVmsStore(deps.resources).inventory(signal);
      const names = vms.filter(({ value }) => value.node === name).map(({ value }) => value.spec.name);
      return listContents(deps, { name, vms: names }, signal);
    },
    /** Stops placing new VMs on a node, without migrating its VMs. */
    cordon: (name: string, mutation: AuditedMutationContext): Promise<Node> =>
      setScheduling(name, markCordoned, mutation).then(() => service.get(name, mutation.signal)),
    /** Makes a cordoned or drained node schedulable again. */
    uncordon: (name: string, mutation: AuditedMutationContext): Promise<Node> =>
      setScheduling(name, markSchedulable, mutation).then(() => service.get(name, mutation.signal)),
    /**
     * Lets a node hold the bucket's key and maintain repositories, or ends that. Backups in the node's pools never
     * block a revocation, and the response warns about them. Throws `CONFLICT` for a replica.
     */
    listSharedPools: (name: string, signal: AbortSignal) => listSharedPools(deps, name, signal),
    setTrust: async (
      input: SetNodeTrustInput,
      mutation: AuditedMutationContext,
    ): Promise<Node & { warnings?: Warning[] }> => {
      await setTrust(deps, input, mutation);
      const node = await service.get(input.name, mutation.signal);
      const warnings = await deps.warnAboutExposedBackups({ node: input.name }, mutation.signal);
      return { ...node, ...(warnings.length > 0 && { warnings }) };
    },
    /**
     * Deletes a node and revokes its certificate. Throws `IN_USE`, `CONFIRMATION_REQUIRED`, or `CONFLICT` for a live
     * replica, which would register again immediately.
     */
    delete: (input: RemoveNodeInput, mutation: AuditedMutationContext): Promise<RemoveNodeOutput> =>
      deleteNode({ ...deps, writer }, input, mutation),
  };
};
export type NodesApi = ReturnType<typeof createNodesApi>;

const listSharedPools = async ({ resources }: Deps, node: string, signal: AbortSignal) =>
  (await resources.of(poolResource).read(signal))
    .all()
    .map(({ value }) => value)
    .filter(({ isShared, nodes }) => isShared && nodes.includes(node));

const setTrust = async (
  deps: Deps,
  { name, trusted }: SetNodeTrustInput,
  mutation: AuditedMutationContext,
): Promise<void> => {
  const { events, generation, store } = deps;
  const { actor, audit, signal } = mutation;
  const plan = async (current: Resource<NodeRecord> | null) => {
    if (current === null) throw notFoundError(nodeKind, name);
    const { isReplica, isTrusted = isReplica } = toNodeInfoWithTrust(current.value, generation);
    if (isTrusted === trusted) return null;
    if (isReplica)
      throw new AppError('CONFLICT', {
        message: `host ${name} is part of the control plane and is always trusted, because it holds the cluster's keys`,
        hint: 'To move the maintenance of backups away from the control plane hosts, trust another host.',
      });
    // Trust admits a host to replicated storage, but its VMs may need the pool afterward.
    const kept = trusted ? [] : (await listSharedPools(deps, name, signal)).filter(({ ceph }) => ceph !== undefined);
    const consequences = kept.map(({ place }) => ({
      type: 'pool-access-remains',
      subject: `${name}/${place.name}`,
      message: `Host ${name} can still read and change all disks in storage pool ${place.name}, until you remove it from the pool.`,
    }));
    const guard = await requireConsent(mutation, { change: { nodes: [[name, { isTrusted: trusted }]] }, consequences });
    audit.change({ before: { trusted: isTrusted }, after: { trusted } });
    const type = trusted ? 'node.trusted' : 'node.untrusted';
    const event = await events.toPut({ type, subject: name, detail: `Requested by ${actor.name}` }, signal);
    const record = { ...current.value, trustedInGeneration: trusted ? generation : undefined };
    return { record, compares: guard.compares, then: [event, ...guard.then] };
  };
  await store.modify(name, plan, { signal });
};

/** Creates the function that reads what is needed to describe any number of nodes. */
const createNodeDescriber = (deps: Deps) => {
  const { links } = deps;
  const vmsStore = createVmsStore(deps.resources);
  const readFreeSpace = createNodeQueryCache(deps, (node, signal) =>
    links.call({ node, call: nodeCalls.free }, {}, { signal }),
  );
  return async (_nodes: unknown, signal: AbortSignal) => {
    const [vms, pools, networks, freeSpace] = await Promise.all([
      vmsStore.read(signal),
      deps.getPoolsByNode(signal),
      deps.getNetworksByNode(signal),
      readFreeSpace(FREE_SPACE_MAX_AGE_MS),
    ]);
    return ({ value: record, metadata }: Resource<NodeRecord>): Description<typeof nodeKind> => {
      const {
        name,
        labels: _labels,
        description: _description,
        ...info
      } = toNodeInfoWithTrust(record, deps.generation);
      const free = record.isAlive ? freeSpace.get(name) : undefined;
      const used = { vms: 0, cpus: 0, memoryBytes: 0 };
      for (const { value } of vms.find('node', name)) {
        // The index also has the VMs that are migrating to the node.
        if (value.node !== name) continue;
        used.vms += 1;
        if (value.desired !== 'running') continue;
        used.cpus += value.spec.cpus;
        used.memoryBytes += value.spec.memoryBytes;
      }
      const status = {
        ...info,
        freeDiskBytes: free?.diskBytes ?? null,
        freeMemoryBytes: free?.memoryBytes ?? null,
        used,
        unmanagedVms: deps.countUnmanagedVms(name) || undefined,
        pools: [...pools(name)],
        networks: [...networks(name)],
        network: deps.describeNodeNetwork(record),
        observedGeneration: metadata.generation,
        conditions: [{ type: 'Ready', ...(record.isAlive ? ALIVE : SILENT), since: info.since }],
      };
      return { status };
    };
  };
};

const formatNames = (names: readonly string[]): string =>
  `${names.slice(0, 10).join(', ')}${names.length > 10 ? ', …' : ''}`;

/** Lists the VMs, the backups and the last copies of images on a node. `text` is a clause with their names. */
const listContents = async (
  { backupsOn, imagesOnlyOn }: Deps,
  { name, vms }: { readonly name: string; readonly vms: readonly string[] },
  signal: AbortSignal,
) => {
  const backups = await backupsOn(name, signal);
  const backedUp = [...new Set(backups.map(({ vm }) => vm))];
  const deadlinesMs = backups.map(({ recoverableUntil }) => (recoverableUntil ? Date.parse(recoverableUntil) : 0));
  return [
    {
      names: vms,
      problem: `${name} still has these VMs`,
      remedy: advice`Migrate the VMs with ${step('drain-host', name)}, or delete them.`,
    },
    {
      names: backedUp,
      problem: `${name} stores the only copy of backups of these VMs`,
      remedy: advice`Create new VM backups in another location, then delete the backups on this host (see ${step('show-vm-backups')}). ${getDeletedBackupsHint(deadlinesMs)}`,
    },
    {
      names: await imagesOnlyOn(name, signal),
      problem: `${name} may store the only copy of these images`,
      remedy: advice`Copy each image to another host with ${step('copy-image')}, or delete it.`,
    },
  ].flatMap(({ names, problem, remedy }) =>
    names.length === 0 ? [] : [{ text: `${problem}: ${formatNames(names)}`, remedy }],
  );
};

/** Throws `IN_USE` with all contents, so that a user who forces the deletion knows everything that will be lost. */
const requireEmpty: (...args: Parameters<typeof listContents>) => Promise<void> = async (deps, node, signal) => {
  const found = await listContents(deps, node, signal);
  if (found.length > 0)
    throw new AppError('IN_USE', {
      message: found.map(({ text }) => text).join('; '),
      hint: advice`${joinAdvice(found.map(({ remedy }) => remedy))} If the host is permanently gone, use --force to abandon its VMs, backups and images.`,
    });
};

const deleteNode = async (
  deps: Deps & { readonly writer: ResourceWriter<NodeRecord> },
  { name, force, confirm, resourceVersion }: RemoveNodeInput,
  mutation: AuditedMutationContext,
): Promise<RemoveNodeOutput> => {
  const { clock, etcd, events, store, writer } = deps;
  const { actor, audit, signal } = mutation;
  if (force && confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `force-deleting host ${name} removes its VMs from the cluster, powers off its HA VMs, and requires confirmation`,
      hint: 'Send the request again with "confirm" set to the name of the host.',
    });
  const vmsStore = createVmsStore(deps.resources);
  /** Deletes one batch of the node's VMs, and the node together with the last batch. Returns all deleted VMs. */
  const deleteBatch = async (earlier: readonly string[], version?: string): Promise<string[]> => {
    let removedVms = [...earlier];
    let hasMore = false;
    await writer.delete({ name, resourceVersion: version }, mutation, async (current) => {
      const record = requireReadable(nodeKind, name, current);
      const { publicKeyPem } = record;
      if (publicKeyPem === null && record.isAlive)
        throw new AppError('CONFLICT', {
          message: `cannot delete host ${name}, because it is part of the control plane and would immediately register again`,
          hint: advice`To remove the whole host, run ${step('remove-host', name)}. To keep its host, set node.enabled: false in its configuration, and restart it.`,
        });
      const { vms, allocationGuard } = await vmsStore.inventory(signal);
      const vmNames = vms.filter((vm) => vm.value.node === name).map((vm) => vm.value.spec.name);
      if (!force) await requireEmpty(deps, { name, vms: vmNames }, signal);
      const batch = vmNames.slice(0, DELETE_BATCH_SIZE);
      removedVms = [...new Set([...earlier, ...batch])];
      hasMore = batch.length < vmNames.length;
      const then = [...allocationGuard.then, ...batch.flatMap(vmsStore.remove)];
      if (hasMore) return { record, compares: allocationGuard.compares, then };
      const serials = publicKeyPem === null ? [] : [serialForKey(publicKeyPem)];
      const detail = `Deleted by ${actor.name}, along with the records of ${pluralize(removedVms.length, 'VM')}`;
      then.push(
        store.removeLiveness(name),
        // The VMs of the node are adopted if the node joins again.
        vmsStore.deletedUpTo.remove(name),
        ...(await buildRevokeOps(etcd, { serials, atMs: clock.now() }, { signal })),
      );
      then.push(await events.toPut({ type: 'node.removed', subject: name, detail }, signal));
      return { compares: allocationGuard.compares, then };
    });
    if (removedVms.length > 0) audit.change({ after: { removedVms } });
    return hasMore ? deleteBatch(removedVms) : removedVms;
  };
  return { name, removedVms: await deleteBatch([], resourceVersion) };
};
