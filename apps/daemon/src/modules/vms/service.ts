/**
 * The VM service. It owns the VM records, which say where each VM is and which job may change it. It also stores the
 * status that each VM's node reports. See DESIGN.md.
 */

import type { PlanRebalanceInput } from '@quorate/core/api/placement';
import type { ResourceChanges, SetMetadataInput } from '@quorate/core/api/resources';
import type { Vm, WaitForVmInput } from '@quorate/core/api/vms';
import { claimRequests } from '@quorate/core/vms/claims';
import { migrationRequests } from '@quorate/core/vms/migration-calls';
import { TASK_KINDS, type TaskKindName } from '@quorate/core/vms/task-kinds';
import { vmRequests } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { lazy } from '@quorate/kit/lazy';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { awaitsNodes } from '../../platform/restore-hold';
import type { AuditedMutationContext } from '../../platform/store/txn';
import type { CommittingRun } from '../jobs/job-kind';
import { createResourceWriter } from '../resources/api/writer';
import { createNodesStore } from '../resources/definitions/node';
import { createVmsStore, vmResource } from '../resources/definitions/vm';
import { defineVmJobKind, type TaskPayload, TaskPayloadSchema } from '../resources/vm-job';
import { startFailoverLoop } from './ha/failover';
import { checkTakeover } from './ha/takeover';
import { createClaims } from './leases/claims';
import type { ChangeHooks } from './lifecycle/changes';
import { createCloudInitCheck, createCloudInitHandler, createCloudInitOperation } from './lifecycle/cloud-init';
import { createGuestShutdown } from './lifecycle/cluster-shutdown';
import { startConverging } from './lifecycle/converge';
import { createDeleteHandler, createDeleteOperation } from './lifecycle/delete';
import { createDiskHandlers } from './lifecycle/disk-tasks';
import { createDiskOperations } from './lifecycle/disks';
import { createEditHandlers, createEditOperations } from './lifecycle/edit';
import { createImportOperations } from './lifecycle/import';
import { createImportHandler } from './lifecycle/import-job';
import { startOperationCleanup } from './lifecycle/operation-cleanup';
import { createPowerHandlers, createPowerOperations } from './lifecycle/power';
import { createProvisioning } from './lifecycle/provision';
import { createProvisioningHandlers } from './lifecycle/provision-tasks';
import { createRenameOperations } from './lifecycle/rename';
import { createReplaceHandler, withReplacement } from './lifecycle/replace';
import { createSnapshotHandlers, createSnapshotOperations } from './lifecycle/snapshots';
import { createUnmanagedOperations } from './lifecycle/unmanaged';
import { createDrainOperations } from './migration/drain';
import { registerEvacuation } from './migration/evacuation';
import { createMigrationHandler } from './migration/migrate';
import { getMigrationVerdict } from './migration/migration-verdict';
import { createMigrationOperations } from './migration/plan-migration';
import { planRebalanceWithMethods } from './migration/rebalance';
import { createPlacementQueries } from './placement/placement-queries';
import { predictFailovers } from './placement/predict-failovers';
import { createLostVmOperations, createRecoverHandler } from './restore/recover';
import { startRestoreCopies } from './restore/restore-copies';
import { createRestoreInPlaceHandler, createRestoreInPlaceOperations } from './restore/restore-in-place';
import { createUndoRestoreOperation } from './restore/undo-restore';
import { createAllocations } from './state/allocations';
import { startComparingWithNodes } from './state/compare-with-nodes';
import type { VmsContext, VmsDeps, VmsServiceDeps } from './state/deps';
import { describeVm, toAuditSubject } from './state/describe';
import { createVmLocator } from './state/locator';
import { renderVmMetrics } from './state/metrics';
import { createVmQueries } from './state/queries';
import { createReconciler, handleStatusReport } from './state/reconcile';
import {
  deliverRecords,
  reconcileAfterKeyRotation,
  signCurrentRecord,
  startRecordDelivery,
} from './state/signed-records';
import { getStartTurns } from './state/start-order';
import { startVmStatuses } from './state/status';
import { createVmSummary } from './state/summary';
import type { TaskHandler } from './state/task-handler';
import { explainInterruption } from './state/task-outcome';
import { startTombstoneTrimming } from './state/trim-tombstones';
import { createUnmanagedVms } from './state/unmanaged-vms';
import { createUsageCache } from './state/usage';
import { waitForChange } from './state/wait-for-change';
import { type WatchOptions, watchVms } from './state/watch';

