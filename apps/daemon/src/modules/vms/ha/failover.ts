/**
 * The failover loop, which restarts high-availability VMs that should be running but have no claim. Every replica runs
 * the loop, woken by an etcd watch, and a transaction ensures that only one replica restarts a VM. Safety depends on
 * the claims and on `../state/old-writers.ts`. This file decides when and where to restart.
 */

import type { Job } from '@quorate/core/api/jobs';
import { isShuttingDown } from '@quorate/core/hosts/shutdown';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { decideRestart, listRecentRestarts, type UnclaimedVm } from '@quorate/core/vms/claims';
import { createStartBarrier, sortInTurns } from '@quorate/core/vms/start-order';
import { hasTaskTrait, survivesFailover } from '@quorate/core/vms/task-kinds';
import { runLoop } from '@quorate/kit/loop';
import {
  createHaSuspensionStore,
  isConfirmedOff,
  isFailoverSuspended,
} from '../../resources/definitions/ha-suspension';
import { readShutdown } from '../../resources/definitions/shutdown';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import { getRequestedPowerState, isFailingOver } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { isBootDiskMissing } from '../state/disk-use';
import { findFormerWriter, findOldWriter } from '../state/old-writers';
import { fetchVmStatuses } from '../state/queries';
import { planStartOrder } from '../state/start-order';
import { getPendingJob, isJobActive } from '../state/tasks';
import { cancelWaitingTask, canYieldToRestart, isWaitingTask } from '../state/waiting-task';
import { startArbitration } from './arbitration';
import { createOpenStartCheck } from './open-starts';
import { type Restart, restartVms, updateUnclaimedVm } from './restart-vms';
import {
  GIVEN_UP_TEXTS,
  needsClaim,
  reportFailingStart,
  reportFencedVms,
  startUnclaimedVmTracker,
  type UnclaimedVms,
} from './unclaimed-vms';

const SHORT_DELAY_MS = 300;
const LONG_DELAY_MS = 3_000;
/** The interval when there is nothing to do. The watch wakes the loop earlier. */
const IDLE_DELAY_MS = 3_600_000;
/** The interval between the attempts to start a VM after a cluster shutdown, for example while its pool is missing. */
const POWER_ON_RETRY_MS = 15_000;
const MAX_CONCURRENT_CHECKS = 50;
const DOWN_STATES: readonly UnclaimedVm['state'][] = ['crashed', 'stopped', 'absent'];
/** The reason for each decision that leaves a VM stopped. A start is refused only after an interrupted revert. */
const GIVEN_UP_REASONS = { drop: undefined, 'give-up': 'RestartLimitReached', start: 'RevertInterrupted' } as const;

/**
 * The result of checking one VM. `blocksLaterVms` means that VMs with a higher start order must wait for this VM.
 * `restart` is set if the VM must be restarted now.
 */
type CheckResult = { readonly nextCheckMs: number; readonly blocksLaterVms?: boolean; readonly restart?: Restart };
/** The state that the loop keeps between iterations. */
type Failover = {
  readonly unclaimed: UnclaimedVms;
  /**
   * When each stranded VM is placed again, in monotonic milliseconds, so that other events do not repeat the search.
   */
  readonly retryAtMs: WeakMap<VmResource, number>;
  readonly checkOpenStart: ReturnType<typeof createOpenStartCheck>;
  /** Says whether a node still has time to reconnect after an outage. */
  readonly isAwaited: (node: string) => boolean;
};
type VmCheck = {
  readonly stored: VmResource;
  readonly view: NodeView;
  /** The ID of the cluster shutdown after which the VMs are being started, if any. */
  readonly shutdownId: string | undefined;
};
/** What one iteration knows about the nodes. Each node is queried at most once. */
type NodeView = {
  readonly isAlive: (node: string) => boolean;
  /** Returns when the node's lease expired, in Unix milliseconds, or undefined if the node is alive or unknown. */
  readonly getLostAtMs: (node: string) => number | undefined;
  readonly fetchState: (record: VmRecord) => Promise<UnclaimedVm['state']>;
  /** Returns true if `fetchState` has found a crash of the VM itself since its latest start. */
  readonly hasCrashed: (record: VmRecord) => Promise<boolean>;
};

