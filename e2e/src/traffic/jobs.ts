/**
 * Continuously enqueues jobs through each replica in turn and records the outcomes, so that a drill can verify that no
 * job was lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { EnqueuedSchema, type Job, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { parseJsonBody } from '../harness/http';
import type { Replica } from '../harness/replica';

export type JobTraffic = {
  /**
   * Stops enqueuing and returns the outcomes. `unknown` counts the requests whose jobs may exist: those without a
   * response, and those whose error says that the outcome is unknown.
   */
  readonly stop: () => Promise<{
    readonly acknowledged: readonly string[];
    readonly rejected: number;
    readonly unknown: number;
  }>;
};

/** The delay between jobs. Each job takes about a second, so a fault always interrupts some running jobs. */
const ENQUEUE_DELAY_MS = 120;
/** The job's script. It appends its start and end, with its fencing token, to a file that all replicas share. */
const SCRIPT =
  'echo "begin $QUORATE_JOB $QUORATE_FENCE" >> "$0"; sleep 1; echo "end $QUORATE_JOB $QUORATE_FENCE" >> "$0"; echo "fence=$QUORATE_FENCE"';

/** Starts enqueuing jobs immediately. `effects` is the file that the jobs write to. */
export const startJobTraffic = (
  token: () => string,
  options: { readonly replicas: readonly Replica[]; readonly effects: string },
): JobTraffic => {
  const stopping = new AbortController();
  const acknowledged: string[] = [];
  let rejected = 0;
  let unknown = 0;
  const body = { kind: 'command.run', payload: { command: '/bin/sh', args: ['-c', SCRIPT, options.effects] } };

  const send = async (via: Replica): Promise<void> => {
    try {
      const response = await via.call({ method: 'POST', path: '/v1/jobs', token: token(), body, timeoutMs: 8_000 });
      if (response.status === 202) acknowledged.push(EnqueuedSchema.parse(parseJsonBody(response)).job.id);
      else if (ProblemSchema.parse(parseJsonBody(response)).data.outcome === 'unknown') unknown += 1;
      else rejected += 1;
    } catch {
      unknown += 1;
    }
  };
  const run = async (): Promise<void> => {
    const inFlight = new Set<Promise<void>>();
    for (let count = 0; !stopping.signal.aborted; count += 1) {
      const via = options.replicas[count % options.replicas.length];
      if (via === undefined) break;
      const sent = send(via).finally(() => inFlight.delete(sent));
      inFlight.add(sent);
      await sleep(ENQUEUE_DELAY_MS);
    }
    await Promise.all(inFlight);
  };
  const done = run();
  return {
    stop: async () => {
      stopping.abort();
      await done;
      return { acknowledged, rejected, unknown };
    },
  };
};

/**
 * Lists all jobs through one replica. A job that changes state during the listing may be missing or duplicated, so call
 * this again once the queue is idle.
 */
export const listAllJobs = async (via: Replica, token: string): Promise<readonly Job[]> => {
  const jobs: Job[] = [];
  for (let cursor = ''; ;) {
    const response = await via.call({
      path: `/v1/jobs?limit=200${cursor === '' ? '' : `&cursor=${encodeURIComponent(cursor)}`}`,
      token,
    });
    const page = ListJobsOutputSchema.parse(parseJsonBody(response));
    jobs.push(...page.jobs);
    if (page.nextCursor === null) return jobs;
    cursor = page.nextCursor;
  }
};
