/** One machine on its node: its record, its process and what that does. Whatever changes it takes its turn. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { ProcessState, VmSpec, VmStatus } from '@quorate/core/compute/vm';
import { vmAsks } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { FILES, isSameMachine } from '@quorate/qemu/arguments';
import { diskCounters, failedDisk } from '@quorate/qemu/disks';
import { describeExit, logSize } from '@quorate/qemu/exit-report';
import { connectMonitor, isAlive, isGoneWithin, memoryBytesOf, type QemuProcess, usageOf } from '@quorate/qemu/process';
import type { Qmp } from '@quorate/qemu/qmp';
import { createSerial, type Serial } from '@quorate/qemu/serial';
import { z } from 'zod';
import { reserveSpace, usingReservedSpace } from './full-pool';
import type { Surroundings } from './needs';
import type { MachineRecord } from './record';
import { createSamples, SAMPLE_EVERY_MS, type Samples } from './samples';

/** QEMU answers within milliseconds unless it is frozen, or waits for a disk that does not answer. */
const SILENT_MS = 5_000;
const QUIT_MS = 3_000;
const KILL_MS = 30_000;
const EVENTS = new Set(['STOP', 'RESUME', 'SHUTDOWN', 'GUEST_PANICKED', 'SUSPEND', 'WAKEUP']);
const StatusSchema = z.object({ status: z.string() });
const NEVER = new AbortController().signal;

/** Those of QEMU's that are not named here pass by themselves. */
const STATES: Readonly<Record<string, ProcessState>> = {
  running: 'running',
  suspended: 'running',
  paused: 'paused',
  'guest-panicked': 'panicked',
  'internal-error': 'panicked',
  inmigrate: 'migrating',
  'finish-migrate': 'migrating',
  postmigrate: 'migrating',
};

type Seen = { readonly state: ProcessState; readonly detail?: string | null; readonly isNews?: boolean };

/** A process, for as long as it is followed. `asked`: what its end is to be called, once somebody has asked for it. */
type Live = {
  readonly process: QemuProcess;
  readonly run: NonNullable<MachineRecord['run']>;
  readonly samples: Samples;
  readonly over: AbortController;
  qmp: Qmp | null;
  /** The size of QEMU's log when QEMU last answered. Null until then. */
  aliveAtBytes: number | null;
  asked: Seen | null;
  gone: Promise<void> | null;
};

export class Machine {
  record: MachineRecord;
  live: Live | null = null;
  /** Said instead of the record's state, while it lasts. */
  passing: 'starting' | 'unresponsive' | null = null;
  /** Aborted when the move that it is marked for is decided. */
  moving = new AbortController();
  readonly dir: string;
  readonly serial: Serial;
  readonly around: Surroundings;
  private readonly turns = createOneAtATime();
  private readonly writes = createOneAtATime();
  private readonly pending = new Set<AbortController>();
  private written: MachineRecord | null;
  private isTelling = false;

  constructor(around: Surroundings, record: MachineRecord, isOnDisk: boolean) {
    this.around = around;
    this.record = record;
    this.written = isOnDisk ? record : null;
    this.dir = around.records.dirOf(record.spec.id);
    this.serial = createSerial(this.dir);
  }

  /** Whether the node has it: not before its first record is written, nor after it was forgotten. */
  get isKept(): boolean {
    return this.written !== null;
  }

  get isIdle(): boolean {
    return this.pending.size === 0;
  }

  status(): VmStatus {
    const { spec, state, since, detail, move } = this.record;
    const shown = move === null ? (this.passing ?? state) : 'migrating';
    const isRestartNeeded = this.live !== null && !isSameMachine(this.live.run.spec, spec);
    return {
      id: spec.id,
      state: shown,
      since,
      pid: this.live?.process.pid ?? null,
      detail: shown === state ? detail : null,
      isRestartNeeded,
    };
  }

  /** Throws VM_STATE, saying what it is and what `wish` takes. */
  refuse(wish: string): never {
    throw new AppError('VM_STATE', {
      message: `VM ${this.record.spec.name} is in the ${this.status().state} state: ${wish}`,
    });
  }

  /** Throws JOB_LEASE_LOST for a fence below the highest. */
  admit(fence: string): void {
    if (BigInt(fence) < BigInt(this.record.fence))
      throw new AppError('JOB_LEASE_LOST', {
        message: `a newer job attempt has already modified VM ${this.record.spec.name}`,
      });
    if (fence !== this.record.fence) this.record = { ...this.record, fence };
  }

