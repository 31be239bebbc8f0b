/**
 * Decides which VMs must wait for VMs with a lower start order on any node. Failover and the agents ask before they
 * start a VM automatically. See "Start order" in DESIGN.md.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { isShuttingDown } from '@quorate/core/hosts/shutdown';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { createStartBarrier, getMaxBootWaitMs } from '@quorate/core/vms/start-order';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/vms/task-kinds';
import { hasProcess } from '@quorate/core/vms/vm';
import type { StartTurns } from '@quorate/core/vms/vm-calls';
import { memoizeByObject } from '@quorate/kit/memoize';
import { readShutdown, type ShutdownRecord } from '../../resources/definitions/shutdown';
import type { VmResource } from '../../resources/definitions/vm';
import { getOpenChange, isFailingOver } from './change-state';
import type { VmsDeps } from './deps';

/** Why later VMs wait for a VM: its node has not returned, the VM has not started, or its guest is not ready. */
type Reason = 'absent' | 'stopped' | 'booting';

type PlanOptions = {
  readonly shutdown: ShutdownRecord | null;
  readonly nodes: readonly NodeInfo[];
  /** Only started VMs count for a failover, unless the cluster is being powered on. */
  readonly isFailover?: boolean;
};

/** A wait that no caller has seen for this long is over, and the VM's next wait gets the full time again. */
const FORGET_AFTER_MS = 30_000;
/** The time that a start may take, until the node begins to count the VM's delay. */
const LAUNCH_MS = 30_000;

/** When this replica first and last saw each wait, in monotonic milliseconds, by kind of wait and VM ID. */
const getWaits = memoizeByObject((_: VmsDeps) => new Map<string, { firstMs: number; lastMs: number }>());

/** Throws `CLUSTER_SHUTTING_DOWN` during a cluster shutdown, unless the operation stops a VM. */
export const requireNoShutdown = async (deps: VmsDeps, kind: TaskKindName, signal: AbortSignal): Promise<void> => {
  if (kind !== 'vm.stop' && isShuttingDown(await readShutdown(deps, signal)))
    throw new AppError('CLUSTER_SHUTTING_DOWN', { message: 'VMs can only be stopped while the cluster shuts down' });
};

/**
 * Finds the VMs for which later VMs wait. Every wait has a time limit. The cache of VMs must be current.
 *
 * @returns The barrier, and the number of VMs that are still expected to start or to become ready.
 */
export const planStartOrder = (deps: VmsDeps, { shutdown, nodes, isFailover = false }: PlanOptions) => {
  const awaitedNodes = shutdown?.phase === 'starting-vms' ? shutdown.awaitedNodes : null;
  const connectedNodes = new Set(deps.links.connectedNodes());
  const nodesByName = new Map(nodes.map((node) => [node.name, node]));
  const findReason = (vm: VmResource): Reason | null => {
    const info = nodesByName.get(vm.value.node);
    if (isFailover && awaitedNodes === null) return info?.isAlive ? findBooting(deps, vm) : null;
    return findWaitReason(deps, vm, { info, awaitedNodes, connectedNodes });
  };
  const candidates = deps.store.cache
    .all()
    .flatMap((vm) => {
      const reason = shouldRun(vm) ? findReason(vm) : null;
      return reason === null ? [] : [{ spec: vm.value.spec, reason }];
    })
    .sort((a, b) => a.spec.startOrder - b.spec.startOrder);

  const nowMs = deps.clock.monotonic();
  const waits = getWaits(deps);
  for (const [key, { lastMs }] of waits) if (nowMs - lastMs > FORGET_AFTER_MS) waits.delete(key);
  const measureMs = (key: string): number => {
    const { firstMs = nowMs } = waits.get(key) ?? {};
    waits.set(key, { firstMs, lastMs: nowMs });
    return nowMs - firstMs;
  };
  const powerOnWaitMs = deps.config.node.power_on_wait;
  const barrier = createStartBarrier();
  let pendingCount = 0;
  for (const { spec, reason } of candidates) {
    // This time also runs before the VM's turn and while its node is absent, so that the waits do not add up.
    const isOverdue = reason !== 'booting' && measureMs(`pending ${spec.id}`) >= powerOnWaitMs;
    if (reason !== 'absent' && barrier.findEarlier(spec) === null) {
      const turnMs = measureMs(`${reason} ${spec.id}`);
      if (reason === 'booting' && turnMs >= getMaxBootWaitMs(spec) + LAUNCH_MS) continue;
      // An overdue VM still gets the time to start. Otherwise, all VMs behind a failing VM would start together.
      if (isOverdue && turnMs >= Math.min(LAUNCH_MS, powerOnWaitMs)) continue;
    }
    barrier.add(spec);
    pendingCount += 1;
  }
  return { barrier, pendingCount };
};

