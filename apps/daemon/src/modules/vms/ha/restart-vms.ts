/** Places several unclaimed HA VMs in one plan, and records their starts in one transaction. */

import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import type { NetworkPlan } from '@quorate/core/networks/network';
import type { NodeInfo } from '@quorate/core/nodes/node';
import type { UnclaimedVm } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { commit, grantLease } from '../../../platform/store/txn';
import type { StoredVm, VmRecord, VmResource } from '../../resources/definitions/vm';
import {
  getRequirements,
  getRestartRequirements,
  type PlacementState,
  readPlacementState,
} from '../placement/placement-state';
import { buildChange } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { withNetworks } from '../state/network-settings';
import type { OldWriter } from '../state/old-writers';
import { reportStrandedVms } from './unclaimed-vms';

/** A VM to restart. `restartsMs` includes the time of this restart, unless `powerOn` is set. */
export type Restart = {
  readonly stored: VmResource;
  readonly state: UnclaimedVm['state'];
  readonly restartsMs: number[];
  readonly crashesMs: number[];
  /** Set if the VM starts after a cluster shutdown. */
  readonly powerOn?: VmRecord['powerOn'];
  /** The task that continues after the restart. */
  readonly task: VmRecord['task'];
  /** True if the VM's latest start has not succeeded. */
  readonly hasFailedToStart: boolean;
  /** Lists the VMs that have an earlier turn, but still wait for their start order. Their capacity stays free. */
  readonly listAhead?: () => readonly StoredVm[];
  /** Why the restart must wait for the VM's old host. */
  readonly oldWriter: OldWriter | null;
};
type Stranded = { readonly stored: StoredVm; readonly message: string; readonly oldWriter?: OldWriter };
type PlacedRestart = Restart & { readonly record: VmRecord };

/** Limits the size of a transaction, and the time until the first VMs of a large node start. */
const MAX_RESTARTS_PER_TRANSACTION = 25;
/** How long a replica that dies during a failover can keep other changes waiting. */
const RESERVATION_SECONDS = 5;
/** A node reports a pool that has returned within about ten seconds, and the nodes do not reach it at the same time. */
const FORMER_NODE_WAIT_MS = 20_000;
/** Since when another node could take each VM that waits for its former node, in monotonic milliseconds. */
const placeableSinceMs = new WeakMap<StoredVm, number>();
const SYSTEM_ACTOR = 'quorate';
const PLACEMENT_ERROR_CODES = [
  'NODE_UNSCHEDULABLE',
  'NODE_UNREACHABLE',
  'QEMU_MISSING',
  'POOL_FULL',
  'POOL_UNUSABLE',
  'NOT_FOUND',
];

/**
 * Restarts the VMs in the given order, and reports those that must wait. It stops when a VM has changed, which
 * usually means that another replica has committed the same plan. Throws on etcd errors.
 *
 * @returns The names of the VMs that wait for a suitable node or for their old host.
 */
export const restartVms = async (
  deps: VmsDeps,
  restarts: readonly Restart[],
  signal: AbortSignal,
): Promise<ReadonlySet<string>> => {
  const strandedNames = new Set<string>();
  for (let offset = 0; offset < restarts.length; offset += MAX_RESTARTS_PER_TRANSACTION) {
    const batch = restarts.slice(offset, offset + MAX_RESTARTS_PER_TRANSACTION);
    let stranded = await restartBatch(deps, batch, signal);
    if (stranded === 'outpaced')
      stranded = await withReservedGuard(deps, () => restartBatch(deps, batch, signal), signal);
    if (typeof stranded === 'string') break;
    for (const { stored, message, oldWriter } of stranded) {
      strandedNames.add(stored.value.spec.name);
      const failure = oldWriter
        ? `cannot fail over yet, because ${oldWriter.cause}`
        : `cannot be restarted until a suitable host is available: ${message}`;
      if (!stored.value.isStranded)
        await updateUnclaimedVm(deps, { stored, change: { isStranded: true }, failure }, signal);
    }
    await reportStrandedVms(
      deps,
      new Map(
        stranded.map(({ stored, message, oldWriter }) => [
          stored.value.spec.name,
          { message, isOldWriter: oldWriter !== undefined },
        ]),
      ),
      signal,
    );
  }
  return strandedNames;
};

/**
 * Plans and commits the restarts. Returns the VMs that no node can take, `changed` if a VM has changed or has a claim,
 * or `outpaced` if the plan lost the allocation guard to an unrelated change.
 */
