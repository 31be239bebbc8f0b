/**
 * Implements a node's part in a VM migration, as the source, the target or both. `vms/migration-calls.ts` in
 * `@quorate/core` describes the order of the steps.
 *
 * During a migration, the VM's record has a migration mark. The node keeps the mark until it has
 * applied the cluster's verdict on where the VM belongs.
 */

import { rmSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { downtimeError, isMethodAccepted } from '@quorate/core/vms/downtime';
import { MIGRATION_PAUSE_REASON } from '@quorate/core/vms/guest-memory';
import {
  type MigrationMark,
  type MigrationVerdict,
  migrationCalls,
  migrationRequests,
} from '@quorate/core/vms/migration-calls';
import { getOwnedVolumes, includesVolume, isPausedByDisk, type Volume } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { announceGuest, cancelOutgoingMigration, EXPORT_DIR, mustPauseGuest } from '@quorate/qemu/migration';
import { deleteMigrationKeyFile } from '@quorate/qemu/migration-tls';
import { findKvmDeviceProblem } from '@quorate/qemu/probe';
import type { Qmp } from '@quorate/qemu/qmp';
import type * as z from 'zod';
import type { AgentContext } from '../context';
import type { VmContext } from './deps';
import { DEVICES } from './devices/table';
import { queryMachineType } from './disk-operations';
import { releaseReservedSpace, reserveSpace } from './full-pool';
import { requireResponsivePools } from './lost-pools';
import type { ManagedVm } from './managed-vm';
import { acquireClaim, launch, requireQemu, stop } from './power';
import type { LocalVmRecord } from './record';
import { loadSavedMemory } from './saved-memory';
import { acceptSigned, type VmTable } from './table';

const VERDICT_POLL_MS = 3_000;
const VERDICT_TIMEOUT_MS = 10_000;
const CONSOLE_LOG_TRANSFER_BYTES = 32 * 1_024;

type Mark = NonNullable<LocalVmRecord['migration']>;

/** Returns the VM's QMP monitor, or throws if QEMU has exited. */
export const requireMigrationMonitor = (vm: ManagedVm): Qmp =>
  vm.requireMonitor('the QEMU process exited during the migration');

/** Registers the calls that start and end a migration. `migration-transfer.ts` has the steps in between. */
export const registerMigrationCalls = (
  { handle }: Pick<AgentContext, 'handle'>,
  context: VmContext,
  table: VmTable,
): void => {
  const { find, change } = table;
  handle(migrationCalls.host, async ({ id }, { signal }) => {
    const vm = id === undefined ? undefined : find(id);
    const { accel, version } = requireQemu(context);
    const problem = await context.networks.requireOverlays(signal).then(() => undefined, toAppError);
    return {
      accel,
      version,
      cpuName: cpus()[0]?.model ?? '',
      networkBackend: context.networks.backend,
      networkProblem: problem && { message: problem.message, hint: problem.hint },
      kvmProblem: (accel === 'kvm' ? await findKvmDeviceProblem() : null) ?? undefined,
      pausesGuest: vm && (await wouldPauseGuest(vm)),
    };
  });
  handle(migrationCalls.expect, (input, call) =>
    change(input, call.signal, async (vm) => {
      if (vm.activeRun !== null)
        vm.throwInvalidState('a QEMU process for this VM is already running on the target host');
      await setMigrationMark(vm, { ...input.mark, isRunning: false, isPaused: false }, { spec: input.spec, run: null });
      return {};
    }),
  );
  handle(migrationCalls.leave, (input, call) =>
    change(input, call.signal, (vm, signal) => {
      // The migration would wait for the pool, and would occupy a migration slot of both nodes.
      requireResponsivePools(vm);
      return prepareSource(vm, input, signal);
    }),
  );
  handle(migrationCalls.settle, async ({ id }, { signal }) => {
    const vm = find(id);
    if (vm !== undefined) await settleMigration(vm, signal);
    const resumedAgoMs = vm?.migrationResumedAtMs ? context.clock.monotonic() - vm.migrationResumedAtMs : null;
    return { isSettled: (vm?.record.migration ?? null) === null, resumedAgoMs };
  });
};

const wouldPauseGuest = async (vm: ManagedVm): Promise<boolean> =>
  vm.status().state === 'running' && mustPauseGuest(requireMigrationMonitor(vm), vm.processMemoryBytes());

/** Marks the VM on the source node, and shuts the guest down unless its memory is migrated. */
const prepareSource = async (
  vm: ManagedVm,
  { mark, isLive, acceptedDowntime, waitMs }: z.output<typeof migrationCalls.leave.input>,
  signal: AbortSignal,
) => {
  const { state } = vm.status();
  const isRunning = vm.activeRun !== null;
  if (isRunning && state !== 'running' && state !== 'paused' && !(isLive && isPausedByDisk(state)))
    vm.throwInvalidState('only a running, paused or stopped VM can be migrated');
  // Only this check holds the VM's lock. The VM may have started since the replica has chosen the method.
  const pausesGuest = isLive && (await wouldPauseGuest(vm));
  const { name } = vm.record.spec;
  if (isRunning && !isLive && !isMethodAccepted('restart', acceptedDowntime))
    throw downtimeError([{ name, method: 'restart', reason: 'the VM has only just started' }]);
  if (pausesGuest && !isMethodAccepted('pause', acceptedDowntime))
    throw downtimeError([{ name, method: 'pause', reason: MIGRATION_PAUSE_REASON }]);
  // The last flush of a migration would wait until a full Ceph cluster has space.
  if (isRunning) await vm.context.activation.requireNotFull(vm.record.spec);
  const process =
    isRunning && isLive
      ? { machineType: await queryMachineType(requireMigrationMonitor(vm)), memoryBytes: vm.processMemoryBytes() }
      : undefined;
  const isPaused = isLive && state === 'paused';
  const runningSince = isLive && state === 'running' ? vm.record.since : undefined;
  const savedProcess = mark.savedMemory && process;
  await setMigrationMark(vm, { ...mark, isRunning, isPaused, runningSince, savedProcess }, {});
  // QEMU may need space to flush the disks.
  if (isPausedByDisk(state)) releaseReservedSpace(vm.dir);
  if (isRunning && !isLive)
    await stop(
      vm,
      { waitMs, isForced: false, state },
      AbortSignal.any([signal, requireActiveMigration(vm, mark.attempt)]),
    );
  if (!isPausedByDisk(state)) for (const device of DEVICES) await device.beforeMigration?.(vm, isRunning);
  return {
    isRunning,
    isPaused,
    runningSince,
    pausesGuest,
    process: process ?? null,
    consoleLog: vm.serial.tail(CONSOLE_LOG_TRANSFER_BYTES).toString('base64'),
  };
};

/**
 * Returns a signal that aborts when the migration's outcome is decided. Throws `JOB_LEASE_LOST` if it is already
 * decided, or if the VM is not marked for this attempt.
 */
export const requireActiveMigration = (vm: ManagedVm, attempt: string): AbortSignal => {
  if (vm.record.migration?.attempt !== attempt || vm.migrationAbort.signal.aborted)
    throw new AppError('JOB_LEASE_LOST', {
      message: `this migration attempt for VM ${vm.record.spec.name} is no longer active`,
    });
  return vm.migrationAbort.signal;
};

const setMigrationMark = async (vm: ManagedVm, migration: Mark, changes: Partial<LocalVmRecord>): Promise<void> => {
  await vm.save({ ...changes, migration });
  vm.migrationResumedAtMs = null;
  vm.migrationAbort = new AbortController();
  pollMigrationVerdict(vm, VERDICT_POLL_MS);
};

/**
 * Polls the cluster for the migration's verdict while the VM has its mark, because the job may never return to deliver
 * the verdict. Does nothing if the VM has no mark.
 */
export const pollMigrationVerdict = (vm: ManagedVm, firstDelayMs: number): void => {
  const { clock, logger, signal } = vm.context;
  const attempt = vm.record.migration?.attempt;
  const poll = async (): Promise<void> => {
    await clock.sleep(firstDelayMs, signal);
    while (vm.record.migration?.attempt === attempt) {
      await settleMigration(vm, signal).catch((err: unknown) =>
        logger.debug({ vm: vm.record.spec.name, err }, 'the outcome of the VM migration is not known yet'),
      );
      await clock.sleep(VERDICT_POLL_MS, signal);
    }
  };
  if (attempt !== undefined) void poll().catch(() => undefined);
};

/**
 * Asks the cluster for the verdict on the VM's migration, and applies it. The caller must not hold the VM's lock.
 *
 * - `open`: the migration is undecided, so nothing changes.
 * - `keep`: the VM belongs on this node and continues here.
 * - `reserved`: the process is terminated, but the mark and the volumes are kept.
 * - Otherwise, the VM and its unused volumes are removed from this node.
 */
export const settleMigration = async (vm: ManagedVm, callerSignal: AbortSignal): Promise<void> => {
  const { migration, spec } = vm.record;
  if (migration === null) return;
  const { callReplica, signal: agentSignal } = vm.context;
  const mark: MigrationMark = migration;
  const verdict = await callReplica(
    migrationRequests.verdict,
    { id: spec.id, mark },
    withTimeout(callerSignal, VERDICT_TIMEOUT_MS),
  );
  const isStillMarked = (): boolean => vm.record.migration?.attempt === migration.attempt;
  if (verdict.kind === 'open' || !isStillMarked()) return;
  vm.migrationAbort.abort(
    new AppError('CANCELLED', { message: `the migration of VM ${spec.name} is no longer active` }),
  );
  // Use the agent's signal, so that a paused guest is not left paused when the caller disconnects.
  await vm.withLock(null, agentSignal, async (signal) => {
    if (!isStillMarked()) return;
    rmSync(join(vm.dir, EXPORT_DIR), { recursive: true, force: true });
    deleteMigrationKeyFile(vm.dir);
    if (verdict.kind === 'keep') return keepOnThisNode(vm, verdict, signal);
    await vm.terminate({ state: 'stopped' });
    if (verdict.kind === 'reserved') return;
    await removeVolumes(vm, verdict.unused);
    await vm.undefine();
  });
};

const removeVolumes = async ({ context }: ManagedVm, volumes: readonly Volume[]): Promise<void> => {
  for (const volume of volumes)
    await context
      .removeVolume(volume)
      .catch((err: unknown) =>
        context.logger.warn({ volume: volume.name, err }, 'failed to delete a leftover volume after a migration'),
      );
};

/**
 * Applies the verdict that the VM belongs on this node: resumes or starts the guest, deletes unused volumes and clears
 * the mark.
 */
const keepOnThisNode = async (
  vm: ManagedVm,
  { spec, isStale, signed }: Extract<MigrationVerdict, { kind: 'keep' }>,
  signal: AbortSignal,
): Promise<void> => {
  const { migration, state } = vm.record;
  if (migration === null) return;
  acceptSigned(vm, signed);
  // A full disk must not keep the guest paused. The stored mark stays, so a later agent would repeat these steps.
  await vm.trySave(spec === null ? undefined : { spec });
  let failure: unknown = null;
  const recordCrash = (error: unknown): Promise<void> => {
    if (vm.context.signal.aborted) throw error;
    failure = error;
    return vm.setState({
      state: 'crashed',
      isHostFault: true,
      detail: `the VM failed to start after the migration: ${errorChain(error)[0]}`,
      needsReport: true,
    });
  };
  // An HA VM cannot store its claim on such a disk. Its guest would stay paused, so it must restart elsewhere.
  const failOver = async (error: unknown): Promise<void> => {
    if (!['DISK_FULL', 'DISK_READ_ONLY'].includes(toAppError(error).code)) throw error;
    await vm.terminate({ state: 'stopped' });
    await recordCrash(error);
  };
  if (isStale === true) await vm.terminate({ state: 'stopped' });
  else {
    await switchToNewPool(vm, recordCrash, signal);
    // An agent that died during the start below may not have recorded the Ceph clients or connected the NICs, so the
    // start is repeated.
    if (vm.activeRun?.qmp && (await vm.refreshState(signal)) === 'prelaunch') await vm.terminate({ state: 'stopped' });
    if (vm.activeRun !== null) await resumeAfterMigration(vm, migration, signal).catch(failOver);
    else if (failure === null && migration.isRunning && state !== 'powered-off')
      await launch(vm, vm.record.spec, { signal }).then(() => announceGuest(requireMigrationMonitor(vm)), recordCrash);
  }
  await removeUnusedVolumes(vm, migration.volumes);
  await vm.trySave({ migration: null });
  vm.reportState();
  if (failure !== null) throw failure;
};

const removeUnusedVolumes = (vm: ManagedVm, volumes: readonly Volume[]): Promise<void> => {
  const owned = getOwnedVolumes(vm.record.spec);
  const unused = volumes.filter((volume) => !includesVolume(owned, volume));
  return removeVolumes(vm, unused);
};

/**
 * Completes a migration with saved memory within this node: a new process on the new disks replaces the old process.
 */
const switchToNewPool = async (
  vm: ManagedVm,
  onFailure: (error: unknown) => Promise<void>,
  signal: AbortSignal,
): Promise<void> => {
  const { migration, spec } = vm.record;
  if (migration?.savedMemory === undefined || migration.savedProcess === undefined) return;
  const { savedMemory, savedProcess } = migration;
  const isCommitted = spec.disks.every(({ volume }) => volume.pool.name === savedMemory.pool.name);
  if (!isCommitted) return;
  await vm.terminate({ state: 'stopped' });
  // The new process needs space in the VM's directory, which can be on the same file system as the full pool.
  await removeUnusedVolumes(
    vm,
    migration.volumes.filter((volume) => !includesVolume([savedMemory], volume)),
  );
  if (migration.isRunning) await loadSavedMemory(vm, { volume: savedMemory, ...savedProcess }, signal).catch(onFailure);
  // This write precedes the guest's first instruction. Loading the memory again after that would corrupt the disks.
  await vm.save({ migration: { ...migration, savedProcess: undefined } });
};

/** Resumes the guest after a migration has completed or failed. A guest that was paused before stays paused. */
const resumeAfterMigration = async (vm: ManagedVm, { role, isPaused }: Mark, signal: AbortSignal): Promise<void> => {
  const qmp = vm.requireMonitor('the QEMU process is not responding');
  if (role !== 'target') {
    await cancelOutgoingMigration(qmp, signal);
    // A guest that resumes in a full pool would take the space that the next migration needs.
    reserveSpace(vm.dir);
  }
  if (role !== 'source') await acquireClaim(vm, signal);
  const status = await vm.refreshState(signal);
  // The guest is already running if an earlier agent exited just after `cont`. The remaining steps are still needed in
  // that case.
  if (!['paused', 'postmigrate', 'io-error', 'running'].includes(status)) return;
  // The space guard resumes the guests that it has paused.
  if (status === 'paused' && vm.record.state === 'out-of-space') return;
  // A source that is not in `postmigrate` still has active disks.
  if (status === 'paused' && isPaused && role === 'source') return;
  // Otherwise, even a guest that should stay paused needs `cont` to activate its disks. `stop` is sent with it, so that
  // a slow or dying agent does not leave the guest running.
  await Promise.all((isPaused ? ['cont', 'stop'] : ['cont']).map((command) => qmp.run(command)));
  if (status !== 'running') vm.migrationResumedAtMs = vm.context.clock.monotonic();
  if (!isPaused) await announceGuest(qmp);
  await vm.refreshState(signal);
};
