/**
 * Starts the VMs again that ran until their host went down or the cluster was shut down. A replica decides when it is a
 * VM's turn. Without a replica, the agent follows the start order of its own VMs. See "Start order" in DESIGN.md.
 */

import { errorChain } from '@quorate/core/errors/app-error';
import { createStartBarrier, sortInTurns } from '@quorate/core/vms/start-order';
import { MAX_VMS_PER_TURN_REQUEST, type StartTurns, vmRequests } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { runLoop } from '@quorate/kit/loop';
import type { VmContext } from './deps';
import { findPoolOutage } from './lost-pools';
import { type ManagedVm, STOPPED_FOR_SHUTDOWN } from './managed-vm';
import { launch } from './power';
import { findIncompleteDisks } from './restore-disks';

const POLL_MS = 500;
/** A long round ends early, so that a VM whose wait is over does not also wait for all VMs of other projects. */
const MAX_ROUND_MS = 5_000;
const IDLE_DELAY_MS = 3_600_000;
const REQUEST_TIMEOUT_MS = 3_000;
/** Without a cluster shutdown, the host may have been the only one to fail, and the cluster may stay unreachable. */
const MAX_UNPLANNED_WAIT_MS = 30_000;
const DEFAULT_POWER_ON_WAIT_MS = 300_000;
const MAX_RETRY_DELAY_MS = 15_000;
const RETRY_WINDOW_MS = 600_000;
const RESTART_NEEDS_BACKUP = 'the VM is still being restored, and starts automatically when its backup is available';

type Wait = { readonly state: 'stopped' | 'starting'; readonly detail: string };

/** Returns true if the agent must start the VM. Failover starts HA VMs. */
export const isAwaitingRestart = ({ activeRun, context, record: { run, migration, shutdown } }: ManagedVm): boolean =>
  run !== null &&
  activeRun === null &&
  migration === null &&
  !run.spec.ha &&
  (run.boot !== context.boot || shutdown?.isComplete === true);

/**
 * Starts the loop, and returns the function that wakes it. Failed starts are retried for ten minutes, because a file
 * server or a bridge may come up later than the host. That time starts again while the VM's storage does not respond,
 * because replicated storage needs other hosts. A VM that needs the backup of its instant restore waits without a
 * limit, and does not delay the other VMs.
 */
export const startRestartLoop = (context: VmContext, listVms: () => readonly ManagedVm[]): (() => void) => {
  const { clock, logger, signal } = context;
  /** When the round with each VM's first failed start began, in monotonic milliseconds. */
  const failedSinceMs = new Map<ManagedVm, number>();
  let retry = { atMs: 0, delayMs: POLL_MS };
  let lastResponseAtMs = clock.monotonic();

  /** Returns the VMs of the next round, and forgets the failures of VMs that no longer wait. */
  const beginRound = (): ManagedVm[] => {
    const withRun = listVms().filter(({ record }) => record.run !== null);
    const pending = sortInTurns(withRun, ({ record }) => record.spec).filter(isAwaitingRestart);
    for (const vm of failedSinceMs.keys()) if (!pending.includes(vm)) failedSinceMs.delete(vm);
    if (failedSinceMs.size === 0) retry = { atMs: 0, delayMs: POLL_MS };
    return pending.slice(0, MAX_VMS_PER_TURN_REQUEST);
  };
  const run = async (): Promise<void> => {
    const asked = beginRound();
    if (asked.length === 0) return;
    const input = { ids: asked.map(({ record }) => record.spec.id) };
    const turns = await context
      .callReplica(vmRequests.startTurns, input, withTimeout(signal, REQUEST_TIMEOUT_MS))
      .catch(() => null);
    if (turns !== null) lastResponseAtMs = clock.monotonic();
    const roundAtMs = clock.monotonic();
    const isRetryDue = roundAtMs >= retry.atMs;
    for (const vm of asked) {
      const wait = findWait(vm, { turns, silentMs: clock.monotonic() - lastResponseAtMs, others: listVms() });
      if (wait === null && failedSinceMs.has(vm) && !isRetryDue) continue;
      const sinceMs = findPoolOutage(vm) === undefined ? (failedSinceMs.get(vm) ?? roundAtMs) : roundAtMs;
      const attempt = async (lockSignal: AbortSignal): Promise<void> => {
        // Another operation may have started or stopped the VM in the meantime.
        if (!isAwaitingRestart(vm)) return;
        if (wait !== null) return showWait(vm, wait);
        const isLast = clock.monotonic() - sinceMs > RETRY_WINDOW_MS;
        if (!(await tryRestart(vm, isLast, lockSignal))) failedSinceMs.set(vm, sinceMs);
      };
      // The lock is lost only if a forced stop or the end of the agent interrupts the attempt.
      await vm
        .withLock(null, signal, attempt)
        .catch(
          warnAndContinue(logger, 'an attempt to restart a VM was interrupted', { vm: vm.record.spec.name, signal }),
        );
      if (!isAwaitingRestart(vm) && clock.monotonic() - roundAtMs > MAX_ROUND_MS) break;
    }
    if (isRetryDue && failedSinceMs.size > 0)
      retry = { atMs: clock.monotonic() + retry.delayMs, delayMs: Math.min(2 * retry.delayMs, MAX_RETRY_DELAY_MS) };
  };
  const everyMs = () => (listVms().some(isAwaitingRestart) ? POLL_MS : IDLE_DELAY_MS);
  return runLoop({ name: 'vm-restarts', everyMs, clock, logger, signal, run }).wake;
};

