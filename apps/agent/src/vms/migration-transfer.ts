/**
 * The steps of a migration that transfer memory and disks, either directly from QEMU to QEMU or through streams that a
 * replica relays. `migration.ts` marks the VM before these steps, and applies the outcome after them.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Duplex, PassThrough } from 'node:stream';
import { finished } from 'node:stream/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { type TransferState, toTransferProgress } from '@quorate/core/nodes/transfer-progress';
import { migrationCalls, migrationStreams } from '@quorate/core/vms/migration-calls';
import { toDuplex } from '@quorate/kit/duplex';
import { joinStreams } from '@quorate/kit/wire-stream';
import { FILES } from '@quorate/qemu/arguments';
import {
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
import type * as z from 'zod';
import type { AgentContext, CallContext } from '../context';
import { withQemuOutput } from './active-run';
import { type DirectMigration, dialTarget, listenForSource } from './direct-migration';
import { withPoolFullError } from './full-pool';
import type { ManagedVm } from './managed-vm';
import { requireActiveMigration, requireMigrationMonitor } from './migration';
import { launch } from './power';
import { loadSavedMemory, openMemoryWriter } from './saved-memory';
import type { VmTable } from './table';

type StepInput = z.output<typeof migrationCalls.mirror.input>;
/** `getMonitor` returns the QMP monitor on which the step must run its commands. */
type Step = CallContext & { readonly vm: ManagedVm; readonly getMonitor: () => Promise<Qmp> };

export const registerTransferCalls = (
  { handle, serve, channels }: Pick<AgentContext, 'channels' | 'handle' | 'serve'>,
  { get }: VmTable,
): void => {
  /** The key is the attempt's signal. */
  const directMigrations = new WeakMap<AbortSignal, DirectMigration>();
  const findAttempt = ({ id, attempt }: Pick<StepInput, 'attempt' | 'id'>) => {
    const vm = get(id);
    return { vm, signal: requireActiveMigration(vm, attempt) };
  };
  const requireDirect = (input: Pick<StepInput, 'attempt' | 'id'>): DirectMigration => {
    const direct = directMigrations.get(findAttempt(input).signal);
    if (direct !== undefined) return direct;
    throw new AppError('NODE_UNREACHABLE', { message: 'the agent was restarted during the migration' });
  };
  /** Runs one step under the VM's lock. The step is aborted when the migration's outcome is decided. */
  const runStep = <T>(input: StepInput, call: CallContext, work: (step: Step) => Promise<T>) =>
    get(input.id).withLock(input.fence, call.signal, (lockSignal) => {
      const { vm, signal } = findAttempt(input);
      const end = input.isDirect
        ? requireDirect(input)
        : { signal, getMonitor: async () => requireMigrationMonitor(vm) };
      const step = { ...call, vm, getMonitor: end.getMonitor, signal: AbortSignal.any([lockSignal, end.signal]) };
      return withQemuOutput(vm, () => work(step));
    });

  handle(migrationCalls.listen, async (input) => {
    const { vm, signal } = findAttempt(input);
    const { direct, addresses } = await listenForSource(vm, channels, { ...input, signal });
    directMigrations.set(signal, direct);
    return addresses;
  });
  handle(migrationCalls.dial, async (input) => {
    const { vm, signal } = findAttempt(input);
    const direct = await dialTarget(vm, input.addresses, { ...input, signal });
    direct.watchPeer(await channels.connect(input.channelId, signal));
    directMigrations.set(signal, direct);
    return {};
  });
  serve(migrationStreams.peer, async (input) => requireDirect(input).watchPeer(new PassThrough()));

  handle(migrationCalls.prepare, async (input, call) => {
    await runStep(input, call, (step) => prepareTarget(input, step));
    return {};
  });
  handle(migrationCalls.mirror, (input, call) =>
    runStep(input, call, async ({ getMonitor, progress, signal }) => {
      await mirrorDisks(await getMonitor(), {
        ...input,
        signal,
        onProgress: (state) => progress(toTransferProgress('copying disks', state)),
      });
      return {};
    }),
  );
  handle(migrationCalls.send, (input, call) =>
    runStep(input, call, async (step) => {
      const { context, record } = step.vm;
      const pausedAtMs = await sendMemory(input, step);
      const connections = await context.networks.exportConnections(record.spec, step.signal);
      return { connections, pausedAgoMs: pausedAtMs === undefined ? null : context.clock.monotonic() - pausedAtMs };
    }),
  );
  handle(migrationCalls.saveMemory, (input, call) =>
    runStep(input, call, async (step) => {
      const toTarget = await channels.connect(input.channelId, step.signal);
      const fromQemu = await listenForQemu(join(step.vm.dir, outgoingSocketName(null)));
      // The streams are not joined, because the target's end must stay open until it has flushed the volume.
      fromQemu.pipe(toTarget).resume();
      const steps = [finished(toTarget), finished(fromQemu, { writable: false }), sendMemory(input, step)];
      await Promise.all(steps).finally(() => fromQemu.destroy());
      return {};
    }),
  );
  handle(migrationCalls.receive, (input, call) =>
    runStep(input, call, async ({ vm, getMonitor, signal }) => {
      await vm.context.networks.importConnections(vm.record.spec, input.connections, signal);
      await receiveGuest(await getMonitor(), { ...input, signal });
      return {};
    }),
  );

  serve(migrationStreams.in, async (input) => {
    const { vm, signal } = findAttempt(input);
    const savedMemory = vm.record.migration?.savedMemory;
    if (savedMemory !== undefined) return destroyOnAbort(signal, openMemoryWriter(vm, savedMemory));
    const socketName = input.disk === null ? FILES.incoming : EXPORT_SOCKET;
    return destroyOnAbort(signal, await connectSocket(join(vm.dir, socketName)));
  });
  serve(migrationStreams.out, async (input) => {
    const { vm, signal } = findAttempt(input);
    return destroyOnAbort(signal, await listenForQemu(join(vm.dir, outgoingSocketName(input.disk))));
  });
};

