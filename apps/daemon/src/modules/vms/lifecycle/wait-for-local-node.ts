/**
 * Delays requests to create a VM on a newly started replica, which serves requests before its own node has probed QEMU
 * and registered.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import type { VmsDeps } from '../state/deps';

/** The maximum wait, which is shorter than the request timeout of clients. */
const WAIT_MS = 30_000;
const POLL_MS = 200;

/**
 * Waits for the first node of the cluster if this replica is configured to be a node. Returns immediately otherwise.
 *
 * @throws AppError `STARTING` if no node has registered after 30 seconds.
 */
export const waitForFirstNode = async (
  deps: Pick<VmsDeps, 'config' | 'nodes'> & { readonly clock: Clock },
  signal: AbortSignal,
): Promise<void> => {
  const { clock, config } = deps;
  if (!config.node.enabled) return;
  const deadline = clock.monotonic() + WAIT_MS;
  while ((await deps.nodes(signal)).length === 0) {
    if (clock.monotonic() > deadline)
      throw new AppError('STARTING', {
        message: 'this host is configured to run VMs, but its agent has not registered yet',
        hint: advice`Retry when ${step('list-nodes')} shows the host. If it does not appear, check the log of this host.`,
      });
    await clock.sleep(POLL_MS, signal);
  }
};
