/** Jobs that are enqueued all the time through changing replicas, and can be accounted for afterwards. */
import { setTimeout as sleep } from 'node:timers/promises';
import { EnqueuedSchema, type Job, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { jsonOf } from '../harness/http';
import type { Replica } from '../harness/replica';

export type JobTraffic = {
  /** Stops and tells what became of the calls. `unknown`: no answer came, the job may exist. */
  readonly stop: () => Promise<{
    readonly acknowledged: readonly string[];
    readonly refused: number;
    readonly unknown: number;
  }>;
};

/** Between two jobs; each takes about a second, so that a fault always finds some of them in the middle. */
const PAUSE_MS = 120;
/** Begins, takes its time, ends: with its fence, in a file that all replicas of the drill share. */
const SCRIPT =
  'echo "begin $QUORATE_JOB $QUORATE_FENCE" >> "$0"; sleep 1; echo "end $QUORATE_JOB $QUORATE_FENCE" >> "$0"; echo "fence=$QUORATE_FENCE"';

/** Begins at once. `effects` is the file that the jobs write to. */
export const createJobTraffic = (
  token: () => string,
  options: { readonly replicas: readonly Replica[]; readonly effects: string },
): JobTraffic => {
  const stopping = new AbortController();
  const acknowledged: string[] = [];
  let refused = 0;
  let unknown = 0;
  const body = { kind: 'command.run', payload: { command: '/bin/sh', args: ['-c', SCRIPT, options.effects] } };

  const send = async (via: Replica): Promise<void> => {
    try {
      const answer = await via.call({ method: 'POST', path: '/v1/jobs', token: token(), body, timeoutMs: 8_000 });
      if (answer.status === 202) acknowledged.push(EnqueuedSchema.parse(jsonOf(answer)).job.id);
      else refused += 1;
    } catch {
      unknown += 1;
    }
  };
  const run = async (): Promise<void> => {
    const underWay = new Set<Promise<void>>();
    for (let count = 0; !stopping.signal.aborted; count += 1) {
      const via = options.replicas[count % options.replicas.length];
      if (via === undefined) break;
      const sent = send(via).finally(() => underWay.delete(sent));
      underWay.add(sent);
      await sleep(PAUSE_MS);
    }
    await Promise.all(underWay);
  };
  const done = run();
  return {
    stop: async () => {
      stopping.abort();
      await done;
      return { acknowledged, refused, unknown };
    },
  };
};

/** All jobs there are, through this replica. A job that moves meanwhile may be missing or listed twice: ask again when nothing moves. */
export const everyJob = async (via: Replica, token: string): Promise<readonly Job[]> => {
  const jobs: Job[] = [];
  for (let cursor = ''; ; ) {
    const answer = await via.call({
      path: `/v1/jobs?limit=200${cursor === '' ? '' : `&cursor=${encodeURIComponent(cursor)}`}`,
      token,
    });
    const page = ListJobsOutputSchema.parse(jsonOf(answer));
    jobs.push(...page.jobs);
    if (page.nextCursor === null) return jobs;
    cursor = page.nextCursor;
  }
};
