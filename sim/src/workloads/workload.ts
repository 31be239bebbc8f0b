import { toClientError } from '@quorate/client/client-error';
import type { Cluster, ClusterOptions } from '../cluster/cluster';
import type { Random } from '../kernel/random';
import { note } from '../timeline';

/** What one kind of user does to a cluster during a run, and what that user expects. */
export type Workload = {
  readonly name: string;
  /** The mean pause between two steps. */
  readonly everyMs: number;
  /** What the workload needs on every host. */
  readonly install?: ClusterOptions['install'];
  /** True if the workload stops the VMs of the other workloads on purpose. */
  readonly stopsVms?: boolean;
  /** Prepares the workload on a cluster without faults. */
  readonly start: (cluster: Cluster, random: Random) => Promise<RunningWorkload>;
};

export type RunningWorkload = {
  /** The VMs that should run all the time. An incident must name each one that does not. */
  readonly runningVms?: readonly string[];
  /** Runs one operation while faults are active. A call may fail, but an error that escapes fails the run. */
  readonly step: () => Promise<void>;
  /** Finishes what an administrator has begun. It runs when the faults have ended, before anything is verified. */
  readonly finish?: () => Promise<void>;
  /** Checks that nothing is lost and that everything has come back. It must issue no command that repairs anything. */
  readonly verify: () => Promise<void>;
};

/** Runs a call that a fault may interrupt. Returns null if it fails, in which case a change may still be applied. */
export const attempt = async <T>(description: string | null, call: () => Promise<T>): Promise<T | null> => {
  try {
    const result = await call();
    if (description !== null) note(description, 'admin');
    return result;
  } catch (error) {
    const { code, message } = toClientError(error);
    // The workload's own request is wrong.
    if (code === 'INVALID_INPUT') throw error;
    if (description !== null) note(`${description}: failed with ${code} (${message})`, 'admin');
    return null;
  }
};

/** Tracks the acknowledged writes that must exist, which are those that no restore may have discarded. */
export const createWriteLog = <T>(cluster: Cluster) => {
  const writes: { readonly value: T; readonly rollbackCount: number }[] = [];
  return {
    /** `write` returns null if it was not acknowledged. */
    add: async (write: () => Promise<T | null>): Promise<void> => {
      const { rollbackCount, isRollingBack } = cluster;
      const value = await write();
      if (value !== null && !isRollingBack) writes.push({ value, rollbackCount });
    },
    list: (): readonly T[] =>
      writes.filter(({ rollbackCount }) => rollbackCount === cluster.rollbackCount).map(({ value }) => value),
  };
};