/** Starts the failover loop, the watch that wakes it, and the takeovers. They run until the replica stops. */
export const startFailoverLoop = (deps: VmsDeps): void => {
  const { logger, signal } = deps;
  const unclaimed = startUnclaimedVmTracker(deps, () => loop.wake());
  const isAwaited = deps.startReconnectWait();
  const failover: Failover = {
    unclaimed,
    retryAtMs: new WeakMap(),
    checkOpenStart: createOpenStartCheck(deps),
    isAwaited,
  };
  startArbitration(deps, isAwaited);
  let nextCheckMs = IDLE_DELAY_MS;
  const run = async (runSignal: AbortSignal): Promise<void> => {
    await deps.untilServing(runSignal);
    await deps.gate.opened(runSignal);
    await deps.restoreHold.untilEnded(runSignal);
    nextCheckMs = await checkUnclaimedVms(deps, failover, runSignal);
  };
  const loop = runLoop({
    name: 'ha',
    everyMs: () => nextCheckMs,
    backoff: { baseMs: SHORT_DELAY_MS, maxMs: LONG_DELAY_MS },
    signal,
    logger,
    run,
  });
};

/**
 * Checks the unclaimed VMs in start order. Each step restarts the next VMs of all projects. A VM waits
 * only for the VMs of its own project and of `default`. Returns the delay until the next check, in milliseconds.
 */
