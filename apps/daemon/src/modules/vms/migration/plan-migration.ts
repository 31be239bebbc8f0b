/**
 * Plans the migration of one VM: its target node, and whether its guest keeps running. The preview, the request, a
 * drain and a rebalance use the same plan. See "Consent to downtime" in DESIGN.md.
 */
import type { MigrateVmInput, PlanMigrationInput, VmTask } from '@quorate/core/api/vms';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { chooseMigrationMethod, planMigration } from '@quorate/core/placement/migration-plan';
import { requireRestoreComplete } from '@quorate/core/vm-backups/instant-restore';
import {
  downtimeError,
  getAcceptedDowntime,
  isDowntime,
  isMethodAccepted,
  type PlannedMigration,
} from '@quorate/core/vms/downtime';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import { requireAllowedPool } from '../../resources/admission/admission';
import type { StoredVm, VmRecord } from '../../resources/definitions/vm';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import { requireHaSupport } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { withCurrentNetworks } from '../state/network-settings';
import {
  findVm,
  type RequestContext,
  requireIdle,
  startTask,
  type TaskContext,
  type TaskPlan,
  throwVmNotFound,
} from '../state/tasks';
import { listMigratedUse, type MigrationPayload } from './migrate';
import { planConversions } from './migration-bases';
import { observeProcess } from './migration-transfer';

type Target = Omit<PlanMigrationInput, 'name'>;
/** `pool` is null if the disks stay in their pools. */
type Route = { readonly to: string; readonly pool: string | null };
type MigrationRequest = Omit<MigrateVmInput, 'allowDowntime'>;

const NODE_TIMEOUT_MS = 5_000;
/** How many nodes are tried in search of one that can take the running guest. */
const MAX_TARGETS = 4;

/**
 * Reads the cluster, and returns a planner for any number of migrations. Its functions throw `INVALID_INPUT`,
 * `VM_STATE` and placement errors.
 */
export const openMigrationPlanner = async (deps: VmsDeps, signal: AbortSignal) => {
  const state = await readPlacementState(deps, signal);
  const callNode = createNodeCallers(deps, signal);

  /** Asks both nodes how a VM would be migrated. */
  const inspect = async ({ spec, node: from, desired }: VmRecord, { to, pool }: Route) => {
    const route = { name: spec.name, from, to };
    const isSameNode = from === to;
    const isShared = (name: string) => state.pool(name).isShared;
    const place = pool === null ? null : state.pool(pool).place;
    const plan = planMigration(spec, { attempt: '', isSameNode, pool: place, isShared });
    // The job repeats this check, but a preview must not promise a pool change that the job rejects.
    if (pool !== null) planConversions(plan, route, state.pools);
    try {
      const process = await observeProcess(spec.id, callNode(from), callNode(to));
      return { ...route, ...chooseMigrationMethod(plan, { process, isSameNode }) };
    } catch (error) {
      if (!isAppError(error, 'NODE_UNREACHABLE')) throw error;
      // The job waits for a node that is restarting, and causes no downtime because none was planned.
      const reason = `${error.message}, so the migration will fail if it requires downtime`;
      return { ...route, method: desired === 'running' ? ('live' as const) : ('offline' as const), reason };
    }
  };

  const plan = async (record: VmRecord, target: Target) => {
    const { node: from, desired } = record;
    requireRestoreComplete(record.spec);
    const { pool, request } = await planRequirements(deps, { record, target, getPool: state.pool }, signal);
    const placeOnSameNode = () => state.place({ ...request, node: from });
    const placeOnOtherNode = () => state.place({ ...request, node: target.node, excludedNodes: [from] });
    const place = (): Promise<string> => {
      if (target.node !== undefined || pool === null) return placeOnOtherNode();
      // For a pool change, a running VM prefers another node, because live migration is not possible within one node.
      return desired === 'running'
        ? placeOnOtherNode().catch(placeOnSameNode)
        : placeOnSameNode().catch(placeOnOtherNode);
    };
    let migration = await inspect(record, { to: await place(), pool });
    const excludedNodes = [from, migration.to];
    while (migration.method === 'restart' && target.node === undefined && excludedNodes.length <= MAX_TARGETS) {
      const other = await state
        .place({ ...request, excludedNodes })
        .then((to) => inspect(record, { to, pool }))
        .catch(() => null);
      if (other === null) break;
      if (other.method === 'live' && other.reason === null) migration = other;
      excludedNodes.push(other.to);
    }
    signal.throwIfAborted();
    /** Counts the VM as load on its target in the later plans of this planner. */
    const reserve = (): void => state.reserve(request, migration.to);
    return { migration, pool, reserve };
  };
  return { state, inspect, plan };
};
export type MigrationPlanner = Awaited<ReturnType<typeof openMigrationPlanner>>;