/** Limits status reports per node, because each report writes a record and an event. */
const MAX_REPORTS_PER_SECOND = 20;
/** The time after which a node is expected to have acted on a migration verdict. */
const RECONCILE_DELAY_MS = 5_000;
const LABEL_DELIVERY_TIMEOUT_MS = 1_000;

/** Creates the VM service. Reconciliation and failover start when a node connects. */
export const startVmsService = (context: VmsContext, services: VmsServiceDeps) => {
  const { links } = services;
  const store = createVmsStore(context.resources);
  const unmanaged = createUnmanagedVms(store, services.reportUnmanaged);
  const claims = createClaims({
    ...context,
    ...services,
    store,
  });
  const base = { ...context, ...services, logger: context.logger.child({ component: 'vms' }), store, claims };
  const deps: VmsDeps = {
    ...base,
    unmanaged,
    allocations: createAllocations(store),
    statuses: startVmStatuses(base),
    usage: createUsageCache(base),
    locateVm: createVmLocator(base),
    nodeRecords: createNodesStore(context.etcd, context.resources),
  };
  startRecordDelivery(deps);
  startComparingWithNodes(deps);
  const { scheduleReconcile, watch } = createReconciler(deps);
  const hooks = { sendNow: startConverging(deps), watch };
  const power = createPowerOperations(deps, hooks);

  // A cluster without nodes has no VMs, so it does not watch their claims and operations.
  const startFailover = lazy(() => startFailoverLoop(deps));
  const startCleanup = lazy(() => [startOperationCleanup, startTombstoneTrimming].map((start) => start(deps)));
  const watchKey = lazy(() => reconcileAfterKeyRotation(deps, scheduleReconcile));
  const getCopyResumer = lazy(() => startRestoreCopies(deps));
  const onLinked = (node: string): void => {
    getCopyResumer()(node);
    watchKey();
    startFailover();
    startCleanup();
    scheduleReconcile(node);
  };
  links.onConnected(onLinked);
  for (const node of links.connectedNodes()) onLinked(node);
  registerNodeHandlers(deps, scheduleReconcile);
  const drains = createDrainOperations(deps, power.stop);
  registerEvacuation(deps, drains.drain);

  const handlers = createTaskHandlers(deps, hooks, power.start);
  return {
    deps,
    kinds: createTaskKinds(context, deps, handlers),
    drains,
    countUnmanagedVms: (node: string): number => unmanaged.listOn(node).length,
    findUnmanagedReader: unmanaged.findBackupReader,
    guestShutdown: createGuestShutdown(deps),
    lostVms: createLostVmOperations(deps),
    predictFailovers: (exactNode: string | undefined, signal: AbortSignal) => predictFailovers(deps, exactNode, signal),
    metricsText: () => renderVmMetrics(deps),
    vms: {
      ...createResourceOperations(deps),
      summary: createVmSummary(deps),
      watch: (signal: AbortSignal, options?: WatchOptions): AsyncIterable<ResourceChanges<Vm>> =>
        watchVms(deps, signal, options),
      ...createPlacementQueries(deps),
      ...withReplacement(deps, createProvisioning(deps, watch)),
      ...createImportOperations(deps, hooks),
      ...power,
      ...createEditOperations(deps, hooks),
      ...createRenameOperations(deps, hooks),
      ...createUnmanagedOperations(deps, hooks),
      setCloudInit: createCloudInitOperation(deps),
      checkCloudInit: createCloudInitCheck(deps),
      ...createDiskOperations(deps, hooks),
      ...createSnapshotOperations(deps),
      ...createDeleteOperation(deps),
      ...createRestoreInPlaceOperations(deps),
      undoRestore: createUndoRestoreOperation(deps, hooks),
      ...createMigrationOperations(deps),
      planRebalance: (input: PlanRebalanceInput, signal: AbortSignal) => planRebalanceWithMethods(deps, input, signal),
      wait: (input: WaitForVmInput, signals: Parameters<typeof waitForChange>[2]) =>
        waitForChange(deps, input, signals),
    },
  };
};
export type VmsService = ReturnType<typeof startVmsService>;

const createTaskHandlers = (
  deps: VmsDeps,
  hooks: ChangeHooks,
  start: Parameters<typeof createRestoreInPlaceHandler>[1],
) => [
  ...createProvisioningHandlers(deps, hooks.watch),
  createImportHandler(deps, hooks.watch),
  ...createPowerHandlers(deps, hooks),
  ...createEditHandlers(deps),
  ...createDiskHandlers(deps),
  ...createSnapshotHandlers(deps),
  createDeleteHandler(deps),
  createReplaceHandler(deps),
  createRecoverHandler(deps),
  createRestoreInPlaceHandler(deps, start),
  createCloudInitHandler(deps),
  createMigrationHandler(deps),
];

