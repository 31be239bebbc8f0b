/**
 * Represents one VM on its node: the stored record, the QEMU process and the observed state. Operations that change the
 * VM, such as those in `power.ts`, hold the VM's lock. See DESIGN.md.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { VmStatus } from '@quorate/core/vms/vm';
import { vmRequests } from '@quorate/core/vms/vm-calls';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { createMutex } from '@quorate/kit/mutex';
import { FILES } from '@quorate/qemu/arguments';
import { explainExit, logSize } from '@quorate/qemu/exit-report';
import {
  connectMonitor,
  isAlive,
  type QemuProcess,
  readGuestMemoryBytes,
  waitForProcessExit,
} from '@quorate/qemu/process';
import type { Qmp } from '@quorate/qemu/qmp';
import { createSerial, type Serial } from '@quorate/qemu/serial';
import * as z from 'zod';
import type { ActiveRun, ObservedState } from './active-run';
import { compareWithRun, dateStatus, isCausedByAgent, keepUptime, observeState } from './active-run';
import type { VmContext } from './deps';
import { withReservedSpace } from './full-pool';
import type { LocalVmRecord } from './record';
import { releaseRunResources } from './release-run';
import { createRestoreState, isWaitingForBackup, WAITING_FOR_BACKUP } from './restore-state';
import { exportBitmapsAtShutdown } from './stored-bitmaps';

const QUIT_TIMEOUT_MS = 3_000;
const KILL_TIMEOUT_MS = 30_000;
const MAX_REASON_LENGTH = 200;
const STATE_EVENTS = new Set(['STOP', 'RESUME', 'SHUTDOWN', 'GUEST_PANICKED', 'SUSPEND', 'WAKEUP']);
const StatusSchema = z.object({ status: z.string() });
const NEVER_ABORTED = new AbortController().signal;
/** A guest that powers off within this time is responding to the shutdown request, even after a cancellation. */
const SHUTDOWN_RESPONSE_MS = 3_600_000;
export const STOPPED_FOR_SHUTDOWN = 'the VM was stopped for a cluster shutdown, and starts again afterward';

/** One VM on this node, whether or not it has a QEMU process. */
export class ManagedVm {
  record: LocalVmRecord;
  /** The current QEMU process, or null if the VM has none. */
  activeRun: ActiveRun | null = null;
  /** A temporary state that is reported instead of the record's state. Change it with `setTransientState`. */
  transientState: 'starting' | 'unresponsive' | null = null;
  /** Aborted when the outcome of the current migration is decided. */
  migrationAbort = new AbortController();
  /** When the guest resumed after its last migration, on the monotonic clock. */
  migrationResumedAtMs: number | null = null;
  readonly restore = createRestoreState(() => this.context);
  readonly dir: string;
  readonly serial: Serial;
  readonly context: VmContext;
  private readonly operationLock = createMutex();
  private readonly writeLock = createMutex();
  private readonly pending = new Set<AbortController>();
  private savedRecord: LocalVmRecord | null;
  private isReporting = false;

  constructor(context: VmContext, record: LocalVmRecord, isOnDisk: boolean) {
    this.context = context;
    this.record = record;
    this.savedRecord = isOnDisk ? record : null;
    this.dir = context.records.vmDir(record.spec.id);
    this.serial = createSerial(this.dir);
  }

  /** False before the VM's first record is written, and after the VM is undefined. */
  get isStored(): boolean {
    return this.savedRecord !== null;
  }

  /** True if no operation holds or waits for the VM's lock. */
  get isIdle(): boolean {
    return this.pending.size === 0;
  }

  status(): VmStatus {
    const { spec, state, since, migration } = this.record;
    const isWaiting = isWaitingForBackup(this);
    const transientState = isWaiting ? null : this.transientState;
    const detail = isWaiting ? WAITING_FOR_BACKUP : this.record.detail;
    const reportedState = migration === null ? (transientState ?? state) : 'migrating';
    return dateStatus(this.activeRun, this.context, {
      id: spec.id,
      state: reportedState,
      since,
      pid: this.activeRun?.process.pid ?? null,
      detail: [state, 'starting'].includes(reportedState) || (migration && state === 'crashed') ? detail : null,
      ...(this.record.isHostFault && { isHostFault: true }),
      ...(this.activeRun && migration === null && this.context.claims?.describe?.(spec.id)),
      ...compareWithRun(this.activeRun, spec, this.context),
      change: this.record.change,
      guestAgent: this.activeRun?.guestAgent?.getReport(),
      restore: this.restore.getReport(spec),
    });
  }