/** A node that has failed to respond is not called again, so that a plan for many VMs waits for it only once. */
const createNodeCallers = ({ links }: VmsDeps, signal: AbortSignal) => {
  const failures = new Map<string, AppError>();
  return (node: string): TaskContext['call'] =>
    async (call, input) => {
      const earlier = failures.get(node);
      if (earlier !== undefined) throw earlier;
      try {
        return await links.call({ node, call }, input, { signal: withTimeout(signal, NODE_TIMEOUT_MS) });
      } catch (cause) {
        signal.throwIfAborted();
        const error = new AppError('NODE_UNREACHABLE', { message: `host ${node} did not respond`, cause });
        failures.set(node, error);
        throw error;
      }
    };
};

type RequirementsInput = {
  readonly record: VmRecord;
  readonly target: Target;
  readonly getPool: (name: string) => { readonly isShared: boolean };
};

/** Validates a target, and returns what the VM requires of its new node. */
const planRequirements = async (deps: VmsDeps, input: RequirementsInput, signal: AbortSignal) => {
  const { record, target, getPool } = input;
  const { node: from, desired } = record;
  // A running guest keeps the settings that it started with. A stopped VM gets the current ones at its next start.
  const { spec } = desired === 'running' ? record : await withCurrentNetworks(deps, record, signal);
  const name = target.pool;
  const isNewPool = name !== undefined && getAllDisks(spec).some(({ volume }) => volume.pool.name !== name);
  if (isNewPool) await requireAllowedPool(deps.resources, { project: spec.project, pool: name }, signal);
  if (target.node === from && !isNewPool)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${spec.name} is already on host ${from}`,
      hint: 'Specify a different host, or omit the host to have one selected automatically.',
    });
  if (name !== undefined && spec.ha && !getPool(name).isShared)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${spec.name} has high availability enabled, which requires a shared storage pool, but pool ${name} is not shared`,
      hint: 'Choose a shared pool, or disable high availability for the VM.',
    });
  if (isNewPool && spec.ha) await requireHaSupport(deps, [name], signal);
  const pools = getAllDisks(spec).map(({ volume }) => ({
    name: name ?? volume.pool.name,
    bytes: isNewPool || !getPool(volume.pool.name).isShared ? 0 : null,
  }));
  const request = { ...getRequirements(spec), pools, memoryBytes: desired === 'running' ? spec.memoryBytes : 0 };
  return { pool: isNewPool ? name : null, request };
};

/**
 * Starts a migration. The job may cause only the downtime that this plan contains, even if the request accepts more.
 *
 * @returns The task, whose `node` is the target.
 * @throws AppError `NOT_FOUND`, `VM_BUSY`, `VM_STATE`, `INVALID_INPUT`, `DOWNTIME_NOT_ALLOWED`, or a placement error.
 */
export const startMigration = async (
  deps: VmsDeps,
  { name, acceptedDowntime, bytesPerSecond, ...target }: MigrationRequest,
  context: RequestContext,
): Promise<VmTask> => {
  const { signal } = context;
  const plan = async (found: StoredVm | null): Promise<TaskPlan> => {
    const { value: record, modRevision } = found ?? throwVmNotFound(name);
    await requireIdle(deps, record, signal);
    const planner = await openMigrationPlanner(deps, signal);
    const { migration, pool } = await planner.plan(record, target);
    const { from, to, method } = migration;
    if (!isMethodAccepted(method, acceptedDowntime)) throw downtimeError([migration]);
    const payload: MigrationPayload = {
      from,
      to,
      pool,
      ...(isDowntime(method) && { acceptedDowntime: method }),
      ...(bytesPerSecond && { bytesPerSecond }),
    };
    const { allocationGuard } = planner.state.inventory;
    // No project's budget may keep a node from being drained.
    const reservedPoolUse = context.isClusterRequest
      ? undefined
      : await listMigratedUse(deps, { spec: record.spec, to, pool }, signal);
    return { records: [{ value: record, modRevision }], targetNode: to, payload, reservedPoolUse, allocationGuard };
  };
  const task = await startTask(deps, { name, kind: 'vm.migrate', plan }, context);
  return { ...task, node: String((await deps.queue.jobs.show(task.jobId, signal)).payload.to) };
};

/** Creates the API methods that preview and start the migration of one VM. Both throw like `startMigration`. */
export const createMigrationOperations = (deps: VmsDeps) => ({
  planMigration: async ({ name, ...target }: PlanMigrationInput, signal: AbortSignal): Promise<PlannedMigration> => {
    const { value: record } = await findVm(deps, name, signal);
    await requireIdle(deps, record, signal);
    const planner = await openMigrationPlanner(deps, signal);
    return (await planner.plan(record, target)).migration;
  },
  migrate: ({ allowDowntime, ...input }: MigrateVmInput, context: RequestContext): Promise<VmTask> =>
    startMigration(deps, { ...input, acceptedDowntime: getAcceptedDowntime({ ...input, allowDowntime }) }, context),
});
