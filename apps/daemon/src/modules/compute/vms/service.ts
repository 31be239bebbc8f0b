/**
 * The VM service. It owns the VM records, which say where each VM is and which job may change it. It also stores the
 * status that each VM's node reports. See DESIGN.md.
 */

import type { ResourceChanges, SetMetadataInput } from '@quorate/core/api/resources';
import type { Vm, WaitForVmInput } from '@quorate/core/api/vms';
import { claimRequests } from '@quorate/core/compute/claims';
import { migrationRequests } from '@quorate/core/compute/migration-calls';
import { TASK_KINDS, type TaskKindName } from '@quorate/core/compute/task-kinds';
import { vmRequests } from '@quorate/core/compute/vm-calls';
import { lazy } from '@quorate/kit/lazy';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { createNodesStore } from '../definitions/node';
import { createVmsStore, vmResource } from '../definitions/vm';
import { createResourceWriter } from '../resources/writer';
import { defineVmJobKind, type TaskPayload, TaskPayloadSchema } from '../vm-job';
import { startFailoverLoop } from './ha/failover';
import { checkTakeover } from './ha/takeover';
import { createClaims } from './leases/claims';
import { createCloudInitHandler, createCloudInitOperation } from './lifecycle/cloud-init';
import { startConverging } from './lifecycle/converge';
import { createDeleteHandler, createDeleteOperation } from './lifecycle/delete';
import { createDiskHandlers, createDiskOperations } from './lifecycle/disks';
import { createEditHandlers, createEditOperations } from './lifecycle/edit';
import { createImportHandler, createImportOperations } from './lifecycle/import';
import { startOperationCleanup } from './lifecycle/operation-cleanup';
import { createPowerHandlers, createPowerOperations, createStopJobOperation } from './lifecycle/power';
import { createProvisioning, createProvisioningHandlers } from './lifecycle/provision';
import { createRebootHandler } from './lifecycle/reboot';
import { createRenameOperations } from './lifecycle/rename';
import { createSnapshotHandlers, createSnapshotOperations } from './lifecycle/snapshots';
import { createMigrationHandler, createMigrations } from './migration/migrate';
import { getMigrationVerdict } from './migration/migration-verdict';
import { createPlacementQueries } from './placement/placement-queries';
import { createLostVmOperations, createRecoverHandler } from './restore/recover';
import { createRestoreInPlaceHandler, createRestoreInPlaceOperations } from './restore/restore-in-place';
import { createAllocations } from './state/allocations';
import { withLastFence } from './state/confirm-restored-records';
import type { VmsContext, VmsDeps, VmsServiceDeps } from './state/deps';
import { describeVm } from './state/describe';
import { createVmLocator } from './state/locator';
import { renderVmMetrics } from './state/metrics';
import { createVmQueries } from './state/queries';
import { createReconciler, handleStatusReport } from './state/reconcile';
import { startVmStatuses } from './state/status';
import { createVmSummary } from './state/summary';
import { createUsageCache } from './state/usage';
import { waitForChange } from './state/wait-for-change';
import { type WatchOptions, watchVms } from './state/watch';

/** Limits status reports per node, because each report writes a record and an event. */
const MAX_REPORTS_PER_SECOND = 20;
/** The time after which a node is expected to have acted on a migration verdict. */
const RECONCILE_DELAY_MS = 5_000;

