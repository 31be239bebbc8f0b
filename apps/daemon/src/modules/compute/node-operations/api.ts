/** The API operations on nodes: list, get, drain, cordon, uncordon and delete. */

import type { NodeLinks } from '@quorate/agent/client/links';
import type {
  DrainNodeOutput,
  ListNodesInput,
  ListNodesOutput,
  Node,
  RemoveNodeInput,
  RemoveNodeOutput,
} from '@quorate/core/api/nodes';
import { filterBySelector } from '@quorate/core/api/resources';
import { filterBySearch } from '@quorate/core/api/search';
import { nodeCalls } from '@quorate/core/compute/node-wire';
import { AppError } from '@quorate/core/errors/app-error';
import type { EventType } from '@quorate/core/events/event';
import { pluralize } from '@quorate/core/text/format';
import type { ServiceContext } from '../../../platform/context';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { buildRevokeOps } from '../../cluster/certificates/revocations-store';
import type { VmBackupsService } from '../backups/service';
import type { NodeRecord, NodesStore, StoredNode } from '../definitions/node';
import { createVmsStore } from '../definitions/vm';
import type { NetworksService } from '../networks/service';
import { serialForKey } from '../nodes/admission';
import { toNodeInfo } from '../nodes/info';
import { createNodeQueryCache } from '../nodes/query-cache';
import type { PoolsService } from '../pools/service';
import type { VmsService } from '../vms/service';

type OtherServices = Pick<VmsService, 'drain'> &
  Pick<PoolsService, 'getPoolsByNode' | 'imagesOnlyOn'> &
  Pick<NetworksService, 'getNetworksByNode' | 'describeNodeNetwork'> &
  Pick<VmBackupsService, 'backupsOn'>;
type Deps = Pick<ServiceContext, 'clock' | 'etcd' | 'resources' | 'events' | 'signal'> &
  OtherServices & { readonly store: NodesStore; readonly links: NodeLinks };
/** With `isRetry`, a node that no longer exists counts as deleted. */
type RemovalContext = Omit<AuditedMutationContext, 'idempotency'> & {
  readonly idempotency: { readonly isRetry: boolean };
};

/** The number of VM records deleted per transaction. etcd allows at most 128 operations in a transaction. */
const DELETE_BATCH_SIZE = 50;
const FREE_SPACE_MAX_AGE_MS = 10_000;

/** Returns the changed record and the event that reports the change, or null if there is nothing to change. */
type SchedulingChange = (record: NodeRecord) => { readonly record: NodeRecord; readonly type: EventType } | null;

const markDrained: SchedulingChange = (record) =>
  record.isDrained ? null : { record: { ...record, isDrained: true }, type: 'node.drained' };

const markCordoned: SchedulingChange = (record) =>
  record.isDrained || record.isCordoned ? null : { record: { ...record, isCordoned: true }, type: 'node.cordoned' };

const markSchedulable: SchedulingChange = (record) => {
  if (!record.isDrained && !record.isCordoned) return null;
  return { record: { ...record, isDrained: false, isCordoned: false }, type: 'node.uncordoned' };
};

