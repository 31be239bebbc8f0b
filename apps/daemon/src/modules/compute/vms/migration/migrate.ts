/**
 * Migrates a VM to another node or pool, and drains nodes. A single write to the VM's record commits a migration:
 * before it, the VM belongs to the source, and after it, to the target. Nodes never get the outcome from the job but
 * request it (`getMigrationVerdict`), so it is the same whether the job finishes, dies or is canceled. See DESIGN.md.
 */

import type { MigrateVmInput, VmTask } from '@quorate/core/api/vms';
import { migrationCalls } from '@quorate/core/compute/migration-calls';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema, hasProcess } from '@quorate/core/compute/vm';
import { getAllDisks } from '@quorate/core/compute/vm-disks';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { formatElapsed } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import { abandonDuringOutage } from '@quorate/kit/outage';
import { z } from 'zod';
import { commit } from '../../../../platform/store/txn';
import { requireAllowedPool } from '../../admission/admission';
import type { StoredVm, VmRecord } from '../../definitions/vm';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import { requireHaSupport } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { getVmState } from '../state/queries';
import {
  defineTaskHandler,
  getPendingJob,
  isJobActive,
  type RequestContext,
  requireIdle,
  startTask,
  type TaskContext,
  type TaskPlan,
  throwVmNotFound,
} from '../state/tasks';
import { withMigrationSlots } from './migration-slots';
import { type MigrationAttempt, type TransferResult, transferVm } from './migration-transfer';
import { abandonMigration, findAttempt, withTargetNode } from './migration-verdict';

/**
 * The timeout for rolling back a failed attempt, independent of the job's signal. Nodes that miss the rollback request
 * the outcome on their own.
 */
const ROLLBACK_TIMEOUT_MS = 15_000;
/** The timeout for the source to release the paused guest. */
const RELEASE_TIMEOUT_MS = 5_000;
const PLACEMENT_ERROR_CODES = ['NODE_UNSCHEDULABLE', 'NODE_UNREACHABLE', 'QEMU_MISSING', 'POOL_FULL', 'POOL_UNUSABLE'];

const PAYLOAD_SHAPE = {
  from: z.string(),
  to: z.string(),
  pool: ComputeNameSchema.nullable(),
  liveOnly: z.boolean().optional(),
  bytesPerSecond: z.number().optional(),
};
type Route = z.output<z.ZodObject<typeof PAYLOAD_SHAPE>>;

/** Chooses the target node and plans the task. Throws `INVALID_INPUT` and placement errors. */
const planTask = async (
  deps: VmsDeps,
  { value: record, modRevision }: StoredVm,
  { node, pool: name, liveOnly, bytesPerSecond, signal }: Omit<MigrateVmInput, 'name'> & Pick<RequestContext, 'signal'>,
) => {
  const { spec, node: from, desired } = record;
  const { inventory, place, pool } = await readPlacementState(deps, signal);
  const isNewPool = name !== undefined && getAllDisks(spec).some(({ volume }) => volume.pool.name !== name);
  if (isNewPool) await requireAllowedPool(deps.resources, { project: spec.project, pool: name }, signal);
  if (node === from && !isNewPool)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${spec.name} is already on node ${from}`,
      hint: 'Specify a different node, or omit the node to have one selected automatically.',
    });
  if (name !== undefined && spec.ha && !pool(name).isShared)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${spec.name} has high availability enabled, which requires a shared storage pool, but pool ${name} is not shared`,
      hint: 'Choose a shared pool, or disable high availability for the VM.',
    });
  if (isNewPool && spec.ha) await requireHaSupport(deps, [name], signal);
  const pools = getAllDisks(spec).map(({ volume }) => ({
    name: name ?? volume.pool.name,
    bytes: isNewPool || !pool(volume.pool.name).isShared ? 0 : null,
  }));
  const request = { ...getRequirements(spec), pools, memoryBytes: desired === 'running' ? spec.memoryBytes : 0 };
  const placeOnSameNode = () => place({ ...request, node: from });
  const placeOnOtherNode = () => place({ ...request, node, excludedNodes: [from] });
  // For a pool change, a running VM prefers another node, because live migration is not possible within one node.
  const to = await (node !== undefined || !isNewPool
    ? placeOnOtherNode()
    : desired === 'running'
      ? placeOnOtherNode().catch(placeOnSameNode)
      : placeOnSameNode().catch(placeOnOtherNode));
  const payload: Route = {
    from,
    to,
    pool: isNewPool ? name : null,
    ...(liveOnly && { liveOnly }),
    ...(bytesPerSecond && { bytesPerSecond }),
  };
  return {
    records: [{ value: record, modRevision }],
    targetNode: to,
    payload,
    allocationGuard: inventory.allocationGuard,
  } satisfies TaskPlan;
};