const checkUnclaimedVms = async (
  deps: VmsDeps,
  { unclaimed, retryAtMs, checkOpenStart, isAwaited }: Failover,
  signal: AbortSignal,
): Promise<number> => {
  if (unclaimed.list().length === 0) return IDLE_DELAY_MS;
  if (!(await deps.claims.havePreviousClaimsExpired(signal))) return SHORT_DELAY_MS;
  // The shutdown is read first, so that a node that is no longer awaited is not seen in its state from before its return.
  const shutdown = await readShutdown(deps, signal);
  if (isShuttingDown(shutdown)) return LONG_DELAY_MS;
  const powerOn = shutdown?.phase === 'starting-vms' ? shutdown : undefined;
  const nodes = await deps.nodes(signal);
  const [cache] = await Promise.all([deps.store.read(signal), deps.writers.read(signal)]);
  const view = createNodeView(deps, nodes, signal);
  await reportFencedVms(
    deps,
    unclaimed.list().filter(({ value }) => !view.isAlive(value.node)),
    signal,
  );
  const { getNode } = await createHaSuspensionStore(deps.etcd).readCluster(signal);
  const isSuspended = ({ value: { node } }: VmResource): boolean =>
    !view.isAlive(node) && isFailoverSuspended(getNode(node), deps.generation);
  const mayReturn = (node: string): boolean =>
    !view.isAlive(node) && isAwaited(node) && !isConfirmedOff(getNode(node), deps.generation);
  // The claim of a VM on a lost node is about to end, so later VMs wait for that VM. A takeover can also take forever.
  const isRecent = ({ name, since }: NodeInfo): boolean =>
    mayReturn(name) || Math.abs(deps.clock.now() - Date.parse(since)) < 2 * deps.clusterSettings.getLease().longestMs;
  const expiring = nodes
    .flatMap((node) => (node.isAlive || !isRecent(node) ? [] : cache.find('node', node.name)))
    .filter(({ name, value }) => needsClaim(value) && !view.isAlive(value.node) && !unclaimed.has(name))
    .filter((vm) => !isSuspended(vm));
  const { barrier } = planStartOrder(deps, { shutdown, nodes, isFailover: true });
  const holdLaterVms = ({ value: { spec } }: VmResource) => barrier.add(spec);
  const isDue = ({ value: { node, spec } }: VmResource): boolean =>
    barrier.findEarlier(spec) === null && !powerOn?.awaitedNodes.includes(node);
  for (const vm of expiring) holdLaterVms(vm);
  const check = async (vm: VmResource): Promise<CheckResult> => {
    if (isSuspended(vm)) return { nextCheckMs: LONG_DELAY_MS };
    if (mayReturn(vm.value.node)) return { nextCheckMs: SHORT_DELAY_MS, blocksLaterVms: true };
    const waitMs = (retryAtMs.get(vm) ?? 0) - deps.clock.monotonic();
    if (waitMs > 0) return { nextCheckMs: waitMs };
    if (isLeftToChange(vm.value, view)) {
      await checkOpenStart(vm, () => isDownOnLiveNode(vm.value, view), signal);
      return { nextCheckMs: SHORT_DELAY_MS, blocksLaterVms: isRecentRestart(deps, vm.value) };
    }
    return checkVm(deps, { stored: vm, view, shutdownId: powerOn?.id }, signal);
  };

  let nextCheckMs = IDLE_DELAY_MS;
  const getTurn = assignTurns(cache.all());
  let pending = unclaimed.list().toSorted((a, b) => getTurn(a) - getTurn(b));
  while (pending.length > 0) {
    const group = selectEarliest(pending).filter(isDue);
    if (group.length === 0) return Math.min(nextCheckMs, SHORT_DELAY_MS);
    const selected = new Set(group);
    pending = pending.filter((vm) => !selected.has(vm));
    const waiting = pending.filter((vm) => !view.isAlive(vm.value.node) && !isSuspended(vm));
    const results: CheckResult[] = [];
    for (let offset = 0; offset < group.length; offset += MAX_CONCURRENT_CHECKS)
      results.push(...(await Promise.all(group.slice(offset, offset + MAX_CONCURRENT_CHECKS).map(check))));
    const restarts = results
      .flatMap(({ restart }) => restart ?? [])
      .map((restart) => ({
        ...restart,
        listAhead: () =>
          restart.state === 'lost' ? waiting.filter((vm) => getTurn(vm) < getTurn(restart.stored)) : [],
      }));
    const stranded = await restartVms(deps, restarts, signal);
    for (const vm of group) if (stranded.has(vm.name)) retryAtMs.set(vm, deps.clock.monotonic() + LONG_DELAY_MS);
    const blocking = group.filter(
      ({ name }, index) => results[index]?.blocksLaterVms || (results[index]?.restart && !stranded.has(name)),
    );
    for (const vm of blocking) holdLaterVms(vm);
    if (blocking.length > 0) nextCheckMs = SHORT_DELAY_MS;
    nextCheckMs = results.reduce((lowest, result) => Math.min(lowest, result.nextCheckMs), nextCheckMs);
  }
  return nextCheckMs;
};

/** Returns a function that returns a VM's position among all HA VMs, so that all replicas plan in the same order. */
const assignTurns = (vms: readonly VmResource[]) => {
  const specs = vms.flatMap(({ value: { spec, desired } }) => (spec.ha && desired === 'running' ? spec : []));
  const turns = new Map(sortInTurns(specs, (spec) => spec).map(({ id }, index) => [id, index]));
  return ({ value }: Restart['stored']): number => turns.get(value.spec.id) ?? turns.size;
};

/** Returns the VMs that wait for none of the others. */
const selectEarliest = (vms: readonly VmResource[]): VmResource[] => {
  const barrier = createStartBarrier();
  for (const { value } of vms) barrier.add(value.spec);
  return vms.filter(({ value }) => barrier.findEarlier(value.spec) === null);
};