  /** Runs `work` when all before it is done. A fence is looked at now, and again then; it is on disk when this ends. */
  async inTurn<T>(fence: string | null, outer: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    outer.throwIfAborted();
    if (fence !== null) this.admit(fence);
    const mine = new AbortController();
    const abort = (): void => mine.abort(outer.reason);
    outer.addEventListener('abort', abort, { once: true });
    this.pending.add(mine);
    try {
      return await this.turns(async () => {
        if (fence !== null) this.admit(fence);
        try {
          return await work(mine.signal);
        } finally {
          void this.markAlive();
          await this.note();
        }
      }, mine.signal);
    } finally {
      this.pending.delete(mine);
      outer.removeEventListener('abort', abort);
    }
  }

  /** Ends what works on it now, and what waits to. */
  interrupt(why: string): void {
    for (const one of this.pending)
      one.abort(new AppError('CANCELLED', { message: `VM ${this.record.spec.name} ${why}` }));
  }

  /** Changes the record, on disk too; when that fails it is as it was. */
  async save(change: Partial<MachineRecord>): Promise<void> {
    const before = Object.fromEntries(Object.keys(change).map((key) => [key, this.record[key as keyof MachineRecord]]));
    this.record = { ...this.record, ...change };
    try {
      await this.write({ mayCreate: true });
    } catch (error) {
      this.record = { ...this.record, ...before };
      throw error;
    }
  }

  /** Changes the record, and writes it if that can be done: a full disk must not keep a machine from being stopped. */
  async note(change?: Partial<MachineRecord>): Promise<void> {
    if (change !== undefined) this.record = { ...this.record, ...change };
    await this.write({ mayCreate: false }).catch((err: unknown) =>
      this.around.logger.warn({ vm: this.record.spec.name, err }, 'failed to save the VM state'),
    );
  }

  private write({ mayCreate }: { readonly mayCreate: boolean }): Promise<void> {
    return this.writes(async () => {
      const { record } = this;
      if (record === this.written || (this.written === null && !mayCreate)) return;
      await usingReservedSpace(this.dir, () => this.around.records.write(record));
      this.written = record;
    }, NEVER);
  }

  async forget(): Promise<void> {
    this.serial.close();
    await this.writes(async () => {
      await this.around.records.forget(this.record.spec.id, this.record.fence);
      this.written = null;
      this.record = { ...this.record, state: 'stopped', detail: null, isNews: false, move: null };
    }, NEVER);
  }

  /** The part of a record that says a state, as of now. */
  stated({ state, detail = null, isNews = false }: Seen) {
    return { state, detail, isNews, since: new Date(this.around.clock.now()).toISOString() };
  }

  async become(seen: Seen, more: Partial<MachineRecord> = {}): Promise<void> {
    this.around.logger.info({ vm: this.record.spec.name, state: seen.state, detail: seen.detail }, 'VM state changed');
    const written = this.note({ ...this.stated(seen), ...more });
    this.tell();
    await written;
  }

  /** Brings news to a replica, however long that takes. What was overtaken meanwhile is not told. */
  tell(): void {
    if (this.isTelling || !this.record.isNews || this.record.move !== null) return;
    this.isTelling = true;
    const { ask, clock, signal } = this.around;
    const all = async (): Promise<void> => {
      while (this.record.isNews) {
        const { since, state, detail } = this.record;
        try {
          await ask(vmAsks.happened, { status: { ...this.status(), state, detail } }, withTimeout(signal, 10_000));
          if (this.record.since === since) await this.note({ isNews: false });
        } catch {
          await clock.sleep(5_000, signal);
        }
      }
    };
    void all()
      .catch(() => undefined)
      .finally(() => {
        this.isTelling = false;
      });
  }

  /** The monitor of its process. Throws VM_STATE where there is none. */
  monitor(wish: string): Qmp {
    return this.live?.qmp ?? this.refuse(wish);
  }

  /** The actual memory size of the VM's process in bytes. Throws VM_STATE if the VM has no process. */
  processMemoryBytes(): number {
    return (this.live && memoryBytesOf(this.live.process)) ?? this.refuse('the QEMU process has exited');
  }

