/** Decides whether a VM has an outage now, which a prediction of future failures does not show. */
import type { OutageReason } from '../api/safety';
import { listRecentRestarts } from '../vms/claims';
import type { VmState } from '../vms/vm';

type OutageFacts = {
  /** True if the VM should be running. */
  readonly isRunning: boolean;
  /** The last reported state. */
  readonly state: VmState;
  readonly isNodeAlive: boolean;
  /** True if HA has stopped restarting the VM. */
  readonly isGivenUp?: boolean;
  /** The times of the automatic restarts, in Unix milliseconds. */
  readonly restartsMs?: readonly number[] | undefined;
  /** The restarts that followed a crash. A VM that has only failed over runs normally. */
  readonly crashesMs?: readonly number[] | undefined;
};

/** Returns why a VM is not running normally, or null if it is, was stopped on purpose or is being created. */
export const findOutage = (facts: OutageFacts, nowMs: number): OutageReason | null => {
  const { isRunning, state, isNodeAlive, isGivenUp, restartsMs, crashesMs } = facts;
  if (!isRunning) {
    if (isGivenUp) return 'given-up';
    // A VM without HA is recorded as stopped after it has crashed.
    return state === 'crashed' || state === 'missing' ? state : null;
  }
  if (!isNodeAlive) return 'host-down';
  const crashes = listRecentRestarts(restartsMs, nowMs).filter((atMs) => crashesMs?.includes(atMs));
  if (crashes.length > 1) return 'restart-loop';
  return state === 'running' || state === 'migrating' || state === 'creating' ? null : state;
};