const createNodeView = (deps: VmsDeps, nodes: readonly NodeInfo[], signal: AbortSignal): NodeView => {
  const aliveNodes = new Set(nodes.filter(({ isAlive }) => isAlive).map(({ name }) => name));
  const lostAtMs = new Map(nodes.filter(({ isAlive }) => !isAlive).map(({ name, since }) => [name, Date.parse(since)]));
  const queries = new Map<string, ReturnType<typeof fetchVmStatuses>>();
  return {
    isAlive: (node) => aliveNodes.has(node),
    getLostAtMs: (node) => lostAtMs.get(node),
    fetchState: async ({ node, spec }) => {
      if (!aliveNodes.has(node)) return 'lost';
      const query = queries.get(node) ?? fetchVmStatuses(deps, [node], signal);
      queries.set(node, query);
      const statuses = (await query).get(node);
      return statuses === undefined ? 'silent' : (statuses.get(spec.id)?.state ?? 'absent');
    },
    hasCrashed: async (record) => {
      const { node, spec } = record;
      // After a failed start, the node can still report an earlier crash.
      if (hasFailedToStart(record)) return false;
      const status = (await queries.get(node))?.get(node)?.get(spec.id);
      return status?.state === 'crashed' && !status.isHostFault;
    },
  };
};

/** An open start is left to its node while that node is alive. An open stop needs no node (see converge.ts). */
const isLeftToChange = (record: VmRecord, view: NodeView): boolean => {
  const requested = getRequestedPowerState(record);
  return requested === 'stopped' || (requested === 'running' && view.isAlive(record.node));
};

/** Later VMs wait only for a restart, and for at most one lease period. */
const isRecentRestart = ({ clock, config }: VmsDeps, record: VmRecord): boolean =>
  isFailingOver(record) && Math.abs(clock.now() - (record.restartsMs?.at(-1) ?? 0)) < config.node.lease;

const hasFailedToStart = ({ change }: VmRecord): boolean =>
  change?.power?.state === 'running' && change.state !== 'applied';

const isDownOnLiveNode = async (record: VmRecord, view: NodeView): Promise<boolean> =>
  view.isAlive(record.node) && DOWN_STATES.includes(await view.fetchState(record));

/** A job that keeps failing, for example because the node has lost the pool, must not keep a crashed VM down. */
const isWorking = async (job: Job | null, record: VmRecord, view: NodeView): Promise<boolean> =>
  isJobActive(job) && !(canYieldToRestart(job) && (await isDownOnLiveNode(record, view)));

const checkVm = async (deps: VmsDeps, check: VmCheck, signal: AbortSignal): Promise<CheckResult> => {
  const { stored, view } = check;
  const { value: record } = stored;
  const job = await getPendingJob(deps, record, signal);
  await reportFailingStart(deps, stored, signal);
  if (isWaitingTask(deps, job) && (await isDownOnLiveNode(record, view))) {
    await cancelWaitingTask(deps, job, signal);
    return { nextCheckMs: SHORT_DELAY_MS };
  }
  const openTask = record.task?.isDone === false && record.task.generation === deps.generation ? record.task : null;
  const task: UnclaimedVm['task'] = openTask && {
    kind: openTask.kind,
    job: (await isWorking(job, record, view)) ? 'alive' : 'ended',
  };
  const nowMs = deps.clock.now();
  // The decision would be to wait, so the node does not have to be queried.
  if (view.isAlive(record.node) && task?.job === 'alive') return { nextCheckMs: SHORT_DELAY_MS };
  const state = await view.fetchState(record);
  const hasDisks = !(await isCreatingDisks(deps, record, signal));
  const powerOn = planPowerOn(check, state, nowMs);
  if (powerOn === 'wait') return { nextCheckMs: LONG_DELAY_MS };
  const { earlier, ...counts } = countRestarts(record, { powerOn, nowMs, hasCrashed: await view.hasCrashed(record) });
  const decision = decideRestart({
    task,
    state,
    hasDisks,
    restartsMs: earlier,
    crashes: counts.crashesMs.length,
    nowMs,
  });
  if (decision === 'leave') return { nextCheckMs: IDLE_DELAY_MS };
  if (decision === 'wait') return { nextCheckMs: SHORT_DELAY_MS };
  // A start would define a VM that was deleted after the cluster backup, which would then look crashed, not missing.
  const mayBeDeleted = state === 'absent' || (state === 'lost' && record.unconfirmedAbove !== undefined);
  if (decision === 'start' && mayBeDeleted && (await isBootDiskMissing(deps, record, signal)))
    return { nextCheckMs: LONG_DELAY_MS };
  const committedJob = openTask?.isCommitted ? job : null;
  if (decision === 'start' && !isInterruptedRevert(deps, committedJob, view.getLostAtMs(record.node))) {
    const past = { ...counts, task: findSurvivingTask(openTask, job), hasFailedToStart: hasFailedToStart(record) };
    const writers = { view: deps.writers.peek(), vm: record };
    const oldWriter =
      state === 'lost' ? await findOldWriter(deps, writers, signal) : findFormerWriter(writers.view, record);
    return { nextCheckMs: LONG_DELAY_MS, restart: { stored, state, ...past, powerOn, oldWriter } };
  }
  return leaveStopped(deps, { stored, givenUpReason: GIVEN_UP_REASONS[decision] }, signal);
};

