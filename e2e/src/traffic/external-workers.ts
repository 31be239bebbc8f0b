/**
 * Simulates external workers that compete for jobs, sending each request to the next replica. A worker completes each
 * job immediately, with the fencing token as the result.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClaimJobsOutputSchema, WorkerSchema } from '@quorate/core/api/workers';
import { parseJsonBody } from '../harness/http';
import type { Replica } from '../harness/replica';

export const EXTERNAL_JOB_KIND = 'drill.outside';
const WAIT_SECONDS = 5;

/**
 * Starts `count` workers. `stop` returns the highest fencing token seen for each job (`highest`), and the IDs of jobs
 * that two workers received with the same token (`shared`).
 */
export const startExternalWorkers = (
  token: () => string,
  { replicas, count }: { readonly replicas: readonly Replica[]; readonly count: number },
) => {
  const highest = new Map<string, bigint>();
  const holders = new Map<string, string>();
  const shared: string[] = [];
  let isStopped = false;

  const work = async (workerIndex: number): Promise<void> => {
    let id = '';
    let replicaIndex = workerIndex;
    const post = async (path: string, body: object): Promise<unknown> => {
      replicaIndex += 1;
      const response = await replicas[replicaIndex % replicas.length]?.call({
        method: 'POST',
        path,
        token: token(),
        body,
        timeoutMs: WAIT_SECONDS * 1_000 + 3_000,
      });
      if (response?.text.includes('WORKER_UNKNOWN')) id = '';
      if (response === undefined || response.status >= 300) throw new Error(`${path} was rejected`);
      return parseJsonBody(response);
    };
    const claimAndComplete = async (): Promise<void> => {
      if (id === '')
        id = WorkerSchema.parse(await post('/v1/workers', { name: `outside-${workerIndex}`, lease: 30 })).id;
      const { jobs } = ClaimJobsOutputSchema.parse(
        await post(`/v1/workers/${id}/claim`, { kinds: [EXTERNAL_JOB_KIND], max: 2, wait: WAIT_SECONDS, holding: [] }),
      );
      for (const { job, fence } of jobs) {
        if ((holders.get(`${job.id} ${fence}`) ?? id) !== id) shared.push(job.id);
        holders.set(`${job.id} ${fence}`, id);
        if (BigInt(fence) > (highest.get(job.id) ?? 0n)) highest.set(job.id, BigInt(fence));
        await post(`/v1/workers/${id}/jobs/${job.id}/complete`, { fence, result: fence });
      }
    };
    while (!isStopped) await claimAndComplete().catch(() => sleep(200));
  };

  const working = Array.from({ length: count }, (_, index) => work(index));
  return {
    stop: async (): Promise<{ readonly highest: ReadonlyMap<string, bigint>; readonly shared: readonly string[] }> => {
      isStopped = true;
      await Promise.all(working);
      return { highest, shared };
    },
  };
};
