// Prints the progress of a replica's join while the lab starts.

import { setTimeout as sleep } from 'node:timers/promises';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';

const PHASE_LABELS: Readonly<Record<JoinProgress['phase'], string>> = {
  reserved: 'join requested',
  checked: 'waiting to be added as a learner',
  'learner-added': 'added as a learner',
  started: 'etcd started as a learner',
  'catching-up': 'catching up',
  promoted: 'promoted to voter',
  undone: 'join rolled back',
};

/** Formats the progress of a join as one line. */
export const formatJoinProgress = (join: JoinProgress): string => {
  const parts = [PHASE_LABELS[join.phase]];
  if (join.percent !== null && join.phase !== 'promoted') parts.push(`${Math.floor(join.percent)}%`);
  // For a queued join, the stall reason only repeats the position.
  if (join.queuePosition !== null) parts.push(`position ${join.queuePosition} in the join queue`);
  else if (join.stallReason !== null) parts.push(join.stallReason);
  return parts.join(', ');
};

/**
 * Logs each new state of a join, as the cluster reports it, until the joining replica is a ready voter. Rejects if that
 * replica exits or times out first.
 */
export const watchJoin = async (
  cluster: Cluster,
  joiner: Replica,
  options: { readonly via: Replica; readonly log: (text: string) => void; readonly timeoutMs: number },
): Promise<void> => {
  const watching = new AbortController();
  const logging = logJoinStates(cluster, joiner, { ...options, signal: watching.signal });
  try {
    await joiner.waitReady({ timeoutMs: options.timeoutMs });
  } finally {
    watching.abort();
    await logging;
  }
  options.log(PHASE_LABELS.promoted);
};

const withoutSeconds = (line: string): string => line.replace(/\d+ s$/, '');

const logJoinStates = async (
  cluster: Cluster,
  joiner: Replica,
  options: { readonly via: Replica; readonly log: (text: string) => void; readonly signal: AbortSignal },
): Promise<void> => {
  for (let lastLine = ''; !options.signal.aborted;) {
    const join = await cluster
      .status(options.via)
      .then((status) => status.joins.find((candidate) => candidate.name === joiner.name))
      .catch(() => undefined);
    // A reason for a stall counts its seconds, which is no new state.
    const line = join && join.phase !== 'promoted' ? formatJoinProgress(join) : lastLine;
    if (withoutSeconds(line) !== withoutSeconds(lastLine)) options.log(line);
    lastLine = line;
    await sleep(250, undefined, { signal: options.signal }).catch(() => {});
  }
};