const createTaskKinds = (context: VmsContext, deps: VmsDeps, handlers: readonly TaskHandler[]) => {
  const findHandler = (kind: TaskKindName) => handlers.find((handler) => handler.kind === kind);
  const runTask = async (kind: TaskKindName, payload: TaskPayload, run: CommittingRun) => {
    try {
      await findHandler(kind)?.run(payload, run);
    } catch (error) {
      throw await explainInterruption(deps, { ...payload, run }, error);
    }
    return { name: payload.name };
  };
  return TASK_KINDS.map((kind) => ({
    ...defineVmJobKind({
      schema: TaskPayloadSchema,
      kind,
      ...getJobLimits(kind, context),
      run: (payload, run) => runTask(kind, payload, run),
      undo: async (payload, run) => findHandler(kind)?.undo(TaskPayloadSchema.parse(payload), run),
    }),
    // The handler validates its own fields when it runs.
    schema: TaskPayloadSchema.extend(findHandler(kind)?.shape ?? {}),
  }));
};

/** Creates the queries and `setMetadata`, which is the only write that needs no idle VM. */
const createResourceOperations = (deps: VmsDeps) => {
  const queries = createVmQueries(deps);
  const writer = createResourceWriter(deps, vmResource, {
    getAuditedSpec: describeVm,
  });
  return {
    ...queries,
    setMetadata: async (input: SetMetadataInput, mutation: AuditedMutationContext): Promise<Vm> => {
      const { signal } = mutation;
      const { value } = await writer.setMetadata(input, mutation);
      mutation.audit.change(toAuditSubject(value.spec));
      // A restore right after the response must find the new labels. A slow or lost node gets them later.
      const delivery = { node: value.node, ids: [value.spec.id] };
      await deliverRecords(deps, delivery, withTimeout(signal, LABEL_DELIVERY_TIMEOUT_MS)).catch(() => undefined);
      return queries.get(input.name, mutation.signal);
    },
  };
};

/** A waiting migration occupies a worker, so a large drain must leave workers for other jobs, such as failovers. */
const getJobLimits = (kind: TaskKindName, { config }: VmsContext) =>
  kind === 'vm.migrate' ? { concurrency: Math.ceil(config.workers.concurrency / 2) } : {};

/** Registers the handlers for the requests that nodes send about their VMs. */
const registerNodeHandlers = (deps: VmsDeps, reconcile: (node: string) => void): void => {
  const { claims, clock, links } = deps;
  const limits = new Map<string, ReturnType<typeof createRateLimit>>();
  links.handle(vmRequests.statusChanged, async ({ status }, requester) => {
    const limit = limits.get(requester.node) ?? createRateLimit(MAX_REPORTS_PER_SECOND, clock);
    limits.set(requester.node, limit);
    await limit(1, requester.signal);
    // The status is stored first, so that a client that sees the event also sees the new state.
    await deps.statuses.refreshIfReachable({ node: requester.node, ids: [status.id] }, requester.signal);
    return handleStatusReport(deps, { status, ...requester });
  });
  links.handle(migrationRequests.verdict, async (request, requester) => {
    // Both nodes must get their verdict from the same record, and the review of a restore can still replace it.
    await deps.untilServing(requester.signal);
    const verdict = await getMigrationVerdict(deps, { ...request, ...requester });
    const reconcileLater = () => clock.sleep(RECONCILE_DELAY_MS, deps.signal).then(() => reconcile(requester.node));
    // The VM may have no record, so reconcile the node once it has acted on the verdict.
    if (verdict.kind === 'keep' && (verdict.isStale || request.mark.generation !== deps.generation))
      void reconcileLater().catch(
        warnAndContinue(deps.logger, 'failed to reconcile a host after a migration', {
          node: requester.node,
          signal: deps.signal,
        }),
      );
    const { node, signal } = requester;
    if (verdict.kind !== 'keep' || awaitsNodes(await deps.restoreHold.read(signal))) return verdict;
    return { ...verdict, signed: await signCurrentRecord(deps, { id: request.id, node }, signal) };
  });
  links.handle(vmRequests.startTurns, ({ ids }, requester) => getStartTurns(deps, ids, requester));
  links.handle(claimRequests.hold, claims.hold);
  links.handle(claimRequests.renew, claims.renew);
  links.handle(claimRequests.checkTakeover, ({ ids }, requester) => checkTakeover(deps, ids, requester));
  links.handle(claimRequests.release, claims.release);
};
