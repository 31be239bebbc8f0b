/** Limits how long a live node may try to start an HA VM before failover plans the start again. */

import { AppError } from '@quorate/core/errors/app-error';
import { toChangeError } from '@quorate/core/vms/change-result';
import type { VmResource } from '../../resources/definitions/vm';
import { getOpenChange } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { updateUnclaimedVm } from './restart-vms';
import { reportFailingStart } from './unclaimed-vms';

/** A start often has to wait for a shorter time. A node that cannot write to its disk reports no result at all. */
const REPORT_AFTER_MS = 30_000;
/** This exceeds the longest delay between two restarts, so a VM starts soon after a long outage of its storage. */
const RETRY_FOR_MS = 120_000;

/**
 * Creates the check of an unclaimed VM with an open change. It fails an overdue start, so that no replica still sends
 * that start when failover asks the node whether the VM is down. `isDown` queries the node.
 */
export const createOpenStartCheck = (deps: VmsDeps) => {
  /** When this replica first saw each record, in monotonic milliseconds. */
  const seenAtMs = new WeakMap<VmResource, number>();
  return async (vm: VmResource, isDown: () => Promise<boolean>, signal: AbortSignal): Promise<void> => {
    const change = getOpenChange(vm.value);
    if (change?.power?.state !== 'running') return;
    const nowMs = deps.clock.monotonic();
    const waitedMs = nowMs - seenAtMs.getOrInsert(vm, nowMs);
    if (waitedMs < REPORT_AFTER_MS) return;
    await reportFailingStart(deps, vm, signal);
    if ((change.state === 'retrying' && waitedMs < RETRY_FOR_MS) || !(await isDown())) return;
    const message = `host ${vm.value.node} has not started the VM within ${REPORT_AFTER_MS / 1_000} s`;
    const error = change.error ?? toChangeError(new AppError('TIMEOUT', { message }));
    const failed = { ...change, state: 'failed', error } as const;
    await updateUnclaimedVm(deps, { stored: vm, change: { change: failed }, failure: null }, signal);
  };
};