/** Creates the node operations. Those that take a node's name throw `NOT_FOUND` for an unknown node. */
export const createNodesApi = (deps: Deps) => {
  const { etcd, events, store } = deps;
  const getDescriber = createNodeDescriber(deps);
  const describeOne = async (record: NodeRecord, signal: AbortSignal): Promise<Node> =>
    (await getDescriber(signal))(record);
  const setScheduling = async (
    name: string,
    apply: SchedulingChange,
    { actor, audit, signal }: AuditedMutationContext,
  ): Promise<NodeRecord> => {
    for (;;) {
      const { value, modRevision } = await requireNode(store, name, signal);
      const changed = apply(value);
      if (changed === null) return value;
      const { record, type } = changed;
      const event = await events.toPut({ type, subject: name, detail: `Requested by ${actor.name}` }, signal);
      if (
        !(
          await commit(
            { etcd },
            { compares: [store.unchanged(name, modRevision)], then: [event, store.put(record)] },
            { signal },
          )
        ).ok
      )
        continue;
      audit.change({ before: { state: toNodeInfo(value).state }, after: { state: toNodeInfo(record).state } });
      return record;
    }
  };
  return {
    list: async ({ search, selector }: ListNodesInput, signal: AbortSignal): Promise<ListNodesOutput> => {
      const [records, describe] = await Promise.all([store.list(signal), getDescriber(signal)]);
      const nodes = records.map(describe);
      return {
        nodes: [
          ...filterBySearch(filterBySelector(nodes, selector), search, ({ name, state, accel, pools, networks }) => [
            name,
            state,
            accel,
            ...pools,
            ...networks,
          ]),
        ],
      };
    },
    get: async (name: string, signal: AbortSignal): Promise<Node> =>
      describeOne((await requireNode(store, name, signal)).value, signal),
    drain: async (name: string, mutation: AuditedMutationContext): Promise<DrainNodeOutput> => {
      const record = await setScheduling(name, markDrained, mutation);
      const tasks = [...(await deps.drain(name, mutation))];
      return { node: await describeOne(record, mutation.signal), tasks };
    },
    /**
     * Stops placing new VMs on a node, without migrating its VMs. Throws `CONFLICT` until every replica supports
     * cordoning.
     */
    cordon: async (name: string, mutation: AuditedMutationContext): Promise<Node> => {
      return describeOne(await setScheduling(name, markCordoned, mutation), mutation.signal);
    },
    /** Makes a cordoned or drained node schedulable again. */
    uncordon: async (name: string, mutation: AuditedMutationContext): Promise<Node> =>
      describeOne(await setScheduling(name, markSchedulable, mutation), mutation.signal),
    /**
     * Deletes a node and revokes its certificate. Throws `IN_USE`, `CONFIRMATION_REQUIRED`, or `CONFLICT` for a live
     * replica, which would register again immediately.
     */
    remove: (input: RemoveNodeInput, mutation: RemovalContext): Promise<RemoveNodeOutput> =>
      remove(deps, input, mutation),
  };
};
export type NodesApi = ReturnType<typeof createNodesApi>;

const requireNode = async (store: NodesStore, name: string, signal: AbortSignal): Promise<StoredNode> => {
  const found = await store.get(name, signal);
  if (found === null)
    throw new AppError('NOT_FOUND', {
      message: `node ${name} does not exist`,
      hint: 'Run "quorate node list" to list the nodes.',
    });
  return found;
};

/** Creates the function that reads what is needed to describe any number of nodes. */
const createNodeDescriber = (deps: Deps) => {
  const { links } = deps;
  const vmsStore = createVmsStore(deps.resources);
  const readFreeSpace = createNodeQueryCache(deps, (node, signal) =>
    links.call({ node, call: nodeCalls.free }, {}, { signal }),
  );
  return async (signal: AbortSignal): Promise<(record: NodeRecord) => Node> => {
    const [vms, pools, networks, freeSpace] = await Promise.all([
      vmsStore.read(signal),
      deps.getPoolsByNode(signal),
      deps.getNetworksByNode(signal),
      readFreeSpace(FREE_SPACE_MAX_AGE_MS),
    ]);
    return (record) => {
      const { name } = record;
      const free = record.isAlive ? freeSpace.get(name) : undefined;
      const used = { vms: 0, cpus: 0, memoryBytes: 0 };
      for (const { value } of vms.find('node', name)) {
        // The index also has the VMs that are migrating to the node.
        if (value.node !== name) continue;
        used.vms += 1;
        used.cpus += value.spec.cpus;
        used.memoryBytes += value.spec.memoryBytes;
      }
      return {
        ...toNodeInfo(record),
        freeDiskBytes: free?.diskBytes ?? null,
        freeMemoryBytes: free?.memoryBytes ?? null,
        used,
        pools: [...pools(name)],
        networks: [...networks(name)],
        network: deps.describeNodeNetwork(record),
      };
    };
  };
};