  /** Follows a process until it is gone. Resolves once its monitor is connected, which proves nothing yet; to null when it ended first. */
  follow(process: QemuProcess, run: Live['run']): Promise<Qmp | null> {
    const live: Live = {
      process,
      run,
      samples: createSamples(),
      over: new AbortController(),
      qmp: null,
      aliveAtBytes: null,
      asked: null,
      gone: null,
    };
    this.live = live;
    const connect = async (): Promise<Qmp | null> => {
      const qmp = await connectMonitor(this.dir, process, live.over.signal).catch(() => null);
      if (live.over.signal.aborted) qmp?.close();
      else if (qmp === null) await this.bury(live);
      if (qmp === null || live.over.signal.aborted) return null;
      live.qmp = qmp;
      qmp.listen((event) => EVENTS.has(event) && this.passing !== 'starting' && this.lookSoon());
      // The system closes it when the process dies, however it does.
      void qmp.closed.then(async () => {
        if (live.over.signal.aborted) return;
        if (await isGoneWithin(process, 1_000)) return this.bury(live);
        if ((await connect()) !== null) this.lookSoon();
      });
      return qmp;
    };
    return connect();
  }

  lookSoon(): void {
    void this.look().catch((err: unknown) =>
      this.around.logger.debug({ vm: this.record.spec.name, err }, 'failed to query the VM status'),
    );
  }

  /** Asks the process what it does, and resolves to QEMU's word for it. Events only say when to ask: they are lost while nobody listens, and have many causes. */
  async look(signal: AbortSignal = NEVER): Promise<string> {
    const { live } = this;
    const qmp = this.monitor('the QEMU process is not running');
    const { status } = StatusSchema.parse(
      await qmp.run('query-status', {}, { timeoutMs: null, ...(signal === NEVER ? {} : { signal }) }),
    );
    const seen =
      status === 'io-error'
        ? await this.diskTrouble(qmp)
        : { state: STATES[status], isNews: STATES[status] === 'panicked' };
    if (live === null || this.live !== live || live.gone !== null) return status;
    if (this.passing === 'unresponsive') this.passing = null;
    if (status === 'shutdown') await this.end(live.asked ?? { state: 'powered-off', isNews: true });
    else if (seen.state !== undefined && seen.state !== this.record.state)
      await this.become({ ...seen, state: seen.state });
    return status;
  }

  private async diskTrouble(qmp: Qmp): Promise<Seen> {
    const { index, isFull } = await failedDisk(qmp);
    const volume = this.live?.run.spec.disks[index]?.volume;
    if (volume === undefined)
      return { state: 'io-error', detail: "one of the VM's files cannot be read", isNews: true };
    if (isFull) return { state: 'out-of-space', detail: `storage pool ${volume.pool.name} is full`, isNews: true };
    return {
      state: 'io-error',
      detail: `I/O error on volume ${volume.name} in storage pool ${volume.pool.name}`,
      isNews: true,
    };
  }

  /** Takes a sample now and then, until its process is gone. That is also how one is found out that has frozen. */
  keepWatch(): void {
    const { live } = this;
    if (live === null) return;
    const { clock, logger } = this.around;
    const missed = (err: unknown): void =>
      logger.debug({ vm: this.record.spec.name, err }, 'failed to collect VM metrics');
    let sampling: Promise<void> | null = null;
    const all = async (): Promise<void> => {
      for (;;) {
        // Not behind the sample, which may wait for ever.
        await (async () => this.serial.trim())().catch(missed);
        if (sampling === null)
          sampling = this.sample(live)
            .catch(missed)
            .finally(() => {
              sampling = null;
            });
        // All machines at the same moment: the agent wakes once, and asks its networks once.
        await clock.sleep(
          SAMPLE_EVERY_MS * 1.5 - ((clock.monotonic() + SAMPLE_EVERY_MS / 2) % SAMPLE_EVERY_MS),
          live.over.signal,
        );
      }
    };
    void all().catch(() => undefined);
  }

