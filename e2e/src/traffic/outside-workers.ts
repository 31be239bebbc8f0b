/** Workers from outside that race for jobs through changing replicas. Each ends its jobs at once, with their fence as the result. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClaimJobsOutputSchema, WorkerSchema } from '@quorate/core/api/workers';
import { jsonOf } from '../harness/http';
import type { Replica } from '../harness/replica';

export const OUTSIDE_KIND = 'drill.outside';
const WAIT_SECONDS = 5;

/** Begin at once. `stop` resolves to the highest fence that any of them was given for each job, and to the jobs that two were given under one. */
export const startOutsideWorkers = (
  token: () => string,
  { replicas, count }: { readonly replicas: readonly Replica[]; readonly count: number },
) => {
  const highest = new Map<string, bigint>();
  const holders = new Map<string, string>();
  const shared: string[] = [];
  let isStopped = false;

  const work = async (first: number): Promise<void> => {
    let id = '';
    let turn = first;
    const post = async (path: string, body: object): Promise<unknown> => {
      turn += 1;
      const answer = await replicas[turn % replicas.length]?.call({
        method: 'POST',
        path,
        token: token(),
        body,
        timeoutMs: WAIT_SECONDS * 1_000 + 3_000,
      });
      if (answer?.text.includes('WORKER_UNKNOWN')) id = '';
      if (answer === undefined || answer.status >= 300) throw new Error(`${path} was refused`);
      return jsonOf(answer);
    };
    const once = async (): Promise<void> => {
      if (id === '') id = WorkerSchema.parse(await post('/v1/workers', { name: `outside-${first}`, lease: 30 })).id;
      const { jobs } = ClaimJobsOutputSchema.parse(
        await post(`/v1/workers/${id}/claim`, { kinds: [OUTSIDE_KIND], max: 2, wait: WAIT_SECONDS, holding: [] }),
      );
      for (const { job, fence } of jobs) {
        if ((holders.get(`${job.id} ${fence}`) ?? id) !== id) shared.push(job.id);
        holders.set(`${job.id} ${fence}`, id);
        if (BigInt(fence) > (highest.get(job.id) ?? 0n)) highest.set(job.id, BigInt(fence));
        await post(`/v1/workers/${id}/jobs/${job.id}/complete`, { fence, result: fence });
      }
    };
    while (!isStopped) await once().catch(() => sleep(200));
  };

  const working = Array.from({ length: count }, (_, at) => work(at));
  return {
    stop: async (): Promise<{ readonly highest: ReadonlyMap<string, bigint>; readonly shared: readonly string[] }> => {
      isStopped = true;
      await Promise.all(working);
      return { highest, shared };
    },
  };
};