const formatNames = (names: readonly string[]): string =>
  `${names.slice(0, 10).join(', ')}${names.length > 10 ? ', …' : ''}`;

/**
 * Throws `IN_USE` if the node has VMs, backups or the last copy of an image. One error lists all, so that a user who forces the deletion knows
 * everything that will be lost.
 */
const requireEmpty = async (
  { backupsOn, imagesOnlyOn }: Deps,
  { name, vms }: { readonly name: string; readonly vms: readonly string[] },
  signal: AbortSignal,
) => {
  const backedUp = [...new Set((await backupsOn(name, signal)).map(({ vm }) => vm))];
  const found = [
    {
      names: vms,
      problem: `node ${name} still hosts these VMs`,
      remedy: `Migrate the VMs with "quorate node drain ${name}", or delete them.`,
    },
    {
      names: backedUp,
      problem: `node ${name} stores the only copy of backups of these VMs`,
      remedy:
        'Create new VM backups in another location, then delete the backups on this node (see "quorate vm backup list").',
    },
    {
      names: await imagesOnlyOn(name, signal),
      problem: `node ${name} may store the only copy of these images`,
      remedy: 'Copy each image to another node with "quorate image copy", or delete it.',
    },
  ].filter(({ names }) => names.length > 0);
  if (found.length > 0)
    throw new AppError('IN_USE', {
      message: found.map(({ problem, names }) => `${problem}: ${formatNames(names)}`).join('; '),
      hint: `${found.map(({ remedy }) => remedy).join(' ')} If the host is permanently gone, use --force to abandon its VMs, backups and images.`,
    });
};

const remove = async (
  deps: Deps,
  { name, force, confirm }: RemoveNodeInput,
  { actor, audit, idempotency, signal }: RemovalContext,
): Promise<RemoveNodeOutput> => {
  const { clock, etcd, events, store } = deps;
  if (force && confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `force-deleting node ${name} removes its VMs from the cluster, and requires confirmation`,
      hint: 'Send the request again with "confirm" set to the name of the node.',
    });
  const vmsStore = createVmsStore(deps.resources);
  const forgotten: string[] = [];
  if (idempotency.isRetry && (await store.get(name, signal)) === null) return { name, forgotten };
  for (;;) {
    const [{ value, modRevision }, { vms, allocationGuard }] = await Promise.all([
      requireNode(store, name, signal),
      vmsStore.inventory(signal),
    ]);
    const { publicKeyPem } = value;
    if (publicKeyPem === null && value.isAlive)
      throw new AppError('CONFLICT', {
        message: `cannot delete node ${name}, because it is also a replica and would immediately register again`,
        hint: 'Set node.enabled: false in the configuration of that replica, and restart the replica.',
      });
    const vmNames = vms.filter((vm) => vm.value.node === name).map((vm) => vm.value.spec.name);
    if (!force) await requireEmpty(deps, { name, vms: vmNames }, signal);
    const batch = vmNames.slice(0, DELETE_BATCH_SIZE);
    const then = [...allocationGuard.then, ...batch.flatMap(vmsStore.remove)];
    const isLast = batch.length === vmNames.length;
    if (isLast) {
      const serials = publicKeyPem === null ? [] : [serialForKey(publicKeyPem)];
      const detail = `Deleted by ${actor.name}, along with the records of ${pluralize(forgotten.length + batch.length, 'VM')}`;
      then.push(...store.remove(name), ...(await buildRevokeOps(etcd, { serials, atMs: clock.now() }, { signal })));
      then.push(await events.toPut({ type: 'node.removed', subject: name, detail }, signal));
    }
    if (
      !(
        await commit(
          { etcd },
          { compares: [...allocationGuard.compares, store.unchanged(name, modRevision)], then },
          { signal },
        )
      ).ok
    )
      continue;
    forgotten.push(...batch);
    audit.change({ before: toNodeInfo(value), after: { forgotten } });
    if (isLast) return { name, forgotten };
  }
};
