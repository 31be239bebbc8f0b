// Verifies during a drill that two replicas never report being the leader at the same time.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Replica } from '../harness/replica';

export type LeaderObservation = { readonly at: string; readonly names: readonly string[] };

export type LeaderWatch = {
  /**
   * Stops polling. `violations` lists the times at which two replicas both claimed leadership in two consecutive
   * rounds.
   */
  readonly stop: () => Promise<{ readonly rounds: number; readonly violations: readonly LeaderObservation[] }>;
};

/** The delay between polling rounds. */
const ROUND_MS = 40;

/**
 * Repeatedly polls all replicas in parallel for whether they are the leader. The responses of one round are not
 * simultaneous, so a leader change can produce two leaders in a single round. Only the same two leaders in two
 * consecutive rounds count as a violation.
 */
export const watchLeaders = (replicas: readonly Replica[]): LeaderWatch => {
  const stopping = new AbortController();
  const violations: LeaderObservation[] = [];
  let rounds = 0;
  const watching = (async () => {
    for (let previous: readonly string[] = []; !stopping.signal.aborted;) {
      const current = await pollLeaders(replicas);
      const repeated = current.filter((name) => previous.includes(name));
      if (repeated.length > 1) violations.push({ at: new Date().toISOString(), names: repeated });
      previous = current;
      rounds += 1;
      await sleep(ROUND_MS);
    }
  })();
  return {
    stop: async () => {
      stopping.abort();
      await watching;
      return { rounds, violations };
    },
  };
};

const pollLeaders = async (replicas: readonly Replica[]): Promise<readonly string[]> => {
  const results = await Promise.all(
    replicas.map(async (replica) => {
      const response = await replica.call({ path: '/api/leader-check', timeoutMs: 1_000 }).catch(() => null);
      return response?.status === 200 ? [replica.name] : [];
    }),
  );
  return results.flat();
};