/** Creates the operations that migrate a VM and drain a node. A drain uses `stop` for VMs that cannot be migrated. */
export const createMigrations = (
  deps: VmsDeps,
  stop: (input: { name: string; force: false }, context: RequestContext) => Promise<VmTask>,
) => {
  /** Starts a migration. Throws `NOT_FOUND`, `VM_BUSY`, `INVALID_INPUT`, and placement errors. */
  const migrate = async (input: MigrateVmInput, context: RequestContext): Promise<VmTask> => {
    const { signal } = context;
    const plan = async (found: StoredVm | null) => {
      const stored = found ?? throwVmNotFound(input.name);
      await requireIdle(deps, stored.value, signal);
      return planTask(deps, stored, { ...input, signal });
    };
    const task = await startTask(deps, { name: input.name, kind: 'vm.migrate', plan }, context);
    // The response names the target node.
    return { ...task, node: String((await deps.queue.jobs.show(task.jobId, signal)).payload.to) };
  };
  const evacuate = async (record: VmRecord, context: RequestContext): Promise<VmTask | null> => {
    const { name } = record.spec;
    const job = await getPendingJob(deps, record, context.signal);
    if (isJobActive(job) && hasTaskTrait(job.kind, 'vacatesNode')) return { name, node: record.node, jobId: job.id };
    return migrate({ name }, context).catch((error: unknown) => {
      if (!isAppError(error) || !PLACEMENT_ERROR_CODES.includes(error.code)) throw error;
      return record.desired === 'running' ? stop({ name, force: false }, context) : null;
    });
  };
  /**
   * Migrates all VMs off a node, and stops running VMs that no other node can take. If a VM is busy, throws `VM_BUSY`
   * after all other VMs have been handled.
   */
  const drain = async (node: string, context: RequestContext): Promise<VmTask[]> => {
    // VMs cannot be migrated from a node that is not connected.
    if (!deps.links.connectedNodes().includes(node)) return [];
    const records = (await deps.store.read(context.signal))
      .find('node', node)
      .flatMap(({ value }) => (value.node === node ? [value] : []))
      .sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1));
    const tasks: VmTask[] = [];
    const busyErrors: unknown[] = [];
    // Place the largest VMs first, because the small ones fit into the remaining space.
    for (const record of records.sort((a, b) => b.spec.memoryBytes - a.spec.memoryBytes)) {
      const task = await evacuate(record, context).catch((error: unknown) =>
        isAppError(error, 'VM_BUSY') ? void busyErrors.push(error) : Promise.reject(error),
      );
      if (task) tasks.push(task);
    }
    if (busyErrors.length > 0) throw busyErrors[0];
    return tasks;
  };
  return { migrate, drain };
};

export const createMigrationHandler = (deps: VmsDeps) =>
  defineTaskHandler(deps, {
    kind: 'vm.migrate',
    shape: PAYLOAD_SHAPE,
    work: async (route, task) => {
      const { record, run } = task;
      const { id, name } = record.spec;
      const disks = getAllDisks(record.spec);
      const settle = (node: string, signal: AbortSignal) =>
        deps.links.call({ node, call: migrationCalls.settle }, { id }, { signal });
      const isCommitted =
        record.node === route.to && disks.every(({ volume }) => volume.pool.name === (route.pool ?? volume.pool.name));
      let pausedAtMs: number | null = null;
      if (!isCommitted) {
        const attempt = randomHex(4);
        try {
          // After this write, no earlier attempt can commit.
          await task.updateProgress(
            () => ({ step: 'migrating', attempt }),
            (current) => withTargetNode(current, route.to),
          );
          for (const node of [route.to, route.from]) await settle(node, run.signal);
          const slots = { ...route, run, checkWhileWaiting: () => requireNoPendingRestart(deps, name) };
          // The job waits only now, when a guest that an earlier attempt left paused is running again.
          pausedAtMs = await withMigrationSlots(deps.links, slots, async (bytesPerSecond) => {
            const startedAtMs = deps.clock.monotonic();
            const findOutage = () => findTargetOutage(deps, route, task);
            const result = await abandonDuringOutage({ clock: deps.clock, signal: run.signal, findOutage }, (signal) =>
              transferVm(deps, { ...route, attempt, bytesPerSecond }, { ...task, run: { ...run, signal } }),
            );
            const durationMs = Math.round(deps.clock.monotonic() - startedAtMs);
            await commitMigration(deps, { ...route, attempt, run }, { ...result, durationMs });
            return result.pausedAtMs;
          });
        } catch (error) {
          const signal = withTimeout(deps.signal, ROLLBACK_TIMEOUT_MS);
          await abandonMigration(deps, { id, attempt }, signal).catch(() => undefined);
          await Promise.allSettled([settle(route.to, signal), settle(route.from, signal)]);
          throw error;
        }
      }
      deps.failpoint('migration.decided');
      const releaseSource = () =>
        route.from === route.to
          ? null
          : settle(route.from, withTimeout(run.signal, RELEASE_TIMEOUT_MS)).catch(() => null);
      // A failure here is safe, because an unreachable source never resumes the guest on its own.
      await releaseSource();
      deps.failpoint('migration.source-released');
      const { resumedAgoMs } = await settle(route.to, run.signal).catch((error: unknown) => {
        // The source may still hold the claim of an HA VM, so the job retries.
        const isTransient = record.spec.ha && isAppError(error) && error.code !== 'QEMU_FAILED';
        throw isTransient
          ? new AppError('NODE_UNREACHABLE', {
              message: `VM ${name} cannot resume on node ${route.to} yet: ${error.message}`,
            })
          : error;
      });
      const settledAtMs = deps.clock.monotonic();
      await releaseSource();
      if (pausedAtMs === null || resumedAgoMs === null) return undefined;
      const pauseMs = Math.max(0, Math.round(settledAtMs - resumedAgoMs - pausedAtMs));
      run.log(`The guest was paused for ${formatElapsed(pauseMs)}.`, 'note');
      return (current) => {
        const last = current.lastMigration;
        return { ...current, lastMigration: last && { ...last, report: { ...last.report, pauseMs } } };
      };
    },
  });