const restartBatch = async (deps: VmsDeps, batch: readonly Restart[], signal: AbortSignal) => {
  const { store } = deps;
  const hasChanged = () =>
    batch.some(({ stored }) => store.cache.get(stored.value.spec.name)?.modRevision !== stored.modRevision);
  const cluster = await readPlacementState(deps, signal, { isFailover: true });
  const networks = await deps.networks.places(signal);
  if (hasChanged()) return 'changed' as const;
  const { placed, stranded } = await planRestarts(cluster, batch, { networks, nowMs: deps.clock.monotonic() });
  if (placed.length === 0 || (await commitRestarts(deps, { placed, cluster }, signal))) return stranded;
  const { allocationGuard } = await store.inventory(signal, { isFailover: true });
  const isSameGuard = isDeepStrictEqual(allocationGuard.compares, cluster.inventory.allocationGuard.compares);
  return isSameGuard || hasChanged() ? ('changed' as const) : ('outpaced' as const);
};

/** Runs `work` while the guarded changes of users wait on all replicas, so that they cannot outpace it again. */
const withReservedGuard = async <T>(deps: VmsDeps, work: () => Promise<T>, signal: AbortSignal): Promise<T> => {
  const lease = await grantLease(deps, RESERVATION_SECONDS, { signal });
  try {
    await deps.etcd.txn({ compares: [], then: deps.store.reserveGuard(lease) }, { signal });
    return await work();
  } finally {
    // If this fails, the lease expires.
    await deps.etcd.leaseRevoke(lease, { signal }).catch(() => undefined);
  }
};

type RecordUpdate = { readonly stored: StoredVm; readonly change: Partial<VmRecord>; readonly failure: string | null };

/** Updates the record of an unclaimed VM, and records a `vm.failed` event if `failure` is set. */
export const updateUnclaimedVm = async (
  deps: VmsDeps,
  { stored: { value, modRevision }, change, failure }: RecordUpdate,
  signal: AbortSignal,
): Promise<void> => {
  const { claims, events, store } = deps;
  const { name, id } = value.spec;
  const event =
    failure === null
      ? []
      : [
          await events.toPut(
            { type: 'vm.failed', ...toVmSubject(value.spec), detail: `VM ${name} ${failure}` },
            signal,
          ),
        ];
  await commit(
    deps,
    {
      compares: [store.unchanged(name, modRevision), claims.unclaimed(id)],
      then: [...event, store.put({ ...value, ...change })],
    },
    { signal },
  );
};

/** Chooses a node for each VM. Each choice counts the VMs that were placed before it. */
const planRestarts = async (
  cluster: PlacementState,
  restarts: readonly Restart[],
  { networks, nowMs }: { readonly networks: readonly NetworkPlan[]; readonly nowMs: number },
) => {
  const placed: PlacedRestart[] = [];
  const stranded: Stranded[] = [];
  const reserved = new Set<StoredVm>();
  const reserve = async (vm: StoredVm): Promise<void> => {
    reserved.add(vm);
    const request = getRestartRequirements(withNetworks(vm.value, networks).spec);
    const node = await cluster.place(request).catch(() => null);
    if (node !== null) cluster.reserve(request, node);
  };
  for (const restart of restarts) {
    for (const vm of restart.listAhead?.() ?? []) if (!reserved.has(vm)) await reserve(vm);
    const { stored, restartsMs, crashesMs, powerOn, oldWriter } = restart;
    if (oldWriter !== null) {
      const message = `VM ${stored.value.spec.name} cannot fail over yet, because ${oldWriter.cause}. ${oldWriter.hint}`;
      stranded.push({ stored, message, oldWriter });
      continue;
    }
    const current = withNetworks(stored.value, networks);
    const { spec, node: previousNode } = current;
    const request = getRestartRequirements(spec);
    const previous = cluster.nodes.find(({ name }) => name === previousNode);
    const blocker = restart.state === 'lost' ? null : findUnsafeMount(spec, previous);
    if (blocker !== null) {
      stranded.push({ stored, message: blocker });
      continue;
    }
    const preference = prefersFormerNode(restart) ? { node: previousNode } : { excludedNodes: [previousNode] };
    try {
      const node = await cluster.place({ ...request, ...preference }).catch(() => cluster.place(request));
      if (node !== previousNode && waitsForFormerNode(restart, previous, nowMs)) continue;
      const record = {
        ...current,
        node,
        restartsMs,
        crashesMs,
        powerOn: powerOn ?? stored.value.powerOn,
        isStranded: false,
        givenUpReason: undefined,
      };
      cluster.reserve(request, node);
      placed.push({ ...restart, record });
    } catch (error) {
      if (!isAppError(error) || !PLACEMENT_ERROR_CODES.includes(error.code)) throw error;
      placeableSinceMs.delete(stored);
      stranded.push({ stored, message: error.message });
    }
  }
  return { placed, stranded };
};

