/**
 * Announces status changes of this node's VMs to a replica, which then reads the statuses and stores them. Changes are
 * batched, and an announcement is repeated until a replica has acknowledged it.
 */
import type { VmStatus } from '@quorate/core/vms/vm';
import { type ListedVmStatus, MAX_CHANGED_VMS, vmRequests } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { coalesce } from '@quorate/kit/coalesce';
import type { AgentContext } from '../context';

/** Changes within this time are announced together. A replica accepts five announcements per second from a node. */
const BATCH_DELAY_MS = 200;
const REQUEST_TIMEOUT_MS = 10_000;
const RETRY_DELAY_MS = 2_000;

/**
 * Creates the reporter. The caller must call `check` whenever a status may have changed, and respond to `vmCalls.list`
 * with the result of `list`.
 *
 * @param getStatuses - Returns the current status of all VMs on the node.
 */
export const createStatusReporter = (
  { callReplica, clock, logger, signal }: Pick<AgentContext, 'callReplica' | 'clock' | 'logger' | 'signal'>,
  getStatuses: () => readonly VmStatus[],
) => {
  let observed = new Map<string, { readonly text: string; readonly status: ListedVmStatus }>();
  const unannounced = new Set<string>();
  let isAnnouncing = false;

  const announce = async (): Promise<void> => {
    while (unannounced.size > 0) {
      const ids = [...unannounced].slice(0, MAX_CHANGED_VMS);
      // The IDs are removed first, so that a VM that changes again during the request is announced again.
      for (const id of ids) unannounced.delete(id);
      try {
        await callReplica(vmRequests.changed, { ids }, withTimeout(signal, REQUEST_TIMEOUT_MS));
      } catch (err) {
        logger.debug({ err }, 'failed to announce VM status changes');
        for (const id of ids) if (observed.has(id)) unannounced.add(id);
        await clock.sleep(RETRY_DELAY_MS, signal);
      }
    }
    isAnnouncing = false;
  };
  /** Every status that leaves the agent passes through here, so that a later return to an earlier status is counted. */
  const observe = (): ListedVmStatus[] => {
    const previous = observed;
    observed = new Map();
    for (const status of getStatuses()) {
      const text = JSON.stringify(status);
      const last = previous.get(status.id);
      const isChanged = last?.text !== text;
      const changeCount = (last?.status.changeCount ?? 0) + Number(isChanged);
      if (isChanged) unannounced.add(status.id);
      observed.set(status.id, { text, status: { ...status, changeCount } });
    }
    if (!isAnnouncing && unannounced.size > 0) {
      isAnnouncing = true;
      // The promise rejects only when the agent stops.
      void announce().catch(() => undefined);
    }
    return [...observed.values()].map(({ status }) => status);
  };

  return {
    check: coalesce(observe, { everyMs: BATCH_DELAY_MS, isLazy: true, clock, signal }),
    list: ({ ids }: { readonly ids?: readonly string[] | undefined }) => ({
      vms: observe().filter(({ id }) => ids?.includes(id) ?? true),
    }),
  };
};
