/**
 * The job that migrates a VM to another node or pool. A single write to the VM's record commits a migration:
 * before it, the VM belongs to the source, and after it, to the target. Nodes never get the outcome from the job but
 * request it (`getMigrationVerdict`), so it is the same whether the job finishes, dies or is canceled. See DESIGN.md.
 */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { advice, step } from '@quorate/core/steps/advice';
import { formatElapsed } from '@quorate/core/text/format';
import { DowntimeSchema } from '@quorate/core/vms/downtime';
import { migrationCalls } from '@quorate/core/vms/migration-calls';
import { ComputeNameSchema, hasProcess, isPausedByDisk, isProcessState } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { randomHex } from '@quorate/kit/ids';
import { abandonDuringOutage } from '@quorate/kit/outage';
import * as z from 'zod';
import { listVmUse } from '../../resources/admission/pool-use';
import type { PoolUse, VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from '../state/deps';
import { getVmState } from '../state/queries';
import {
  type CommittingTask,
  defineTaskHandler,
  isRejection,
  markTaskCommitted,
  withOutcome,
} from '../state/task-handler';
import { type TaskContext, updateTaskRecord } from '../state/tasks';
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

const PAYLOAD_SHAPE = {
  from: z.string(),
  to: z.string(),
  pool: ComputeNameSchema.nullable(),
  acceptedDowntime: DowntimeSchema.optional(),
  bytesPerSecond: z.number().optional(),
  isClusterRequest: z.boolean().optional(),
};
export type MigrationPayload = z.output<z.ZodObject<typeof PAYLOAD_SHAPE>>;

export const createMigrationHandler = (deps: VmsDeps) =>
  defineTaskHandler(deps, {
    kind: 'vm.migrate',
    shape: PAYLOAD_SHAPE,
    work: async (route, task) => {
      const { record, run } = task;
      const { id, name } = record.spec;
      const settle = (node: string, signal: AbortSignal) =>
        deps.links.call({ node, call: migrationCalls.settle }, { id }, { signal });
      let pausedAtMs: number | null = null;
      if (!hasMoved(record, run)) {
        await reserveTarget(deps, route, task);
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
          pausedAtMs = await withMigrationSlots(
            deps.links,
            { ...slots, project: task.record.spec.project },
            async (bytesPerSecond) => {
              const startedAtMs = deps.clock.monotonic();
              const findOutage = () => findTargetOutage(deps, route, task);
              const result = await abandonDuringOutage(
                { clock: deps.clock, signal: run.signal, findOutage },
                (signal) =>
                  transferVm(deps, { ...route, attempt, bytesPerSecond }, { ...task, run: { ...run, signal } }),
              );
              const durationMs = Math.round(deps.clock.monotonic() - startedAtMs);
              await commitMigration(deps, { ...route, attempt, run }, { ...result, durationMs });
              return result.pausedAtMs;
            },
          );
        } catch (error) {
          // The undo of a canceled job follows immediately, and also rolls back.
          if (!isAppError(run.signal.reason, 'CANCELLED')) await rollBackAttempt(deps, { ...route, attempt }, task);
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
        // Failover waits for the job of an HA VM, so that job must end. The target continues without the job.
        if (record.spec.ha || isRejection(task, error)) run.allowFailure('keep');
        // The source may still hold the claim of an HA VM, so the job retries.
        const isTransient = record.spec.ha && isAppError(error) && error.code !== 'QEMU_FAILED';
        if (isTransient)
          throw new AppError('NODE_UNREACHABLE', {
            message: `VM ${name} was migrated, but cannot resume on host ${route.to} yet: ${error.message}`,
          });
        throw withOutcome(`VM ${name} was migrated to host ${route.to}, but has not resumed`, error);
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
    undo: async (payload, task) => {
      const { id } = task.record.spec;
      const progress = await task.readProgress();
      if (progress?.step === 'migrating')
        await abandonMigration(deps, { id, attempt: progress.attempt }, task.run.signal);
      if (task.run.hasRun) await settleBothNodes(deps, { ...z.object(PAYLOAD_SHAPE).parse(payload), id });
      return undefined;
    },
  });

/** Returns what a VM occupies at the target of a migration, including the saved memory of a guest in a full pool. */
export const listMigratedUse = async (
  { pools, store }: VmsDeps,
  { spec, to, pool }: Pick<VmRecord, 'spec'> & Pick<MigrationPayload, 'pool' | 'to'>,
  signal: AbortSignal,
): Promise<PoolUse[]> => {
  const target = (await pools.known(signal)).find(({ place }) => place.name === pool)?.place;
  const savesMemory = isPausedByDisk(store.cache.status(spec.name).report?.state ?? 'stopped');
  return listVmUse({ spec, node: to }).map((use, index) => ({
    ...use,
    pool: target ?? use.pool,
    bytes: use.bytes + (savesMemory && index === 0 ? spec.memoryBytes : 0),
  }));
};

/** An undo releases what the request has reserved, so a job that a user retries reserves the space again. */
const reserveTarget = async (deps: VmsDeps, route: MigrationPayload, { record, run }: TaskContext): Promise<void> => {
  if (route.isClusterRequest || record.task?.reservedPoolUse !== undefined) return;
  const reservedPoolUse = await listMigratedUse(deps, { ...route, spec: record.spec }, run.signal);
  await updateTaskRecord(deps, { name: record.spec.name, run }, (current) => ({
    ...current,
    task: current.task && { ...current.task, reservedPoolUse },
  }));
};

const hasMoved = ({ lastMigration }: VmRecord, { id }: TaskContext['run']): boolean =>
  lastMigration?.report.jobId === id;

/** Tells the nodes to request the outcome now. A node that misses the call requests the outcome on its own. */
const settleBothNodes = (deps: VmsDeps, { from, to, id }: Pick<MigrationAttempt, 'from' | 'to'> & { id: string }) => {
  const signal = withTimeout(deps.signal, ROLLBACK_TIMEOUT_MS);
  const settle = (node: string) => deps.links.call({ node, call: migrationCalls.settle }, { id }, { signal });
  return Promise.allSettled([settle(to), settle(from)]);
};

/** Ends a failed attempt. Unless the VM has moved after all, it continues on the source, and the job may fail. */
const rollBackAttempt = async (deps: VmsDeps, migration: MigrationAttempt, { record, run }: CommittingTask) => {
  const { id, name } = record.spec;
  const signal = withTimeout(deps.signal, ROLLBACK_TIMEOUT_MS);
  const abandon = async (): Promise<void> => {
    await abandonMigration(deps, { id, attempt: migration.attempt }, signal);
    const current = (await deps.store.get(name, signal))?.value;
    if (current !== undefined && !hasMoved(current, run)) run.allowFailure('undo');
  };
  await abandon().catch(
    warnAndContinue(deps.logger, 'failed to record that a migration was abandoned', { vm: name, signal: deps.signal }),
  );
  await settleBothNodes(deps, { ...migration, id });
};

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
    message: `cannot migrate VM ${record.spec.name}: storage pool ${lost} is not responding on host ${to}`,
    hint: advice`Migrate the VM again when ${step('show-pool', lost)} reports no problem.`,
  });
};