  setTransientState(state: ManagedVm['transientState']): void {
    this.transientState = state;
    this.context.onStatusChange();
  }

  /** Throws `VM_STATE` with the VM's current state and the reason why the operation is not possible. */
  throwInvalidState(reason: string): never {
    throw new AppError('VM_STATE', {
      message: `VM ${this.record.spec.name} is in the ${this.status().state} state: ${reason}`,
    });
  }

  /** Records a job's fencing token. Throws `JOB_LEASE_LOST` if the token is lower than the highest one seen. */
  checkFence(fence: string): void {
    if (BigInt(fence) < BigInt(this.record.fence))
      throw new AppError('JOB_LEASE_LOST', {
        message: `a newer job attempt has already modified VM ${this.record.spec.name}`,
      });
    if (fence !== this.record.fence) this.record = { ...this.record, fence };
  }

  /**
   * Runs `work` under the VM's lock. The fencing token is checked before and after the wait for the lock, and is
   * written to disk when `work` finishes.
   */
  async withLock<T>(
    fence: string | null,
    callerSignal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    callerSignal.throwIfAborted();
    if (fence !== null) this.checkFence(fence);
    const operation = new AbortController();
    const abort = (): void => operation.abort(callerSignal.reason);
    callerSignal.addEventListener('abort', abort, { once: true });
    this.pending.add(operation);
    this.restore.yieldLock();
    try {
      return await this.operationLock(async () => {
        if (fence !== null) this.checkFence(fence);
        try {
          return await work(operation.signal);
        } finally {
          void this.markAlive();
          await this.trySave();
        }
      }, operation.signal);
    } finally {
      this.pending.delete(operation);
      callerSignal.removeEventListener('abort', abort);
    }
  }

  /** Aborts the operation that holds the lock, and all operations that wait for it. */
  interrupt(reason: string): void {
    for (const operation of this.pending)
      operation.abort(new AppError('CANCELLED', { message: `VM ${this.record.spec.name} ${reason}` }));
  }

  /** Changes the record and writes it to disk. If the write fails, the change is rolled back. */
  async save(change: Partial<LocalVmRecord>): Promise<void> {
    const before = Object.fromEntries(Object.keys(change).map((key) => [key, this.record[key as keyof LocalVmRecord]]));
    this.record = { ...this.record, ...change };
    try {
      await this.write({ mayCreate: true });
    } catch (error) {
      this.record = { ...this.record, ...before };
      throw error;
    }
  }

  /**
   * Changes the record and tries to write it. A failed write is only logged, because a full disk must not prevent a VM
   * from being stopped.
   */
  async trySave(change?: Partial<LocalVmRecord>): Promise<void> {
    if (change !== undefined) this.record = { ...this.record, ...change };
    await this.write({ mayCreate: false }).catch((err: unknown) =>
      this.context.logger.warn({ vm: this.record.spec.name, err }, 'failed to save the VM state'),
    );
  }

  private write({ mayCreate }: { readonly mayCreate: boolean }): Promise<void> {
    this.context.onStatusChange();
    return this.writeLock(async () => {
      const { record } = this;
      if (record === this.savedRecord || (this.savedRecord === null && !mayCreate)) return;
      await withReservedSpace(this.dir, () => this.context.records.write(record));
      this.savedRecord = record;
    }, NEVER_ABORTED).finally(this.context.onStatusChange);
  }

  /** Deletes the VM's record and directory from this node. */
  async undefine(): Promise<void> {
    this.serial.close();
    await this.writeLock(async () => {
      await this.context.records.undefine(this.record.spec.id, this.record.fence);
      this.savedRecord = null;
      this.record = { ...this.record, state: 'stopped', detail: null, needsReport: false, migration: null };
    }, NEVER_ABORTED);
  }

  /** Returns the record fields for a state that starts now. */
  stateFields({ state, detail = null, isHostFault, needsReport = false, since }: ObservedState) {
    return { state, detail, isHostFault, needsReport, since: since ?? new Date(this.context.clock.now()).toJSON() };
  }

  /** Records a new state, and reports it to a replica if `needsReport` is set. */
  async setState(observed: ObservedState, changes: Partial<LocalVmRecord> = {}): Promise<void> {
    this.context.logger.info(
      { vm: this.record.spec.name, state: observed.state, detail: observed.detail },
      'VM state changed',
    );
    const written = this.trySave({ ...this.stateFields(observed), ...changes });
    this.reportState();
    await written;
  }