/**
 * Returns an error if the target has lost a pool that the VM will use. The source would wait for the target without a
 * timeout, and the migration would keep its slots.
 */
const findTargetOutage = async (
  deps: VmsDeps,
  { to, pool }: Pick<MigrationAttempt, 'pool' | 'to'>,
  { record, run }: TaskContext,
): Promise<AppError | undefined> => {
  const pools = getAllDisks(record.spec).map(({ volume }) => pool ?? volume.pool.name);
  const nodes = await deps.nodes(run.signal).catch(() => []);
  const lost = nodes.find(({ name }) => name === to)?.lostPools?.find((name) => pools.includes(name));
  if (lost === undefined) return undefined;
  return new AppError('POOL_UNUSABLE', {
    message: `cannot migrate VM ${record.spec.name}: storage pool ${lost} is not responding on node ${to}`,
    hint: `Migrate the VM again when "quorate pool show ${lost}" reports no problem.`,
  });
};

/** Throws `VM_STATE` if an HA VM is down. Failover waits for a VM's job, so that job must not wait for a slot. */
const requireNoPendingRestart = (deps: VmsDeps, name: string): void => {
  const vm = deps.store.cache.get(name);
  if (!vm?.value.spec.ha || vm.value.desired !== 'running') return;
  const state = getVmState(deps, vm);
  if (state === 'unknown' || state === 'missing' || hasProcess(state)) return;
  throw new AppError('VM_STATE', {
    message: `VM ${name} stopped unexpectedly while its migration was waiting`,
    hint: 'High availability restarts the VM. Migrate the VM again afterward if necessary.',
  });
};

/** Commits the migration with a single write that assigns the VM to the target. */
const commitMigration = async (
  deps: VmsDeps,
  { from, to, pool, attempt, run }: MigrationAttempt & Pick<TaskContext, 'run'>,
  { spec, eventSuffix, relayReason, durationMs }: TransferResult & { readonly durationMs: number },
): Promise<void> => {
  const { events, store } = deps;
  const { name } = spec;
  const detail = `VM ${name} was migrated ${from === to ? `on node ${to}` : `from ${from} to ${to}`}${pool === null ? '' : ` and now uses storage pool ${pool}`}${eventSuffix}`;
  const event = await events.toPut({ type: 'vm.migrated', ...toVmSubject(spec), detail }, run.signal);
  const finishedAt = new Date(deps.clock.now()).toISOString();
  deps.failpoint('migration.transferred');
  for (;;) {
    const found = await store.get(name, run.signal);
    const operation = await findAttempt(deps, { id: spec.id, attempt }, run.signal);
    if (found?.value.task?.jobId !== run.id || operation === undefined)
      throw new AppError('JOB_LEASE_LOST', { message: `this attempt to migrate VM ${name} is no longer active` });
    const report = { jobId: run.id, from, to, finishedAt, durationMs, pauseMs: null, relayReason };
    const record = { ...withTargetNode(found.value, undefined), node: to, spec, lastMigration: { attempt, report } };
    const compares = [
      store.unchanged(name, found.modRevision),
      store.operations.unchanged(operation.value, operation.modRevision),
    ];
    const then = [store.put(record), store.operations.write(operation.value, null), event];
    if ((await commit(deps, { compares, then }, { signal: run.signal })).ok) return;
  }
};