/** Stores the state that the source has handed over, and starts the process that receives the memory. */
const prepareTarget = async (
  input: z.output<typeof migrationCalls.prepare.input>,
  { vm, getMonitor, signal }: Step,
): Promise<void> => {
  const { isRunning, isPaused, runningSince, process, consoleLog } = input.handover;
  const { migration, spec } = vm.record;
  await vm.save({ migration: migration && { ...migration, isRunning, isPaused, runningSince } });
  writeFileSync(join(vm.dir, FILES.consoleLog), Buffer.from(consoleLog, 'base64'), { mode: 0o600 });
  if (process === null || vm.activeRun !== null) return;
  if (migration?.savedMemory !== undefined)
    return loadSavedMemory(vm, { volume: migration.savedMemory, ...process }, signal);
  if (!input.isDirect) {
    mkdirSync(join(vm.dir, EXPORT_DIR), { recursive: true });
    chmodSync(join(vm.dir, EXPORT_DIR), 0o777);
  }
  await launch(vm, spec, {
    signal,
    ...process,
    isIncoming: true,
    defersIncoming: input.isDirect,
    onStarted: async () => prepareIncomingMigration(await getMonitor(), input),
  });
};

/** Sends the memory, and returns when the migration paused the guest, on the monotonic clock. */
const sendMemory = async (input: StepInput, { vm, getMonitor, progress, signal }: Step) => {
  const { clock } = vm.context;
  const qmp = await getMonitor();
  let pausedAtMs: number | undefined;
  const stopListening = qmp.listen((event) => {
    if (event === 'STOP') pausedAtMs ??= clock.monotonic();
  });
  try {
    // If the migration fails, `resumeAfterMigration` resumes the guest, even after a restart of the agent.
    if (await mustPauseGuest(qmp, vm.processMemoryBytes())) await qmp.run('stop', {}, { signal, timeoutMs: null });
    const activity = (await vm.refreshState(signal)) === 'running' ? 'copying memory' : 'copying memory (VM paused)';
    const onProgress = (state: TransferState): void => progress(toTransferProgress(activity, state));
    // The disks of a VM with failed writes are copied as files, which may lack data that a backup has read.
    const keepsBitmaps = vm.record.migration?.savedMemory === undefined;
    await withPoolFullError(vm, () => sendGuest(qmp, { ...input, signal, keepsBitmaps, onProgress }));
    return pausedAtMs;
  } finally {
    stopListening();
  }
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
  const replicaSide = toDuplex({ writable: toQemu, readable: fromQemu });
  const qemuSide = toDuplex({ writable: fromQemu, readable: toQemu });
  for (const stream of [fromQemu, toQemu, replicaSide, qemuSide]) stream.on('error', () => undefined);
  const close = await listenSocket(path, (socket) => {
    close();
    joinStreams(socket, qemuSide);
  });
  return replicaSide.once('close', close);
};