  /**
   * Reports an unreported state change to a replica in the background, and retries until that succeeds. A state that is
   * superseded in the meantime is not reported.
   */
  reportState(): void {
    if (this.isReporting || !this.record.needsReport || this.record.migration !== null) return;
    this.isReporting = true;
    const { callReplica, clock, signal } = this.context;
    const reportLoop = async (): Promise<void> => {
      while (this.record.needsReport) {
        const { since, state, detail } = this.record;
        try {
          await callReplica(
            vmRequests.statusChanged,
            { status: { ...this.status(), state, since, detail } },
            withTimeout(signal, 10_000),
          );
          if (this.record.since === since) await this.trySave({ needsReport: false });
        } catch {
          await clock.sleep(5_000, signal);
        }
      }
    };
    void reportLoop()
      .catch(() => undefined)
      .finally(() => {
        this.isReporting = false;
      });
  }

  /** Returns the QMP connection to the VM's process. Throws `VM_STATE` with `reason` if there is none. */
  requireMonitor(reason: string): Qmp {
    return this.activeRun?.qmp ?? this.throwInvalidState(reason);
  }

  /** Returns the actual memory size of the VM's process in bytes. Throws `VM_STATE` if the VM has no process. */
  processMemoryBytes(): number {
    return (
      (this.activeRun && readGuestMemoryBytes(this.activeRun.process)) ??
      this.throwInvalidState('the QEMU process has exited')
    );
  }

  /**
   * Tracks a QEMU process until it exits. Resolves when the monitor is connected, which does not yet mean that QEMU has
   * started successfully. Resolves to null if the process exits first.
   */
  attach(process: QemuProcess, run: ActiveRun['run']): Promise<Qmp | null> {
    const activeRun: ActiveRun = {
      process,
      run,
      samples: [],
      tracking: new AbortController(),
      qmp: null,
      aliveAtBytes: null,
      requestedExit: null,
      exitHandled: null,
    };
    this.activeRun = activeRun;
    const connect = async (): Promise<Qmp | null> => {
      const qmp = await connectMonitor(this.dir, process, activeRun.tracking.signal).catch(() => null);
      if (activeRun.tracking.signal.aborted) qmp?.close();
      else if (qmp === null) await this.handleExit(activeRun);
      if (qmp === null || activeRun.tracking.signal.aborted) return null;
      activeRun.qmp = qmp;
      qmp.listen((event, { reason }) => {
        if (event === 'BLOCK_IO_ERROR') activeRun.diskErrorReason = String(reason).slice(0, MAX_REASON_LENGTH);
        if (STATE_EVENTS.has(event) && this.transientState !== 'starting') this.refreshStateInBackground();
      });
      // The kernel closes the monitor when the process dies, whatever the cause.
      void qmp.closed.then(async () => {
        if (activeRun.tracking.signal.aborted) return;
        if (await waitForProcessExit(process, 1_000)) return this.handleExit(activeRun);
        if ((await connect()) !== null) this.refreshStateInBackground();
      });
      return qmp;
    };
    return connect();
  }

  refreshStateInBackground(): void {
    void this.refreshState().catch((err: unknown) =>
      this.context.logger.debug({ vm: this.record.spec.name, err }, 'failed to query the VM status'),
    );
  }

  /**
   * Queries QEMU's run state, updates the VM's state, and returns QEMU's name for the state. Events only trigger this
   * query, because they are lost while no agent listens, and because an event can have many causes.
   */
  async refreshState(signal: AbortSignal = NEVER_ABORTED): Promise<string> {
    const { activeRun } = this;
    const qmp = this.requireMonitor('the QEMU process is not running');
    const { status } = StatusSchema.parse(
      await qmp.run('query-status', {}, { timeoutMs: null, ...(signal === NEVER_ABORTED ? {} : { signal }) }),
    );
    const observed = keepUptime(await observeState(qmp, activeRun, status), this.record);
    if (activeRun === null || this.activeRun !== activeRun || activeRun.exitHandled !== null) return status;
    if (this.transientState === 'unresponsive') this.setTransientState(null);
    if (isCausedByAgent(status, this.record)) return status;
    if (status === 'shutdown') await exportBitmapsAtShutdown(this, activeRun);
    if (status === 'shutdown' && this.activeRun === activeRun)
      await this.terminate(activeRun.requestedExit ?? { state: 'powered-off', needsReport: true });
    else if (observed !== undefined && observed.state !== this.record.state) await this.setState(observed);
    if (observed?.state === 'panicked') this.context.onPanic(this.record.spec.id);
    return status;
  }