/** Creates the VM service. Reconciliation and failover start when a node connects. */
export const startVmsService = (context: VmsContext, services: VmsServiceDeps) => {
  const { links } = services;
  const store = createVmsStore(context.resources);
  const claims = createClaims({ ...context, store });
  const base = { ...context, ...services, logger: context.logger.child({ component: 'vms' }), store, claims };
  const deps: VmsDeps = {
    ...base,
    allocations: createAllocations(store),
    statuses: startVmStatuses(base),
    usage: createUsageCache(base),
    locateVm: createVmLocator(base),
    nodeRecords: createNodesStore(context.etcd, context.resources),
  };
  const { scheduleReconcile, watch } = createReconciler(deps);
  const hooks = { sendNow: startConverging(deps), watch };
  const { reboot, ...power } = createPowerOperations(deps, hooks);
  const { drain, migrate } = createMigrations(deps, createStopJobOperation(deps));

  // A cluster without nodes has no VMs, so it does not watch their claims and operations.
  const startFailover = lazy(() => startFailoverLoop(deps));
  const startCleanup = lazy(() => startOperationCleanup(deps));
  const onLinked = (node: string): void => {
    startFailover();
    startCleanup();
    scheduleReconcile(node);
  };
  links.onConnected(onLinked);
  for (const node of links.connectedNodes()) onLinked(node);
  registerNodeHandlers(deps, scheduleReconcile);

  const handlers = [
    ...createProvisioningHandlers(deps, watch),
    createImportHandler(deps, watch),
    ...createPowerHandlers(deps),
    ...createEditHandlers(deps),
    ...createDiskHandlers(deps),
    ...createSnapshotHandlers(deps),
    createDeleteHandler(deps),
    createRebootHandler(deps),
    createRecoverHandler(deps),
    createRestoreInPlaceHandler(deps, power.start),
    createCloudInitHandler(deps),
    createMigrationHandler(deps),
  ];
  const runTask = async (kind: TaskKindName, payload: TaskPayload, run: JobRun) => {
    await handlers.find((handler) => handler.kind === kind)?.run(payload, run);
    return { name: payload.name };
  };
  return {
    kinds: TASK_KINDS.map((kind) =>
      defineVmJobKind({
        schema: TaskPayloadSchema,
        kind,
        ...getJobLimits(kind, context),
        run: (payload, run) => runTask(kind, payload, run),
      }),
    ),
    drain,
    lostVms: createLostVmOperations(deps),
    metricsText: () => renderVmMetrics(deps),
    vms: {
      ...createResourceOperations(deps),
      summary: createVmSummary(deps),
      watch: (signal: AbortSignal, options?: WatchOptions): AsyncIterable<ResourceChanges<Vm>> =>
        watchVms(deps, signal, options),
      ...createPlacementQueries(deps),
      ...createProvisioning(deps, watch),
      ...createImportOperations(deps, watch),
      ...power,
      ...createEditOperations(deps, hooks),
      ...createRenameOperations(deps, hooks),
      setCloudInit: createCloudInitOperation(deps),
      ...createDiskOperations(deps, hooks),
      ...createSnapshotOperations(deps),
      ...createDeleteOperation(deps),
      ...createRestoreInPlaceOperations(deps),
      migrate,
      wait: (input: WaitForVmInput, signals: Parameters<typeof waitForChange>[2]) =>
        waitForChange(deps, input, signals),
      reboot: async (...request: Parameters<typeof reboot>) => {
        const task = await reboot(...request);
        // If the start fails, reconciliation releases the memory that is allocated to the VM.
        watch(task);
        return task;
      },
    },
  };
};
export type VmsService = ReturnType<typeof startVmsService>;

/** Creates the queries and `setMetadata`, which is the only write that needs no admission and no idle VM. */
const createResourceOperations = (deps: VmsDeps) => {
  const queries = createVmQueries(deps);
  const writer = createResourceWriter(deps, vmResource, { getAuditedSpec: describeVm });
  return {
    ...queries,
    setMetadata: async (input: SetMetadataInput, mutation: AuditedMutationContext): Promise<Vm> => {
      await writer.setMetadata(input, mutation, (vm, signal) => withLastFence(deps, vm, signal));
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
    const verdict = await getMigrationVerdict(deps, { ...request, ...requester });
    const reconcileLater = () => clock.sleep(RECONCILE_DELAY_MS, deps.signal).then(() => reconcile(requester.node));
    // The VM may have no record, so reconcile the node once it has acted on the verdict.
    if (verdict.kind === 'keep' && (verdict.isStale || request.mark.generation !== deps.generation))
      void reconcileLater().catch(() => undefined);
    return verdict;
  });
  links.handle(claimRequests.hold, claims.hold);
  links.handle(claimRequests.renew, claims.renew);
  links.handle(claimRequests.checkTakeover, ({ ids }, requester) => checkTakeover(deps, ids, requester));
  links.handle(claimRequests.release, claims.release);
};