/** Implements `vmRequests.startTurns`. A VM without a record on the requesting node never waits for its turn. */
export const getStartTurns = async (
  deps: VmsDeps,
  ids: readonly string[],
  { node, signal }: { readonly node: string; readonly signal: AbortSignal },
): Promise<StartTurns> => {
  const shutdown = await readShutdown(deps, signal);
  if (isShuttingDown(shutdown)) return { isShuttingDown: true, waiting: [] };
  const [cache, nodes] = await Promise.all([deps.store.read(signal), deps.nodes(signal)]);
  const { barrier } = planStartOrder(deps, { shutdown, nodes });
  const waiting = ids
    .flatMap((id) => cache.find('id', id))
    .flatMap(({ value }) => {
      const startOrder = value.node === node ? barrier.findEarlier(value.spec) : null;
      return startOrder === null ? [] : [{ id: value.spec.id, startOrder }];
    });
  return { isShuttingDown: false, waiting };
};

/** A VM that no node can take, or whose start by a user keeps failing, is not expected to run soon. */
const shouldRun = ({ value }: VmResource): boolean =>
  value.desired === 'running' &&
  value.lost === undefined &&
  !value.isStranded &&
  (getOpenChange(value)?.state !== 'retrying' || isFailingOver(value));

/** Only failover or a request starts a VM that has crashed or powered itself off. */
const willBeStarted = ({ value }: VmResource): boolean =>
  value.spec.ha || value.task?.isDone === false || getOpenChange(value)?.power?.state === 'running';

const findBooting = ({ store }: VmsDeps, { name, value }: VmResource): Reason | null => {
  if (getMaxBootWaitMs(value.spec) === 0) return null;
  const { report } = store.cache.status(name);
  return isFailingOver(value) || (report?.node === value.node && report.isBooting) ? 'booting' : null;
};

type NodeStates = {
  readonly info: NodeInfo | undefined;
  readonly awaitedNodes: readonly string[] | null;
  readonly connectedNodes: ReadonlySet<string>;
};

const findWaitReason = (
  deps: VmsDeps,
  vm: VmResource,
  { info, awaitedNodes, connectedNodes }: NodeStates,
): Reason | null => {
  const { node, spec, task } = vm.value;
  if (awaitedNodes?.includes(node)) return 'absent';
  if (!info?.isAlive) {
    if (awaitedNodes !== null) return spec.ha ? 'stopped' : null;
    // After a power failure there is no list of nodes to wait for, so every node that was lost recently counts.
    const lostForMs = deps.clock.now() - Date.parse(info?.since ?? '');
    return lostForMs >= 0 && lostForMs < deps.config.node.power_on_wait ? 'absent' : null;
  }
  // The stored report can be from before a power failure.
  if (!connectedNodes.has(node) || !deps.statuses.isSynchronized(node)) return 'stopped';
  const { report } = deps.store.cache.status(vm.name);
  const hasExited = report?.node === node && (report.state === 'crashed' || report.state === 'powered-off');
  if (hasExited && !willBeStarted(vm)) return null;
  const hasStarted = report?.node === node && hasProcess(report.state) && report.state !== 'starting';
  // An instant restore can wait for its backup without a limit, and the disks of a new VM can take hours to write.
  const isIncomplete = spec.restore !== undefined || (task?.isDone === false && hasTaskTrait(task.kind, 'createsVm'));
  if (!hasStarted) return isIncomplete ? null : 'stopped';
  return findBooting(deps, vm);
};