/** Returns the recent restarts before and after the next start, and the crashes among them. A power-on resets both. */
const countRestarts = (
  record: VmRecord,
  { powerOn, nowMs, hasCrashed }: Pick<Restart, 'powerOn'> & { readonly nowMs: number; readonly hasCrashed: boolean },
) => {
  if (powerOn !== undefined) return { earlier: [], restartsMs: [], crashesMs: [] };
  const earlier = listRecentRestarts(record.restartsMs, nowMs);
  const crashesMs = earlier.filter((atMs) => record.crashesMs?.includes(atMs));
  return { earlier, restartsMs: [...earlier, nowMs], crashesMs: hasCrashed ? [...crashesMs, nowMs] : crashesMs };
};

/** The first start after a cluster shutdown is not a restart, and neither is the repetition of a failed start. */
const planPowerOn = (
  { shutdownId, stored: { value } }: VmCheck,
  state: UnclaimedVm['state'],
  nowMs: number,
): Restart['powerOn'] | 'wait' => {
  if (shutdownId === undefined || state !== 'stopped') return undefined;
  if (value.powerOn?.shutdownId !== shutdownId) return { shutdownId, atMs: nowMs };
  if (!hasFailedToStart(value)) return undefined;
  return Math.abs(nowMs - value.powerOn.atMs) < POWER_ON_RETRY_MS ? 'wait' : { shutdownId, atMs: nowMs };
};

/** Returns the task that must finish or be undone after a restart. */
const findSurvivingTask = (task: VmRecord['task'], job: Job | null): VmRecord['task'] =>
  task?.interrupted ?? (survivesFailover(task?.kind) && isJobActive(job) ? task : null);

/** The step ends with a write of the VM's record, so a restart that is based on an older record cannot commit. */
const isCreatingDisks = async ({ store }: VmsDeps, { spec, task }: VmRecord, signal: AbortSignal): Promise<boolean> => {
  if (task?.isDone !== false || !hasTaskTrait(task.kind, 'createsVm')) return false;
  const operation = await store.operations.get({ vmId: spec.id, jobId: task.jobId }, signal);
  return operation?.value.progress.step === 'creating-disks';
};

const leaveStopped = async (
  deps: VmsDeps,
  { stored, givenUpReason }: { readonly stored: VmResource } & Pick<VmRecord, 'givenUpReason'>,
  signal: AbortSignal,
): Promise<CheckResult> => {
  const failure = givenUpReason === undefined ? null : GIVEN_UP_TEXTS[givenUpReason];
  await updateUnclaimedVm(deps, { stored, change: { desired: 'stopped', givenUpReason }, failure }, signal);
  return { nextCheckMs: SHORT_DELAY_MS };
};

/**
 * Returns true if the job is a snapshot revert whose result the lost node never reported, so that only some of the
 * disks may be reverted. A node that outlived the job has reported such a VM as powered off.
 */
const isInterruptedRevert = ({ clusterSettings }: VmsDeps, job: Job | null, lostAtMs: number | undefined): boolean => {
  if (job?.kind !== 'vm.revert' || job.endedAt === null || lostAtMs === undefined) return false;
  const hasNoResult = ['NODE_UNREACHABLE', 'TIMEOUT'].includes(job.error?.code ?? '');
  return hasNoResult && Date.parse(job.endedAt) >= lostAtMs - clusterSettings.getLease().longestMs;
};
