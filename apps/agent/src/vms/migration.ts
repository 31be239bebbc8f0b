/**
 * Implements a node's part in a VM migration, as the source, the target or both. `compute/migration-calls.ts` in
 * `@quorate/core` describes the order of the steps.
 *
 * During a migration, the VM's record has a migration mark (the field `move`). The node keeps the mark until it has
 * applied the cluster's verdict on where the VM belongs.
 */
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import {
  MIGRATION_PROTOCOL,
  type MigrationMark,
  type MigrationVerdict,
  migrationCalls,
  migrationRequests,
  migrationStreams,
} from '@quorate/core/compute/migration-calls';
import { getOwnedVolumes, includesVolume, isPausedByDisk, type Volume } from '@quorate/core/compute/vm';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { joinStreams } from '@quorate/kit/wire-stream';
import { FILES } from '@quorate/qemu/arguments';
import {
  announceGuest,
  cancelOutgoingMigration,
  EXPORT_DIR,
  EXPORT_SOCKET,
  mirrorDisks,
  mustPauseGuest,
  outgoingSocketName,
  prepareIncomingMigration,
  receiveGuest,
  sendGuest,
} from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { connectSocket, listenSocket } from '@quorate/qemu/sockets';
import type { z } from 'zod';
import type { AgentContext, CallContext } from '../context';
import type { VmContext } from './deps';
import { queryMachineType } from './disk-operations';
import { releaseReservedSpace, reserveSpace, withPoolFullError } from './full-pool';
import type { ManagedVm } from './managed-vm';
import { acquireClaim, launch, requireQemu, stop } from './power';
import type { LocalVmRecord } from './record';
import { loadSavedMemory, openMemoryWriter } from './saved-memory';
import type { VmTable } from './table';

const VERDICT_POLL_MS = 3_000;
const VERDICT_TIMEOUT_MS = 10_000;
const CONSOLE_LOG_TRANSFER_BYTES = 32 * 1_024;

type Mark = NonNullable<LocalVmRecord['move']>;
type StepInput = { readonly id: string; readonly fence: string; readonly attempt: string };
type HandlerRegistry = Pick<AgentContext, 'handle' | 'serve'>;

const requireMigrationMonitor = (vm: ManagedVm): Qmp =>
  vm.requireMonitor('the QEMU process exited during the migration');

/** Registers the migration calls and streams. */
export const registerMigrationCalls = (
  { handle, serve }: HandlerRegistry,
  context: VmContext,
  table: VmTable,
): void => {
  const { get, find, change } = table;
  /**
   * Runs one step of the VM's current migration under the VM's lock. The step is aborted when the migration's outcome
   * is decided.
   */
  const runStep = (
    input: StepInput,
    call: CallContext,
    work: (vm: ManagedVm, signal: AbortSignal) => Promise<void>,
  ) => {
    const vm = get(input.id);
    return vm.withLock(input.fence, call.signal, async (signal) => {
      await work(vm, AbortSignal.any([signal, requireActiveMigration(vm, input.attempt)]));
      return {};
    });
  };
  const progressReporter =
    ({ progress }: CallContext, message: string) =>
    (percent: number) =>
      progress({ percent, words: message });

  handle(migrationCalls.host, async () => {
    const { accel, version } = requireQemu(context);
    return { accel, version, processor: cpus()[0]?.model ?? '', protocol: MIGRATION_PROTOCOL };
  });
  handle(migrationCalls.expect, (input, call) =>
    change(input, call.signal, async (vm) => {
      if (vm.activeRun !== null)
        vm.throwInvalidState('a QEMU process for this VM is already running on the target node');
      await setMigrationMark(vm, { ...input.mark, isRunning: false, isPaused: false }, { spec: input.spec, run: null });
      return {};
    }),
  );
  handle(migrationCalls.leave, (input, call) =>
    change(input, call.signal, (vm, signal) => prepareSource(vm, input, signal)),
  );
  handle(migrationCalls.prepare, (input, call) =>
    runStep(input, call, async (vm, signal) => {
      const { isRunning, isPaused, board, consoleLog } = input.luggage;
      const { move, spec } = vm.record;
      const { memoryBytes = spec.memoryBytes } = input;
      await vm.save({ move: move && { ...move, isRunning, isPaused } });
      writeFileSync(join(vm.dir, FILES.consoleLog), Buffer.from(consoleLog, 'base64'), { mode: 0o600 });
      if (board === null || vm.activeRun !== null) return;
      if (move?.savedMemory !== undefined)
        return loadSavedMemory(vm, { volume: move.savedMemory, board, memoryBytes }, signal);
      mkdirSync(join(vm.dir, EXPORT_DIR), { recursive: true });
      chmodSync(join(vm.dir, EXPORT_DIR), 0o777);
      await launch(vm, spec, {
        signal,
        board,
        memoryBytes,
        isIncoming: true,
        onStarted: (qmp) => prepareIncomingMigration(qmp, input.disks),
      });
    }),
  );
  handle(migrationCalls.mirror, (input, call) =>
    runStep(input, call, (vm, signal) =>
      mirrorDisks(requireMigrationMonitor(vm), {
        ...input,
        signal,
        onPercent: progressReporter(call, 'copying disks while the VM is running'),
      }),
    ),
  );
  handle(migrationCalls.send, (input, call) =>
    runStep(input, call, async (vm, signal) => {
      const qmp = requireMigrationMonitor(vm);
      // If the migration fails, `resumeAfterMigration` resumes the guest, even after a restart of the agent.
      if (await mustPauseGuest(qmp, vm.processMemoryBytes())) await qmp.run('stop', {}, { signal, timeoutMs: null });
      const message =
        (await vm.refreshState(signal)) === 'running'
          ? 'transferring memory while the VM is running'
          : 'transferring memory while the VM is paused';
      await withPoolFullError(vm, () =>
        sendGuest(qmp, { ...input, signal, onPercent: progressReporter(call, message) }),
      );
    }),
  );
  handle(migrationCalls.receive, (input, call) =>
    runStep(input, call, (vm, signal) => receiveGuest(requireMigrationMonitor(vm), { ...input, signal })),
  );
  handle(migrationCalls.settle, async ({ id }, { signal }) => {
    const vm = find(id);
    if (vm !== undefined) await settleMigration(vm, signal);
    return { isSettled: (vm?.record.move ?? null) === null };
  });

  serve(migrationStreams.in, async ({ id, attempt, disk }) => {
    const vm = get(id);
    const signal = requireActiveMigration(vm, attempt);
    const savedMemory = vm.record.move?.savedMemory;
    if (savedMemory !== undefined) return destroyOnAbort(signal, openMemoryWriter(vm, savedMemory));
    return destroyOnAbort(signal, await connectSocket(join(vm.dir, disk === null ? FILES.incoming : EXPORT_SOCKET)));
  });
  serve(migrationStreams.out, async ({ id, attempt, disk }) => {
    const vm = get(id);
    const signal = requireActiveMigration(vm, attempt);
    return destroyOnAbort(signal, await listenForQemu(join(vm.dir, outgoingSocketName(disk))));
  });
};