  private async sample(live: Live): Promise<void> {
    const { clock, networks } = this.around;
    if (live.qmp === null) return;
    void this.markAlive();
    if (this.record.state === 'running' && this.record.move === null) reserveSpace(this.dir);
    const silent = setTimeout(() => {
      // Saving its memory keeps QEMU from answering, too.
      if (this.live === live && this.isIdle) this.passing ??= 'unresponsive';
    }, SILENT_MS).unref();
    const disks = await diskCounters(live.qmp).finally(() => clearTimeout(silent));
    if (this.passing === 'unresponsive') this.lookSoon();
    const { receivedBytes, sentBytes } = await networks.counters(live.run.spec);
    const usage = usageOf(live.process);
    if (usage !== null)
      live.samples.add({
        atMs: clock.now(),
        ...usage,
        ...disks,
        networkReceivedBytes: receivedBytes,
        networkSentBytes: sentBytes,
      });
  }

  /** If QEMU still answers, records that the lines in its log so far did not end it. Never rejects. */
  private async markAlive(): Promise<void> {
    const { live } = this;
    try {
      const bytes = logSize(this.dir);
      if (!live?.qmp || bytes === live.aliveAtBytes) return;
      await live.qmp.run('query-status', {}, { timeoutMs: null });
      live.aliveAtBytes = bytes;
    } catch {
      // QEMU has ended, so the new lines may say why.
    }
  }

  /** Ends its process, if it has one, without asking the guest. QEMU has a moment to write out what it holds. */
  async end(as: Seen): Promise<void> {
    const { live } = this;
    if (live === null) return;
    live.asked ??= as;
    const quit = this.passing === null ? live.qmp?.run('quit').catch(() => undefined) : undefined;
    if (quit === undefined || !(await isGoneWithin(live.process, QUIT_MS))) {
      if (await isAlive(live.process)) await this.around.launcher.kill({ name: live.run.name, pid: live.process.pid });
      if (!(await isGoneWithin(live.process, KILL_MS)))
        throw new AppError('TIMEOUT', {
          message: `the QEMU process of VM ${live.run.spec.name} was killed but has not exited; it may be blocked on unresponsive storage`,
        });
    }
    await this.bury(live);
  }

  /** Resolves when its present process is gone and that is recorded. */
  async untilGone(signal: AbortSignal): Promise<void> {
    const { live } = this;
    if (live === null) return;
    if (!live.over.signal.aborted)
      await raceAbort(
        new Promise((resolve) => live.over.signal.addEventListener('abort', resolve, { once: true })),
        signal,
      );
    await live.gone;
  }

  private bury(live: Live): Promise<void> {
    live.gone ??= (async () => {
      // A start that fails is told to whoever asked for it, and is no news.
      const seen =
        live.asked ??
        (this.passing === 'starting'
          ? { state: 'stopped' as const }
          : await this.death(live.run.name, live.aliveAtBytes));
      await this.release(live.run.spec);
      this.live = null;
      if (this.passing === 'unresponsive') this.passing = null;
      await this.afterRun(seen);
    })();
    live.over.abort();
    live.qmp?.close();
    return live.gone;
  }

  /** How a process ended that nobody had asked to. */
  async death(run: string, aliveAtBytes: number | null): Promise<Seen> {
    return { state: 'crashed', detail: await describeExit(this.dir, { run, aliveAtBytes }), isNews: true };
  }

  /** Records that the run is over; but one that the host ended as it went down stays, and begins again after the boot. */
  async afterRun(seen: Seen): Promise<void> {
    if (existsSync(join(this.dir, FILES.hostStops)))
      return this.become({ state: 'stopped', detail: 'the VM was stopped because its node shut down' });
    await this.become(seen, { run: null });
  }

  /** Gives back what a run was given. */
  async release(spec: VmSpec): Promise<void> {
    const { networks, claims, logger } = this.around;
    const steps = [
      () => networks.release(spec),
      () => spec.ha && claims?.release(spec),
      // After a kill they stay.
      () => {
        for (const file of [FILES.monitor, FILES.spareMonitor, FILES.serial, FILES.screen, FILES.incoming, FILES.pid])
          rmSync(join(this.dir, file), { force: true });
      },
    ];
    for (const step of steps)
      await (async () => step())().catch((err: unknown) =>
        logger.warn({ vm: spec.name, err }, 'failed to clean up after the VM stopped'),
      );
  }

  /** The agent ends; the process goes on. */
  async leave(): Promise<void> {
    this.live?.over.abort();
    this.live?.qmp?.close();
    this.serial.close();
    this.moving.abort(this.around.signal.reason);
    await this.turns(async () => this.live?.gone, NEVER);
    await this.note();
  }
}