/** On an unsafe NFS mount, the kernel can still send the writes of a process that has exited. */
const findUnsafeMount = (spec: VmSpec, node: NodeInfo | undefined): string | null => {
  const unsafePool = getRequirements(spec).pools.find(({ name }) => node?.haUnsafePools?.includes(name));
  if (node === undefined || unsafePool === undefined) return null;
  return `host ${node.name} has an unsafe mount of pool ${unsafePool.name} and may still write to the disks; correct the mount, or power off the host and confirm that it is off`;
};

/** After repeated failures, the current node is the last choice. A reboot of its host is no such failure. */
const prefersFormerNode = ({ powerOn, restartsMs, state, hasFailedToStart }: Restart): boolean =>
  powerOn !== undefined || restartsMs.length === 1 || (state === 'stopped' && !hasFailedToStart);

/**
 * After an outage, all VMs would start on the first node that sees their pool. A node that has lost a pool under a running
 * VM reports that VM as crashed, and is not waited for.
 */
const waitsForFormerNode = ({ state, stored }: Restart, former: NodeInfo | undefined, nowMs: number): boolean => {
  const lacksPool = stored.value.spec.disks.some(({ volume }) => former?.lostPools?.includes(volume.pool.name));
  if (state !== 'stopped' || !lacksPool) return false;
  placeableSinceMs.set(stored, placeableSinceMs.get(stored) ?? nowMs);
  return nowMs - (placeableSinceMs.get(stored) ?? 0) < FORMER_NODE_WAIT_MS;
};

/**
 * Writes the records and events. Returns false if a VM has changed or has a claim, or if the plan is outdated.
 */
const commitRestarts = async (
  deps: VmsDeps,
  { placed, cluster }: { readonly placed: readonly PlacedRestart[]; readonly cluster: PlacementState },
  signal: AbortSignal,
): Promise<boolean> => {
  const { claims, events, store } = deps;
  const { allocationGuard } = cluster.inventory;
  const getNode = (node: string) => cluster.nodes.find(({ name }) => name === node);
  // A start on the same node after a cluster shutdown is not a restart.
  const restarted = placed.filter(({ powerOn, record, stored }) => !powerOn || record.node !== stored.value.node);
  const eventPuts = await Promise.all(
    restarted.map(({ stored, state, record: { spec, node } }) => {
      const losesKvm = getNode(stored.value.node)?.accel === 'kvm' && getNode(node)?.accel === 'tcg';
      const note = losesKvm ? `. Host ${node} has no KVM, so the VM is emulated and much slower` : '';
      const lostPool = getRequirements(spec).pools.find(({ name }) =>
        getNode(stored.value.node)?.lostPools?.includes(name),
      );
      const reason = restartReason(state, stored.value.node, lostPool?.name);
      const detail = `Restarting VM ${spec.name} on host ${node} because ${reason}${note}`;
      return events.toPut({ type: 'vm.restarted', ...toVmSubject(spec), detail }, signal);
    }),
  );
  const compares = placed.flatMap(({ stored, record: { spec } }) => [
    store.unchanged(spec.name, stored.modRevision),
    claims.unclaimed(spec.id),
  ]);
  const puts = placed.map((restart) => store.put(withStart(restart, deps.clock.now())));
  const txn = {
    compares: [...compares, ...allocationGuard.compares],
    then: [...puts, ...allocationGuard.then, ...eventPuts],
  };
  return (await commit(deps, txn, { signal })).ok;
};

const withStart = ({ stored, record, task }: PlacedRestart, nowMs: number): VmRecord => {
  const start = buildChange(stored, {
    id: randomBytes(8).toString('hex'),
    power: { state: 'running', cause: 'failover' },
    request: { by: SYSTEM_ACTOR, at: new Date(nowMs).toISOString() },
  });
  // The start also applies an earlier change, so a client that waits for that change follows the start.
  const { generation } = record.change === undefined || record.change.state === 'applied' ? start : record.change;
  return {
    ...record,
    unconfirmedAbove: undefined,
    change: { ...start, generation },
    // An undo of the task must not return the VM to its former node.
    task: task && { ...task, before: task.before && { ...task.before, node: record.node } },
  };
};

const restartReason = (state: UnclaimedVm['state'], node: string, lostPool?: string): string => {
  if (state === 'lost') return `its host ${node} is unreachable and can no longer run the VM`;
  if (lostPool !== undefined) return `its host ${node} lost storage pool ${lostPool}`;
  if (state === 'crashed') return `its QEMU process on ${node} exited unexpectedly`;
  if (state === 'absent') return `it should be running, but its host ${node} has no record of it`;
  return `it should be running, but its host ${node} reported it as ${state}`;
};