type Situation = {
  /** Null if no replica has responded, which has then been the case for `silentMs`. */
  readonly turns: StartTurns | null;
  readonly silentMs: number;
  readonly others: readonly ManagedVm[];
};

/** Returns what the VM is waiting for, or null if it may start now. */
const findWait = ({ context, record }: ManagedVm, { turns, silentMs, others }: Situation): Wait | null => {
  const { run, spec, shutdown } = record;
  // The replicas stop responding as the shutdown proceeds, so silence never ends it within the same boot.
  if (turns === null ? run?.boot === context.boot : turns.isShuttingDown)
    return { state: 'stopped', detail: STOPPED_FOR_SHUTDOWN };
  const { powerOnWaitMs = DEFAULT_POWER_ON_WAIT_MS } = context;
  const maxSilentMs = shutdown?.isComplete === true ? powerOnWaitMs : Math.min(powerOnWaitMs, MAX_UNPLANNED_WAIT_MS);
  if (turns === null && spec.startOrder > 0 && silentMs < maxSilentMs)
    return { state: 'starting', detail: 'the VM is waiting for the cluster to have quorum' };
  const booting = createStartBarrier();
  for (const other of others) if (other.activeRun?.isBooting) booting.add(other.record.spec);
  const earlier = turns?.waiting.find(({ id }) => id === spec.id)?.startOrder ?? booting.findEarlier(spec);
  return earlier === null
    ? null
    : { state: 'starting', detail: `the VM is waiting for VMs with start order ${earlier}` };
};

/** Records the reason for the wait. The run stays in the record, in case the power fails again. */
const showWait = async (vm: ManagedVm, wait: Wait): Promise<void> => {
  if (vm.record.detail !== wait.detail) await vm.setState(wait);
  if (vm.transientState !== null) vm.setTransientState(null);
};

/**
 * Returns true if a disk depends on a backup that the agent does not serve. The replicas provide the backup whether or
 * not the VM runs. An unreadable disk is left for `launch` to report.
 */
const isBackupMissing = async ({ context, record: { spec }, restore }: ManagedVm): Promise<boolean> =>
  restore.servedId !== spec.restore?.id && (await findIncompleteDisks(context, spec).catch(() => [])).length > 0;

/** Makes one restart attempt, and returns false if it should be retried. */
const tryRestart = async (vm: ManagedVm, isLast: boolean, signal: AbortSignal): Promise<boolean> => {
  const { run, spec, shutdown } = vm.record;
  if (await isBackupMissing(vm)) {
    // The state `stopped` would allow an undo of the restore, which does not cancel this restart as a stop does.
    await showWait(vm, { state: 'starting', detail: RESTART_NEEDS_BACKUP });
    return false;
  }
  const cause = shutdown?.isComplete === true ? 'the cluster shutdown' : 'its host rebooted';
  try {
    await launch(vm, spec, { signal });
    await vm.trySave({ detail: `the VM was restarted after ${cause}`, needsReport: true });
    vm.reportState();
    return true;
  } catch (error) {
    vm.setTransientState(null);
    const isFinal = isLast && !(await isBackupMissing(vm));
    const detail = `the VM failed to start after ${cause}${isFinal ? '' : ' (retrying)'}: ${errorChain(error)[0]}`;
    if (isFinal && !signal.aborted) await vm.setState({ state: 'crashed', detail, needsReport: true }, { run: null });
    else await vm.trySave({ ...vm.stateFields({ state: 'stopped', detail }), run, shutdown });
    return isFinal;
  }
};
