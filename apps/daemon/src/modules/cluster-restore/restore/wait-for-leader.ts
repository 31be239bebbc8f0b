import type { EtcdClient } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';

const LEADER_WAIT_MS = 5_000;
const POLL_INTERVAL_MS = 50;

/**
 * Lets the etcd leader take a step of a restore first, because all replicas start at the same time and would conflict.
 * Returns true when `isDone` does, or false if this replica is the leader or the wait times out.
 */
export const waitForLeader = async (
  etcd: Pick<EtcdClient, 'status'>,
  isDone: () => Promise<boolean>,
  signal: AbortSignal,
): Promise<boolean> => {
  const deadline = systemClock.monotonic() + LEADER_WAIT_MS;
  while (!(await isDone())) {
    const { leaderId, memberId } = await etcd.status({ signal });
    if (leaderId === memberId || systemClock.monotonic() >= deadline) return false;
    await systemClock.sleep(POLL_INTERVAL_MS, signal);
  }
  return true;
};
