import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { toClientError } from '@quorate/client/client-error';
import type { Api } from '../cluster/api';
import { startCluster } from '../cluster/cluster';
import { cutPower, freezeHost, isolate } from '../faults';
import { Host, runForever } from '../kernel/host';
import { sleep } from '../kernel/world';
import { SECOND, scenario, until, untilEqual } from '../scenario';
import { violate } from '../timeline';

const EXTERNAL_KIND = 'sim.external';
const BATCH_JOBS = 20;

/** The worker that has received each fencing token, by job ID. */
type Holders = Map<string, Map<bigint, string>>;

/** Runs an external worker until the simulation ends. It completes each job with the fencing token as the result. */
const runWorker = async (api: Api, name: string, holders: Holders): Promise<never> => {
  let id: string | undefined;
  let turn: string | undefined;
  for (;;)
    try {
      id ??= (await api.workers.register.mutate({ name, lease: 30 })).id;
      const claim = { kinds: [EXTERNAL_KIND], max: 2, wait: 5, holding: [] };
      const response = await api.workers.sync.mutate({ id, turn, claim });
      turn = response.turn;
      for (const { fence, ...job } of response.jobs) {
        const fences = holders.get(job.id) ?? new Map<bigint, string>();
        if ((fences.get(BigInt(fence)) ?? id) !== id) violate(`two workers hold job ${job.id} with one token`);
        holders.set(job.id, fences.set(BigInt(fence), id));
        await sleep(SECOND);
        await api.workers.complete.mutate({ id, jobId: job.id, fence, result: fence });
      }
    } catch (error) {
      if (toClientError(error).code === 'WORKER_UNKNOWN') id = undefined;
      await sleep(SECOND);
    }
};

scenario(
  'each job succeeds once while the replicas that run or assign it die, freeze and are partitioned',
  async () => {
    const cluster = await startCluster();
    const { api } = cluster;
    const web = new Host('web', '10.0.0.2');
    web.powerOn();
    web.run(['web-server'], () => {
      createServer((_request, response) => void setTimeout(() => response.end(), 5 * SECOND)).listen(80);
      return runForever();
    });
    const holders: Holders = new Map();
    for (const replica of cluster.replicas) void runWorker(cluster.connect([replica]), replica.name, holders);
    const listJobs = async () => (await api.jobs.list.query({ limit: 200 })).jobs.filter(({ id }) => ids.includes(id));
    const ids: string[] = [];

    for (const fail of [cutPower, freezeHost, isolate]) {
      const external = Array.from({ length: BATCH_JOBS }, () => ({ kind: EXTERNAL_KIND }));
      const delayed = external.map((job, n) => ({ ...job, uniqueKey: `${fail.name}-${n}`, delay: `${n + 1}s` }));
      const request = { kind: 'http.request', payload: { url: `http://${web.address}/` } };
      for (const jobs of [external, delayed, [request]])
        ids.push(...(await api.jobs.enqueueMany.mutate({ jobs })).jobs.map(({ job }) => job.id));
      const id = ids.at(-1) ?? '';
      const getHistory = async () => (await api.jobs.show.query({ id })).history;
      const findRunner = async () => {
        const [attempt] = await getHistory();
        return cluster.replicas.find(({ name }) => name === attempt?.replica);
      };
      const repair = fail(await until('a replica runs the request', findRunner));
      await untilEqual(async () => (await getHistory()).map(({ outcome }) => outcome), ['worker-lost', 'succeeded']);
      repair();
      await cluster.untilHealthy();
    }

    await untilEqual(async () => (await listJobs()).filter(({ phase }) => phase === 'succeeded').length, ids.length);
    await sleep(10 * SECOND);
    for (const { id, kind, history, result } of await listJobs()) {
      assert.equal(history.filter(({ outcome }) => outcome === 'succeeded').length, 1);
      const fences = [...(holders.get(id)?.keys() ?? [])];
      if (kind === EXTERNAL_KIND) assert.equal(result, String(fences.sort((a, b) => Number(b - a))[0]));
    }
  },
);
