/**
 * Changes the port forwards of QEMU's user networking. QMP has no commands for them, so these functions use the human
 * monitor, which reports errors as text.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { Forward } from '@quorate/core/vms/forward';
import type { Qmp } from '@quorate/qemu/qmp';
import { formatForwardRule, formatHostSide, type SlottedNic } from './nic-plan';

/** Returns the operations on the forwards of one NIC that listen on `listenAddress`. */
export const createUserForwards = (qmp: Qmp, { slot, address }: SlottedNic, listenAddress: string) => {
  const stackId = `net${slot}`;
  const run = async (line: string): Promise<string> =>
    String(await qmp.run('human-monitor-command', { 'command-line': line })).trim();
  return {
    /** Throws `NODE_UNSCHEDULABLE` if QEMU cannot listen on the port. */
    add: async (forward: Forward): Promise<void> => {
      const output = await run(`hostfwd_add ${stackId} ${formatForwardRule(forward, listenAddress, address)}`);
      if (output !== '')
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: `cannot forward port ${forward.hostPort}/${forward.protocol} on this host: ${output}`,
        });
    },
    /** Closes the port if it is open. Established connections continue. */
    remove: async (forward: Forward): Promise<void> => {
      await run(`hostfwd_remove ${stackId} ${formatHostSide(forward, listenAddress)}`);
    },
  };
};
