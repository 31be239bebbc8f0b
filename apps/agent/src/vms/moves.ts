/** A node's part in the move of a machine; the order of the steps is told in core, `compute/move-calls.ts`. */
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import {
  MIGRATION_PROTOCOL,
  type MoveMark,
  type MoveVerdict,
  moveAsks,
  moveCalls,
  moveStreams,
} from '@quorate/core/compute/move-calls';
import { isAmong, isPausedByDisk, ownVolumesOf, type Volume } from '@quorate/core/compute/vm';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { joinStreams } from '@quorate/kit/wire-stream';
import { FILES } from '@quorate/qemu/arguments';
import {
  announceGuest,
  callOff,
  EXPORT_DIR,
  EXPORT_SOCKET,
  expectGuest,
  mirrorDisks,
  mustPauseGuest,
  outSocket,
  receiveGuest,
  sendGuest,
} from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { connectSocket, listenSocket } from '@quorate/qemu/sockets';
import type { z } from 'zod';
import type { AgentHere, Run } from '../here';
import { releaseReservedSpace, reportingFullPool, reserveSpace } from './full-pool';
import type { Machine } from './machine';
import type { Surroundings } from './needs';
import { claim, launch, qemuOf, stop } from './power';
import type { MachineRecord } from './record';
import { loadSavedMemory, openMemoryWriter } from './saved-memory';
import { boardOf } from './snapshots';
import type { Table } from './table';

const ASK_EVERY_MS = 3_000;
const ASK_MS = 10_000;
const LOG_TAKEN_BYTES = 32 * 1_024;

type Mark = NonNullable<MachineRecord['move']>;
type OfMove = { readonly id: string; readonly fence: string; readonly attempt: string };
type Here = Pick<AgentHere, 'handle' | 'serve'>;

const monitorOf = (machine: Machine): Qmp => machine.monitor('the QEMU process exited during the migration');

export const handleMoves = ({ handle, serve }: Here, around: Surroundings, table: Table): void => {
  const { get, find, change } = table;
  /** A step of the move that the machine is marked for. It ends when that is decided. */
  const step = (input: OfMove, run: Run, work: (machine: Machine, signal: AbortSignal) => Promise<void>) => {
    const machine = get(input.id);
    return machine.inTurn(input.fence, run.signal, async (signal) => {
      await work(machine, AbortSignal.any([signal, undecided(machine, input.attempt)]));
      return {};
    });
  };
  const telling =
    ({ progress }: Run, words: string) =>
    (percent: number) =>
      progress({ percent, words });

  handle(moveCalls.host, async () => {
    const { accel, version } = qemuOf(around);
    return { accel, version, processor: cpus()[0]?.model ?? '', protocol: MIGRATION_PROTOCOL };
  });
  handle(moveCalls.expect, (input, run) =>
    change(input, run.signal, async (machine) => {
      if (machine.live !== null) machine.refuse('a QEMU process for this VM is already running on the target node');
      await markAs(machine, { ...input.mark, isRunning: false, isPaused: false }, { spec: input.spec, run: null });
      return {};
    }),
  );
  handle(moveCalls.leave, (input, run) =>
    change(input, run.signal, (machine, signal) => leave(machine, input, signal)),
  );
  handle(moveCalls.prepare, (input, run) =>
    step(input, run, async (machine, signal) => {
      const { isRunning, isPaused, board, consoleLog } = input.luggage;
      const { move, spec } = machine.record;
      const { memoryBytes = spec.memoryBytes } = input;
      await machine.save({ move: move && { ...move, isRunning, isPaused } });
      writeFileSync(join(machine.dir, FILES.consoleLog), Buffer.from(consoleLog, 'base64'), { mode: 0o600 });
      if (board === null || machine.live !== null) return;
      if (move?.savedMemory !== undefined)
        return loadSavedMemory(machine, { volume: move.savedMemory, board, memoryBytes }, signal);
      mkdirSync(join(machine.dir, EXPORT_DIR), { recursive: true });
      chmodSync(join(machine.dir, EXPORT_DIR), 0o777);
      await launch(machine, spec, {
        signal,
        board,
        memoryBytes,
        isIncoming: true,
        andThen: (qmp) => expectGuest(qmp, input.disks),
      });
    }),
  );
  handle(moveCalls.mirror, (input, run) =>
    step(input, run, (machine, signal) =>
      mirrorDisks(monitorOf(machine), {
        ...input,
        signal,
        onPercent: telling(run, 'copying disks while the VM is running'),
      }),
    ),
  );
  handle(moveCalls.send, (input, run) =>
    step(input, run, async (machine, signal) => {
      const qmp = monitorOf(machine);
      // If the migration fails, `goOn` resumes the guest, also after a restart of the agent.
      if (await mustPauseGuest(qmp, machine.processMemoryBytes()))
        await qmp.run('stop', {}, { signal, timeoutMs: null });
      const words =
        (await machine.look(signal)) === 'running'
          ? 'transferring memory while the VM is running'
          : 'transferring memory while the VM is paused';
      await reportingFullPool(machine, () => sendGuest(qmp, { ...input, signal, onPercent: telling(run, words) }));
    }),
  );
  handle(moveCalls.receive, (input, run) =>
    step(input, run, (machine, signal) => receiveGuest(monitorOf(machine), { ...input, signal })),
  );
  handle(moveCalls.settle, async ({ id }, { signal }) => {
    const machine = find(id);
    if (machine !== undefined) await settle(machine, signal);
    return { isSettled: (machine?.record.move ?? null) === null };
  });

  serve(moveStreams.in, async ({ id, attempt, disk }) => {
    const machine = get(id);
    const signal = undecided(machine, attempt);
    const savedMemory = machine.record.move?.savedMemory;
    if (savedMemory !== undefined) return endingWith(signal, openMemoryWriter(machine, savedMemory));
    return endingWith(signal, await connectSocket(join(machine.dir, disk === null ? FILES.incoming : EXPORT_SOCKET)));
  });
  serve(moveStreams.out, async ({ id, attempt, disk }) => {
    const machine = get(id);
    const signal = undecided(machine, attempt);
    return endingWith(signal, await awaitQemu(join(machine.dir, outSocket(disk))));
  });
};

