/**
 * Applies the desired state that replicas send with `vm.converge`, and records each result for the VM's status. See
 * "Converging on the desired state" in DESIGN.md.
 */

import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { ChangeResult } from '@quorate/core/vms/change-result';
import { toChangeError } from '@quorate/core/vms/change-result';
import { isTransientError } from '@quorate/core/vms/transient-error';
import type { DesiredVm } from '@quorate/core/vms/vm-calls';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { withQemuOutput } from './active-run';
import type { VmContext } from './deps';
import type { ApplyOptions } from './devices/device';
import { DEVICES } from './devices/table';
import { applyHaSetting } from './ha-setting';
import type { ManagedVm } from './managed-vm';
import { interruptForForcedStop, start, stop } from './power';
import type { VmTable } from './table';

/** The response waits this long for the attempts, so that the replica learns most results without an announcement. */
const RESPONSE_WAIT_MS = 500;
/**
 * A replica checks that a VM runs nowhere else before it sends a start. A start that has waited longer than this for
 * the VM's lock is skipped, and runs when a replica has repeated the check and sent the start again.
 */
const MAX_START_DELAY_MS = 2_000;

type Attempt = { readonly desired: DesiredVm; readonly abort: AbortController };

/**
 * Applies a spec and a power state to a VM, which may be running. The caller holds the VM's lock. What cannot be
 * applied to a running process shows as `isRestartNeeded` in its status. It is safe to repeat.
 *
 * @throws The errors of `start`, `stop` and the devices, or the error of writing the record.
 */
export const applyDesiredState = async (
  vm: ManagedVm,
  { spec, power }: Pick<DesiredVm, 'power' | 'spec'>,
  { signal, isPartOfJob }: ApplyOptions,
): Promise<void> => {
  if (vm.activeRun === null && spec.revertedBy !== vm.record.spec.revertedBy)
    for (const device of DEVICES) await device.beforeRestore?.(vm);
  if (spec.project !== vm.record.spec.project) {
    // A serial console outlives a stop, and the reason for the last stop can name resources of the old project.
    vm.serial.close();
    await vm.trySave({ detail: null });
  }
  // Only a stored VM has a status in which a failure can be reported.
  if (power === null || !vm.isStored) await vm.save({ spec });
  if (power?.state === 'running') await start(vm, { spec }, signal);
  if (power?.state === 'stopped') {
    await vm.trySave({ spec });
    await stop(vm, { waitMs: power.waitMs, isForced: power.isForced }, signal);
  }
  if (isPartOfJob || vm.activeRun?.run.spec.ha !== spec.ha) await applyHaSetting(vm, signal);
  for (const device of DEVICES) await device.apply?.(vm, { signal, isPartOfJob });
};

/** Creates the handler of `vm.converge`. Each call makes at most one attempt for each VM. */
export const createConverger = (context: VmContext, table: VmTable) => {
  /** The latest unfinished attempt of each VM, by VM ID. */
  const attempts = new Map<string, Attempt>();

  const converge = (desired: DesiredVm): Promise<void> | undefined => {
    const { id, changeId, power } = desired;
    const previous = attempts.get(id);
    if (previous?.desired.changeId === changeId) return undefined;
    const result = table.find(id)?.record.change;
    if (result?.id === changeId && result.state !== 'retrying') return undefined;
    // A start does not abort a stop. The guest has already received the shutdown request, and would stop afterward.
    if (power?.state === 'stopped' && previous?.desired.power?.state === 'stopped')
      previous.abort.abort(new AppError('CANCELLED', { message: 'a later stop has replaced this stop' }));
    const abort = new AbortController();
    const finished = runAttempt({ context, table }, desired, AbortSignal.any([abort.signal, context.signal]))
      .catch((err: unknown) => context.logger.info({ vm: desired.spec.name, err }, 'postponed a change of a VM'))
      .finally(() => {
        if (attempts.get(id)?.abort === abort) attempts.delete(id);
      });
    attempts.set(id, { desired, abort });
    return finished;
  };
  const isStale = ({ id, fence }: DesiredVm): boolean =>
    BigInt(fence) < BigInt(table.find(id)?.record.fence ?? context.records.lastFence(id));

  return async ({ vms }: { readonly vms: readonly DesiredVm[] }) => {
    const stale = vms.filter(isStale);
    const started = vms.filter((desired) => !stale.includes(desired)).map(converge);
    await raceAbort(Promise.all(started), withTimeout(context.signal, RESPONSE_WAIT_MS)).catch(() => undefined);
    return { staleIds: stale.map(({ id }) => id) };
  };
};

/** Applies a desired state and records the result. If it throws, nothing is recorded and the change stays pending. */
const runAttempt = async (
  { context: { clock }, table }: { readonly context: VmContext; readonly table: VmTable },
  desired: DesiredVm,
  signal: AbortSignal,
): Promise<void> => {
  const { id, fence, power } = desired;
  const receivedAtMs = clock.monotonic();
  const existing = table.find(id);
  // If the process does not exit, the stop below fails in the same way and records the error.
  if (existing !== undefined && power?.state === 'stopped' && power.isForced)
    await interruptForForcedStop(existing, { fence, waitMs: power.waitMs }).catch(() => undefined);
  await table.change(desired, signal, async (vm, lockSignal) => {
    if (power?.state === 'running' && clock.monotonic() - receivedAtMs > MAX_START_DELAY_MS) return;
    try {
      await withQemuOutput(vm, () => applyDesiredState(vm, desired, { signal: lockSignal, isPartOfJob: false }));
      await vm.trySave({ change: { id: desired.changeId, state: 'applied', error: null } });
    } catch (error) {
      if (lockSignal.aborted || !vm.isStored) throw error;
      await vm.trySave({ change: toFailure(desired, error) });
    }
  });
};

/**
 * Decides whether a failed change is tried again. A stop is final, because it has its own timeout. A start of an HA VM
 * is final unless its error is transient, because failover restarts the VM, on another node if necessary.
 */
const toFailure = ({ changeId, spec, power }: DesiredVm, error: unknown): ChangeResult => {
  const isLeftToFailover = power?.state === 'running' && spec.ha && !isTransientError(toAppError(error));
  const isFinal = isAppError(error, 'VM_STATE') || power?.state === 'stopped' || isLeftToFailover;
  return { id: changeId, state: isFinal ? 'failed' : 'retrying', error: toChangeError(error) };
};