/** Marks the VM on the source node, and shuts the guest down unless its memory is migrated. */
const prepareSource = async (
  vm: ManagedVm,
  { mark, isLive, waitMs, ...input }: z.output<typeof migrationCalls.leave.input>,
  signal: AbortSignal,
) => {
  const { state } = vm.status();
  const { name } = vm.record.spec;
  const isRunning = vm.activeRun !== null;
  if (isRunning && state !== 'running' && state !== 'paused' && !(isLive && isPausedByDisk(state)))
    vm.throwInvalidState('only a running, paused or stopped VM can be migrated');
  const process =
    isRunning && isLive
      ? { board: await queryMachineType(requireMigrationMonitor(vm)), memoryBytes: vm.processMemoryBytes() }
      : undefined;
  // A 0.3.2 replica does not forward the size, so the target would reject the memory. The next attempt may run on
  // another replica.
  if (process !== undefined && process.memoryBytes !== (input.memoryBytes ?? vm.record.spec.memoryBytes))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the replica that runs this job must be upgraded to Quorate 0.4.0 to migrate ${name}`,
      hint: 'Finish upgrading the replicas (see "quorate upgrade plan"), then retry.',
      data: { isFinal: false },
    });
  const isPaused = isLive && state === 'paused';
  await setMigrationMark(vm, { ...mark, isRunning, isPaused, savedProcess: mark.savedMemory && process }, {});
  // QEMU may need space to flush the disks.
  if (isPausedByDisk(state)) releaseReservedSpace(vm.dir);
  if (isRunning && !isLive)
    await stop(
      vm,
      { waitMs, isForced: false, state },
      AbortSignal.any([signal, requireActiveMigration(vm, mark.attempt)]),
    );
  if (!isPausedByDisk(state)) await vm.context.firmware.saveTpm({ spec: vm.record.spec, dir: vm.dir }, isRunning);
  const pausesGuest =
    process !== undefined &&
    state === 'running' &&
    (await mustPauseGuest(requireMigrationMonitor(vm), process.memoryBytes));
  return {
    isRunning,
    isPaused,
    pausesGuest,
    board: process?.board ?? null,
    consoleLog: vm.serial.tail(CONSOLE_LOG_TRANSFER_BYTES).toString('base64'),
  };
};

const destroyOnAbort = (signal: AbortSignal, stream: Duplex): Duplex => {
  if (signal.aborted) stream.destroy();
  signal.addEventListener('abort', () => stream.destroy(), { once: true });
  return stream;
};

/** Listens on a socket for QEMU, and immediately returns a stream that is joined to the first connection. */
const listenForQemu = async (path: string): Promise<Duplex> => {
  const fromQemu = new PassThrough();
  const toQemu = new PassThrough();
  const replicaSide = Duplex.from({ writable: toQemu, readable: fromQemu });
  const qemuSide = Duplex.from({ writable: fromQemu, readable: toQemu });
  for (const stream of [fromQemu, toQemu, replicaSide, qemuSide]) stream.on('error', () => undefined);
  const close = await listenSocket(path, (socket) => {
    close();
    joinStreams(socket, qemuSide);
  });
  return replicaSide.once('close', close);
};

/**
 * Returns a signal that aborts when the migration's outcome is decided. Throws `JOB_LEASE_LOST` if it is already
 * decided, or if the VM is not marked for this attempt.
 */
const requireActiveMigration = (vm: ManagedVm, attempt: string): AbortSignal => {
  if (vm.record.move?.attempt !== attempt || vm.migrationAbort.signal.aborted)
    throw new AppError('JOB_LEASE_LOST', {
      message: `this migration attempt for VM ${vm.record.spec.name} is no longer active`,
    });
  return vm.migrationAbort.signal;
};

const setMigrationMark = async (vm: ManagedVm, move: Mark, changes: Partial<LocalVmRecord>): Promise<void> => {
  await vm.save({ ...changes, move });
  vm.migrationAbort = new AbortController();
  pollMigrationVerdict(vm, VERDICT_POLL_MS);
};

/**
 * Polls the cluster for the migration's verdict while the VM has its mark, because the job may never return to deliver
 * the verdict. Does nothing if the VM has no mark.
 */
export const pollMigrationVerdict = (vm: ManagedVm, firstDelayMs: number): void => {
  const { clock, logger, signal } = vm.context;
  const attempt = vm.record.move?.attempt;
  const poll = async (): Promise<void> => {
    await clock.sleep(firstDelayMs, signal);
    while (vm.record.move?.attempt === attempt) {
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
 * - `here`: the VM belongs on this node and continues here.
 * - `promised`: the process is terminated, but the mark and the volumes are kept.
 * - Otherwise, the VM and its unused volumes are removed from this node.
 */
export const settleMigration = async (vm: ManagedVm, callerSignal: AbortSignal): Promise<void> => {
  const { move, spec } = vm.record;
  if (move === null) return;
  const { callReplica, signal: agentSignal } = vm.context;
  const mark: MigrationMark = move;
  const verdict = await callReplica(
    migrationRequests.verdict,
    { id: spec.id, mark },
    withTimeout(callerSignal, VERDICT_TIMEOUT_MS),
  );
  const isStillMarked = (): boolean => vm.record.move?.attempt === move.attempt;
  if (verdict.is === 'open' || !isStillMarked()) return;
  vm.migrationAbort.abort(
    new AppError('CANCELLED', { message: `the migration of VM ${spec.name} is no longer active` }),
  );
  // Use the agent's signal, so that a paused guest is not left paused when the caller disconnects.
  await vm.withLock(null, agentSignal, async (signal) => {
    if (!isStillMarked()) return;
    rmSync(join(vm.dir, EXPORT_DIR), { recursive: true, force: true });
    if (verdict.is === 'here') return keepOnThisNode(vm, verdict, signal);
    await vm.terminate({ state: 'stopped' });
    if (verdict.is === 'promised') return;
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
  { spec, isStale }: Extract<MigrationVerdict, { is: 'here' }>,
  signal: AbortSignal,
): Promise<void> => {
  const { move, state } = vm.record;
  if (move === null) return;
  if (spec !== null) await vm.save({ spec });
  let failure: unknown = null;
  const recordCrash = (error: unknown): Promise<void> => {
    if (vm.context.signal.aborted) throw error;
    failure = error;
    return vm.setState({
      state: 'crashed',
      detail: `the VM failed to start after the migration: ${errorChain(error)[0]}`,
      isNews: true,
    });
  };
  if (isStale === true) await vm.terminate({ state: 'stopped' });
  else {
    await switchToNewPool(vm, recordCrash, signal);
    if (vm.activeRun !== null) await resumeAfterMigration(vm, move, signal);
    else if (failure === null && move.isRunning && state !== 'powered-off')
      await launch(vm, vm.record.spec, { signal }).then(() => announceGuest(requireMigrationMonitor(vm)), recordCrash);
  }
  await removeUnusedVolumes(vm, move.volumes);
  await vm.trySave({ move: null });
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
  const { move, spec } = vm.record;
  if (move?.savedMemory === undefined || move.savedProcess === undefined) return;
  const { savedMemory, savedProcess } = move;
  const isCommitted = spec.disks.every(({ volume }) => volume.pool.name === savedMemory.pool.name);
  if (!isCommitted) return;
  await vm.terminate({ state: 'stopped' });
  // The new process needs space in the VM's directory, which can be on the same file system as the full pool.
  await removeUnusedVolumes(
    vm,
    move.volumes.filter((volume) => !includesVolume([savedMemory], volume)),
  );
  if (move.isRunning) await loadSavedMemory(vm, { volume: savedMemory, ...savedProcess }, signal).catch(onFailure);
  // This write precedes the guest's first instruction. Loading the memory again after that would corrupt the disks.
  await vm.save({ move: { ...move, savedProcess: undefined } });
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
  // Even a guest that should stay paused needs `cont`, because only that command activates its disks.
  await qmp.run('cont');
  await (isPaused ? qmp.run('stop') : announceGuest(qmp));
  await vm.refreshState(signal);
};