/** Marks the VM on the source node, and shuts the guest down unless its memory is migrated. */
const leave = async (
  machine: Machine,
  { mark, isLive, waitMs, ...input }: z.output<typeof moveCalls.leave.input>,
  signal: AbortSignal,
) => {
  const { state } = machine.status();
  const { name } = machine.record.spec;
  const isRunning = machine.live !== null;
  if (isRunning && state !== 'running' && state !== 'paused' && !(isLive && isPausedByDisk(state)))
    machine.refuse('only a running, paused or stopped VM can be migrated');
  const process =
    isRunning && isLive
      ? { board: await boardOf(monitorOf(machine)), memoryBytes: machine.processMemoryBytes() }
      : undefined;
  // A 0.3.2 replica does not pass the size on, so the target would reject the memory. The next attempt may run on another replica.
  if (process !== undefined && process.memoryBytes !== (input.memoryBytes ?? machine.record.spec.memoryBytes))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the replica that runs this job must be upgraded to Quorate 0.4.0 to migrate ${name}`,
      hint: 'Finish upgrading the replicas (see "quorate upgrade plan"), then retry.',
      data: { isFinal: false },
    });
  const isPaused = isLive && state === 'paused';
  await markAs(machine, { ...mark, isRunning, isPaused, savedProcess: mark.savedMemory && process }, {});
  // QEMU may need space to flush the disks.
  if (isPausedByDisk(state)) releaseReservedSpace(machine.dir);
  if (isRunning && !isLive)
    await stop(
      machine,
      { waitMs, isForced: false, state },
      AbortSignal.any([signal, undecided(machine, mark.attempt)]),
    );
  const pausesGuest =
    process !== undefined && state === 'running' && (await mustPauseGuest(monitorOf(machine), process.memoryBytes));
  return {
    isRunning,
    isPaused,
    pausesGuest,
    board: process?.board ?? null,
    consoleLog: machine.serial.tail(LOG_TAKEN_BYTES).toString('base64'),
  };
};

const endingWith = (signal: AbortSignal, stream: Duplex): Duplex => {
  if (signal.aborted) stream.destroy();
  signal.addEventListener('abort', () => stream.destroy(), { once: true });
  return stream;
};

/** A stream that is there at once, and leads to the first who connects. */
const awaitQemu = async (path: string): Promise<Duplex> => {
  const up = new PassThrough();
  const down = new PassThrough();
  const near = Duplex.from({ writable: down, readable: up });
  const far = Duplex.from({ writable: up, readable: down });
  for (const stream of [up, down, near, far]) stream.on('error', () => undefined);
  const close = await listenSocket(path, (socket) => {
    close();
    joinStreams(socket, far);
  });
  return near.once('close', close);
};

/** Aborts when the move is decided. Throws JOB_LEASE_LOST for one that is, or that the machine is not marked for. */
const undecided = (machine: Machine, attempt: string): AbortSignal => {
  if (machine.record.move?.attempt !== attempt || machine.moving.signal.aborted)
    throw new AppError('JOB_LEASE_LOST', {
      message: `this migration attempt for VM ${machine.record.spec.name} is no longer active`,
    });
  return machine.moving.signal;
};

const markAs = async (machine: Machine, move: Mark, more: Partial<MachineRecord>): Promise<void> => {
  await machine.save({ ...more, move });
  machine.moving = new AbortController();
  keepAsking(machine, ASK_EVERY_MS);
};

/** For as long as it has its mark: the job may never come back to say. */
export const keepAsking = (machine: Machine, firstMs: number): void => {
  const { clock, logger, signal } = machine.around;
  const attempt = machine.record.move?.attempt;
  const all = async (): Promise<void> => {
    await clock.sleep(firstMs, signal);
    while (machine.record.move?.attempt === attempt) {
      await settle(machine, signal).catch((err: unknown) =>
        logger.debug({ vm: machine.record.spec.name, err }, 'the outcome of the VM migration is not known yet'),
      );
      await clock.sleep(ASK_EVERY_MS, signal);
    }
  };
  if (attempt !== undefined) void all().catch(() => undefined);
};

/** Asks what came of the move that a machine is marked for, and does what follows from it. Not to be called in its turn. */
export const settle = async (machine: Machine, outer: AbortSignal): Promise<void> => {
  const { move, spec } = machine.record;
  if (move === null) return;
  const { ask, signal: agent } = machine.around;
  const mark: MoveMark = move;
  const verdict = await ask(moveAsks.verdict, { id: spec.id, mark }, withTimeout(outer, ASK_MS));
  const isStillMarked = (): boolean => machine.record.move?.attempt === move.attempt;
  if (verdict.is === 'open' || !isStillMarked()) return;
  machine.moving.abort(new AppError('CANCELLED', { message: `the migration of VM ${spec.name} is no longer active` }));
  // Whoever asked may go: a guest that stands still is not left so.
  await machine.inTurn(null, agent, async (signal) => {
    if (!isStillMarked()) return;
    rmSync(join(machine.dir, EXPORT_DIR), { recursive: true, force: true });
    if (verdict.is === 'here') return keep(machine, verdict, signal);
    await machine.end({ state: 'stopped' });
    if (verdict.is === 'promised') return;
    await removeAll(machine, verdict.unused);
    await machine.forget();
  });
};

const removeAll = async ({ around }: Machine, volumes: readonly Volume[]): Promise<void> => {
  for (const volume of volumes)
    await around
      .removeVolume(volume)
      .catch((err: unknown) =>
        around.logger.warn({ volume: volume.name, err }, 'failed to delete a leftover volume after a migration'),
      );
};

const keep = async (
  machine: Machine,
  { spec, isStale }: Extract<MoveVerdict, { is: 'here' }>,
  signal: AbortSignal,
): Promise<void> => {
  const { move, state } = machine.record;
  if (move === null) return;
  if (spec !== null) await machine.save({ spec });
  let failure: unknown = null;
  const recordCrash = (error: unknown): Promise<void> => {
    if (machine.around.signal.aborted) throw error;
    failure = error;
    return machine.become({
      state: 'crashed',
      detail: `the VM failed to start after the migration: ${errorChain(error)[0]}`,
      isNews: true,
    });
  };
  if (isStale === true) await machine.end({ state: 'stopped' });
  else {
    await switchToNewPool(machine, recordCrash, signal);
    if (machine.live !== null) await goOn(machine, move, signal);
    else if (failure === null && move.isRunning && state !== 'powered-off')
      await launch(machine, machine.record.spec, { signal }).then(() => announceGuest(monitorOf(machine)), recordCrash);
  }
  await removeUnused(machine, move.volumes);
  await machine.note({ move: null });
  machine.tell();
  if (failure !== null) throw failure;
};

const removeUnused = (machine: Machine, volumes: readonly Volume[]): Promise<void> => {
  const own = ownVolumesOf(machine.record.spec);
  const unused = volumes.filter((volume) => !isAmong(own, volume));
  return removeAll(machine, unused);
};

/** Completes a migration with saved memory within this node: a new process on the new disks replaces the old process. */
const switchToNewPool = async (
  machine: Machine,
  onFailure: (error: unknown) => Promise<void>,
  signal: AbortSignal,
): Promise<void> => {
  const { move, spec } = machine.record;
  if (move?.savedMemory === undefined || move.savedProcess === undefined) return;
  const { savedMemory, savedProcess } = move;
  const isCommitted = spec.disks.every(({ volume }) => volume.pool.name === savedMemory.pool.name);
  if (!isCommitted) return;
  await machine.end({ state: 'stopped' });
  // The new process needs space in the VM's directory, which can be on the same file system as the full pool.
  await removeUnused(
    machine,
    move.volumes.filter((volume) => !isAmong([savedMemory], volume)),
  );
  if (move.isRunning) await loadSavedMemory(machine, { volume: savedMemory, ...savedProcess }, signal).catch(onFailure);
  // This write precedes the guest's first instruction. Loading the memory again after that would corrupt the disks.
  await machine.save({ move: { ...move, savedProcess: undefined } });
};

const goOn = async (machine: Machine, { role, isPaused }: Mark, signal: AbortSignal): Promise<void> => {
  const qmp = machine.monitor('the QEMU process is not responding');
  if (role !== 'target') {
    await callOff(qmp, signal);
    // A guest that resumes in a full pool would take the space that the next migration needs.
    reserveSpace(machine.dir);
  }
  if (role !== 'source') await claim(machine, signal);
  const status = await machine.look(signal);
  // The guest already runs if an earlier agent exited just after `cont`. The remaining steps are still due then.
  if (!['paused', 'postmigrate', 'io-error', 'running'].includes(status)) return;
  // Also one that is to stay paused: only this gives it its disks.
  await qmp.run('cont');
  await (isPaused ? qmp.run('stop') : announceGuest(qmp));
  await machine.look(signal);
};