  /** If QEMU still responds, records that the lines in its log so far were not fatal. Never rejects. */
  async markAlive(): Promise<void> {
    const { activeRun } = this;
    try {
      const bytes = logSize(this.dir);
      if (!activeRun?.qmp || bytes === activeRun.aliveAtBytes) return;
      await activeRun.qmp.run('query-status', {}, { timeoutMs: null });
      activeRun.aliveAtBytes = bytes;
    } catch {
      // QEMU has exited, so the new lines may give the reason.
    }
  }

  /**
   * Terminates the VM's process, if it has one, without shutting the guest down. QEMU gets a moment to flush its
   * buffers. Throws `TIMEOUT` if the killed process does not exit.
   */
  async terminate(exitState: ObservedState): Promise<void> {
    const { activeRun } = this;
    if (activeRun === null) return;
    activeRun.requestedExit ??= exitState;
    const quit = this.transientState === null ? activeRun.qmp?.run('quit').catch(() => undefined) : undefined;
    if (quit === undefined || !(await waitForProcessExit(activeRun.process, QUIT_TIMEOUT_MS))) {
      if (await isAlive(activeRun.process))
        await this.context.launcher.kill({ name: activeRun.run.name, pid: activeRun.process.pid });
      if (!(await waitForProcessExit(activeRun.process, KILL_TIMEOUT_MS)))
        throw new AppError('TIMEOUT', {
          message: `the QEMU process of VM ${activeRun.run.spec.name} was killed but has not exited; it may be blocked on unresponsive storage`,
        });
    }
    await this.handleExit(activeRun);
  }

  /** Resolves when the current process has exited and the exit is recorded. */
  async waitForExit(signal: AbortSignal): Promise<void> {
    const { activeRun } = this;
    if (activeRun === null) return;
    if (!activeRun.tracking.signal.aborted)
      await raceAbort(
        new Promise((resolve) => activeRun.tracking.signal.addEventListener('abort', resolve, { once: true })),
        signal,
      );
    await activeRun.exitHandled;
  }

  /** Cleans up after the process has exited, and records the new state. Runs only once per process. */
  handleExit(activeRun: ActiveRun): Promise<void> {
    activeRun.exitHandled ??= (async () => {
      // A failed start is returned as an error to its caller, so it is not reported as a state change.
      const observed =
        activeRun.requestedExit ??
        (this.transientState === 'starting'
          ? { state: 'stopped' as const }
          : await this.describeCrash(activeRun.run.name, activeRun.aliveAtBytes));
      await releaseRunResources(this, activeRun.run.spec);
      this.activeRun = null;
      if (this.transientState === 'unresponsive') this.setTransientState(null);
      await this.recordExit(observed);
    })();
    activeRun.tracking.abort();
    activeRun.qmp?.close();
    return activeRun.exitHandled;
  }

  /** Returns the `crashed` state, with the reason, for a process that exited unexpectedly. */
  async describeCrash(run: string, aliveAtBytes: number | null): Promise<ObservedState> {
    const hasLeaseExpired = this.context.claims?.hasExpired?.(this.record.spec.id, run);
    const exit = await explainExit(this.dir, { run, aliveAtBytes, hasLeaseExpired });
    return { state: 'crashed', ...exit, needsReport: true };
  }

  /**
   * Records that the run has finished. A run that ended for a shutdown of the host or the cluster stays in the record,
   * so that the VM starts again afterward.
   */
  async recordExit(observed: ObservedState): Promise<void> {
    if (existsSync(join(this.dir, FILES.hostShutdownMarker)))
      return this.setState({ state: 'stopped', detail: 'the VM was stopped because its host shut down' });
    const { run, shutdown } = this.record;
    const isRequested = shutdown && this.context.clock.now() - shutdown.requestedAtMs < SHUTDOWN_RESPONSE_MS;
    if (!isRequested || observed.state !== 'powered-off') return this.setState(observed, { run: null });
    const changes = { run: run?.spec.ha ? null : run, shutdown: { ...shutdown, isComplete: true } };
    await this.setState({ state: 'stopped', detail: STOPPED_FOR_SHUTDOWN }, changes);
    this.context.onStoppedForShutdown();
  }

  /** Detaches from the VM when the agent stops. The QEMU process keeps running. */
  async detach(): Promise<void> {
    this.activeRun?.tracking.abort();
    this.activeRun?.qmp?.close();
    this.serial.close();
    this.migrationAbort.abort(this.context.signal.reason);
    await this.operationLock(async () => this.activeRun?.exitHandled, NEVER_ABORTED);
    await this.trySave();
  }
}