/** Throws `VM_STATE` if an HA VM is down. Failover waits for a VM's job, so that job must not wait for a slot. */
const requireNoPendingRestart = (deps: VmsDeps, name: string): void => {
  const vm = deps.store.cache.get(name);
  if (!vm?.value.spec.ha || vm.value.desired !== 'running') return;
  const state = getVmState(deps, vm);
  if (!isProcessState(state) || hasProcess(state)) return;
  throw new AppError('VM_STATE', {
    message: `VM ${name} stopped unexpectedly while its migration was waiting`,
    hint: 'High availability restarts the VM. Migrate the VM again afterward if necessary.',
  });
};

/** Commits the migration with a single write that assigns the VM to the target. */
const commitMigration = async (
  deps: VmsDeps,
  { from, to, pool, attempt, run }: MigrationAttempt & Pick<CommittingTask, 'run'>,
  { spec, eventSuffix, relayReason, durationMs }: TransferResult & { readonly durationMs: number },
): Promise<void> => {
  const { events, store } = deps;
  const { name } = spec;
  const detail = `VM ${name} was migrated ${from === to ? `on host ${to}` : `from ${from} to ${to}`}${pool === null ? '' : ` and now uses storage pool ${pool}`}${eventSuffix}`;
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
    const then = [store.put(markTaskCommitted(record)), store.operations.write(operation.value, null), event];
    if (await run.commit({ compares, then })) return;
  }
};
