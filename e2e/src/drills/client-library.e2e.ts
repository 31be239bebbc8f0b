/**
 * Runs producers and workers that use the client library against three real replicas, under constant load. Workers,
 * producers and replicas are killed, frozen and partitioned, and the cluster is overloaded. A proxy holds a batch until
 * each fault is injected, so every fault interrupts a batch. The last steps compare the stored jobs with everything
 * that the processes have observed, and evict them.
 *
 * The worker faults come first, because the cluster extends the leases of external workers after a replica fault.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { BUFFER_LIMITS } from '@quorate/client/enqueue-batcher';
import { type EnqueueBatchOutput, type Job, JobSchema, ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import { ListWorkersOutputSchema, type SyncWorkerInput, type SyncWorkerOutput } from '@quorate/core/api/workers';
import { afterAll, describe, expect, it } from 'vitest';
import { findJobViolations } from '../checks/job-guarantees';
import type { Exchange } from '../harness/fault-proxy';
import { hasNamespaces } from '../harness/namespaces';
import { expectStatus } from '../harness/operator';
import { sendSignal } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { FLOOD_CALLS, JOB_KIND, JOB_QUEUE, type Trigger, WORKER_CONCURRENCY } from '../traffic/job-client-protocol';
import { createJobClients, type JobClient, type JobClients } from '../traffic/job-clients';
import { listAllJobs } from '../traffic/jobs';

const isolated = await hasNamespaces();
const getCluster = useCluster('client-library', {
  count: 3,
  founders: 3,
  block: 56,
  isolated,
  story: true,
  // The write window admits the constant load, but only one full batch at a time.
  config: { workers: { lease: '3s', window_max: 400 } },
});
let clients: JobClients;
afterAll(() => clients?.close());

const until = <T>(description: string, check: () => T | Promise<T>) =>
  waitFor(check, { timeoutMs: 60_000, everyMs: 200, description });
const get = async (path: string, via = getCluster().replica(0)) =>
  expectStatus(`GET ${path}`, await via.call({ path, token: getCluster().adminToken() }), 200);
const running = (role: JobClient['role']) => clients.all.filter((item) => item.role === role && item.exit() === null);

const isBatch = ({ procedure }: Exchange) => procedure === 'jobs.enqueueBatch';
const enqueuedBy = ({ output }: Exchange) =>
  (output as EnqueueBatchOutput | null)?.results?.filter((result) => 'id' in result) ?? [];
const claimedBy = ({ output }: Exchange) => (output as SyncWorkerOutput | null)?.jobs ?? [];
const resultsIn = ({ input }: Exchange) =>
  (input as Partial<SyncWorkerInput>).reports?.filter(({ outcome }) => outcome === 'succeeded') ?? [];
const hasStoredResults = (exchange: Exchange) => resultsIn(exchange).length > 1 && exchange.output !== null;
/** Returns the other attempts of the same call. */
const retriesOf = (first: Exchange) =>
  clients.proxy.exchanges.filter((item) => item !== first && item.idempotencyKey === first.idempotencyKey);
const waitForRetry = (first: Exchange) =>
  until(`a retry of ${first.procedure} to succeed`, () => retriesOf(first).find(({ output }) => output !== null));

const waitForSuccess = async (ids: readonly string[]): Promise<readonly Job[]> => {
  const jobs: Job[] = [];
  for (const id of ids) {
    const readIfSucceeded = async () => {
      const job = JobSchema.parse(await get(`/v1/jobs/${id}`));
      return job.phase === 'succeeded' ? job : null;
    };
    jobs.push(await until(`job ${id} to succeed`, readIfSucceeded));
  }
  return jobs;
};

/** Waits until a producer has more jobs acknowledged, or a worker has started more jobs. */
const waitForProgress = async (client: JobClient): Promise<void> => {
  const count = () => client.events(client.role === 'worker' ? 'started' : 'acknowledged').length;
  const before = count();
  await until(`${client.name} to make progress`, () => count() > before);
};

const waitForExit = async (client: JobClient): Promise<void> => {
  const { code } = await until(`${client.name} to exit`, client.exit);
  expect(code, client.output().slice(-2_000)).toBe(0);
};

const stopGracefully = async (stopped: readonly JobClient[]): Promise<void> => {
  for (const client of stopped) client.signal('SIGTERM');
  await Promise.all(stopped.map(waitForExit));
};

/** Makes the next worker that claims a large batch receive the signal while most of that batch is still prefetched. */
const signalWorkerInBatch = async (signal: Trigger['signal']) => {
  const held = await clients.proxy.hold('response', (item) => claimedBy(item).length > 3 * WORKER_CONCURRENCY);
  const worker = clients.get(held.exchange.client);
  const ids = claimedBy(held.exchange).map(({ id }) => id);
  const jobId = ids[0] ?? '';
  worker.setTrigger({ jobId, signal });
  held.release();
  const { fence } = await until('the trigger', () => worker.events('started').find(({ id }) => id === jobId));
  return { worker, ids, jobId, fence, replica: held.exchange.replica };
};

/** Verifies that the cluster rejected a request with results, and that other attempts produced the stored results. */
const expectRejected = async (stale: Exchange): Promise<void> => {
  const response = await until('the response to the stale results', () => stale.response);
  expect(response.text).toContain('WORKER_UNKNOWN');
  for (const { jobId, fence } of resultsIn(stale)) {
    const [job] = await waitForSuccess([jobId]);
    expect(job?.result).not.toMatchObject({ fence });
  }
};

describe('clients under constant load', () => {
  it('enqueue and run jobs in batches', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    clients = await createJobClients(cluster);
    for (const index of [0, 1]) clients.start('worker', cluster.replica(index));
    for (const index of [0, 1]) clients.start('producer', cluster.replica(index));
    await Promise.all(clients.all.map(waitForProgress));
    expect(clients.proxy.exchanges.map(({ transport }) => transport)).toContain('socket');
  });

  it('get the same jobs when they retry a batch or a claim whose response was lost', async () => {
    getCluster();
    const batch = await clients.proxy.hold('response', (item) => enqueuedBy(item).length > 1);
    batch.dropResponse();
    const existing = enqueuedBy(batch.exchange).map(({ id }) => ({ id, isNew: false }));
    expect(enqueuedBy(await waitForRetry(batch.exchange))).toEqual(existing);

    const claim = await clients.proxy.hold('response', (item) => claimedBy(item).length > 1);
    claim.dropResponse();
    expect(claimedBy(await waitForRetry(claim.exchange))).toEqual(expect.arrayContaining(claimedBy(claim.exchange)));

    const report = await clients.proxy.hold('response', hasStoredResults);
    report.dropResponse();
    expect((await waitForRetry(report.exchange)).output).toMatchObject({ rejected: [] });
  });

  it('create no duplicates when a new producer repeats the idempotency keys of a killed one', async () => {
    getCluster();
    const { exchange, dropResponse } = await clients.proxy.hold('response', (item) => enqueuedBy(item).length > 1);
    const killed = clients.get(exchange.client);
    killed.signal('SIGKILL');
    await killed.exited;
    dropResponse();
    const { jobs } = exchange.input as { jobs: { idempotencyKey?: string }[] };
    const keyed = jobs.flatMap(({ idempotencyKey: call }, index) =>
      call === undefined ? [] : [{ type: 'acknowledged', call, id: enqueuedBy(exchange)[index]?.id, isNew: false }],
    );
    expect(keyed.length).toBeGreaterThan(1);
    const calls = keyed.map(({ call }) => call);
    const producer = clients.start('producer', getCluster().replica(2), calls);
    const repeated = () => producer.events('acknowledged').filter(({ call }) => calls.includes(call));
    await until('the repeated calls to be acknowledged', () => repeated().length === calls.length);
    expect(repeated()).toEqual(expect.arrayContaining(keyed));
  });
});

describe('a worker that is interrupted in the middle of a batch', () => {
  it('returns its prefetched jobs without using an attempt when it shuts down', async () => {
    getCluster();
    const { worker, ids, replica } = await signalWorkerInBatch('SIGTERM');
    await waitForExit(worker);
    clients.start('worker', replica);
    const started = new Set(worker.events('started').map(({ id }) => id));
    expect(ids.filter((id) => !started.has(id))).not.toEqual([]);
    for (const { id, attempts, history } of await waitForSuccess(ids)) {
      const outcomes = history.filter((item) => item.replica === worker.name).map(({ outcome }) => outcome);
      expect([attempts, outcomes.at(-1)]).toEqual([1, started.has(id) ? 'succeeded' : 'released']);
    }
  });

  it('loses its jobs to other workers when it is killed', async () => {
    getCluster();
    const { worker, ids, replica } = await signalWorkerInBatch('SIGKILL');
    clients.start('worker', replica);
    for (const { history } of await waitForSuccess(ids))
      expect(history).toContainEqual(expect.objectContaining({ replica: worker.name, outcome: 'worker-lost' }));
  });

  it('starts no prefetched job and has its results rejected after it was frozen past its lease', async () => {
    getCluster();
    const { worker, ids, jobId, fence } = await signalWorkerInBatch('SIGSTOP');
    await waitForSuccess(ids);
    const startedInBatch = () => worker.events('started').filter(({ id }) => ids.includes(id));
    const startedBefore = startedInBatch();
    expect(startedBefore.length).toBeLessThan(ids.length);
    // The partition keeps the worker from learning that its lease has expired before it has sent its result.
    const heal = clients.proxy.partition(worker.name);
    worker.signal('SIGCONT');
    const hasStaleResult = (item: Exchange) => resultsIn(item).some((r) => r.jobId === jobId && r.fence === fence);
    const stale = await until('the worker to send its result', () => clients.proxy.exchanges.find(hasStaleResult));
    heal();
    await expectRejected(stale);
    await waitForProgress(worker);
    expect(startedInBatch()).toEqual(startedBefore);
  });

  it('has its results rejected and registers again after it was partitioned past its lease', async () => {
    getCluster();
    const { exchange, release } = await clients.proxy.hold('request', (item) => resultsIn(item).length > 1);
    const heal = clients.proxy.partition(exchange.client);
    release();
    await waitForSuccess(resultsIn(exchange).map(({ jobId }) => jobId));
    heal();
    await expectRejected(exchange);
    await waitForProgress(clients.get(exchange.client));
  });
});

/** Lets every etcd run for only a fifth of the time until `work` has finished. */
const withSlowEtcd = async (work: () => Promise<unknown>): Promise<void> => {
  const pids = getCluster().replicas.flatMap((replica) => replica.etcdPid() ?? []);
  let isFinished = false;
  const throttle = async (): Promise<void> => {
    while (!isFinished) {
      for (const pid of pids) sendSignal(pid, 'SIGSTOP');
      await sleep(160);
      for (const pid of pids) sendSignal(pid, 'SIGCONT');
      await sleep(40);
    }
  };
  const throttling = throttle();
  try {
    await work();
  } finally {
    isFinished = true;
    await throttling;
  }
};

describe('an overloaded cluster', () => {
  it('answers with backpressure, and the client waits with a bounded buffer and loses no call', async () => {
    const flooder = clients.start('flooder', getCluster().replica(2));
    const rejected = () =>
      clients.proxy.exchanges.filter(
        ({ client, response }) => client === flooder.name && response?.text.includes('TOO_MANY_UPDATES'),
      );
    await withSlowEtcd(() =>
      until('backpressure and a full buffer', () => rejected().length > 0 && flooder.events('flooded').length > 0),
    );
    await waitForExit(flooder);
    for (const exchange of rejected().filter(isBatch)) await waitForRetry(exchange);
    expect(flooder.events('acknowledged').filter(({ call }) => call.includes('small'))).toHaveLength(FLOOD_CALLS);
    const failureCodes = new Set(flooder.events('failed').map(({ code }) => code));
    expect(failureCodes).toEqual(new Set(['TOO_MANY_UPDATES', 'CANCELLED']));
    const [memory] = flooder.events('flooded');
    expect(memory?.offeredBytes).toBeGreaterThan(3 * BUFFER_LIMITS.chars);
    expect(memory?.retainedBytes).toBeLessThan(1.5 * BUFFER_LIMITS.chars);
  });
});

type Fault = { readonly inject: (victim: Replica) => unknown; readonly repair: (victim: Replica) => unknown };
const KILL: Fault = { inject: (victim) => victim.killAll(), repair: (victim) => victim.start() };
const FREEZE: Fault = { inject: (victim) => victim.pause(), repair: (victim) => victim.resume() };
/** Clients can still reach the partitioned replica, so they must notice that it has no quorum. */
const PARTITION: Fault = {
  inject: (victim) => getCluster().namespaces?.partition(getCluster().replicas.indexOf(victim)),
  repair: (victim) => getCluster().namespaces?.heal(getCluster().replicas.indexOf(victim)),
};

/** Injects a fault into a replica that all clients use, while it has batches of every type in progress. */
const interruptReplica = async (victim: Replica, { inject, repair }: Fault): Promise<void> => {
  const { proxy } = clients;
  const replaced = [...running('producer'), ...running('worker')];
  const producer = clients.start('producer', victim);
  const workers = [clients.start('worker', victim), clients.start('worker', victim)];
  await stopGracefully(replaced);
  // On a busy host, a slow response can make a client fail over before the fault.
  proxy.restrictTo(victim);
  const holdAtVictim = (stage: 'request' | 'response', matches: (exchange: Exchange) => boolean) =>
    proxy.hold(stage, (item) => item.replica === victim && matches(item));
  const report = await holdAtVictim('response', hasStoredResults);
  const claim = await holdAtVictim('response', (item) => claimedBy(item).length > 1);
  const stored = await holdAtVictim('response', (item) => enqueuedBy(item).length > 1);
  // The fault follows this request immediately, so the replica may have stored all, some or none of its jobs.
  const arriving = await holdAtVictim('request', isBatch);
  proxy.restrictTo(null);
  arriving.dropResponse();
  await nextTurn();
  await inject(victim);
  for (const { dropResponse } of [report, claim, stored]) dropResponse();

  const survivor = getCluster().replicas.find((replica) => replica !== victim);
  await until(`the lease of ${victim.name} to expire`, async () => {
    const listed = ListWorkersOutputSchema.parse(await get('/v1/workers', survivor));
    return listed.workers.every(({ name }) => name !== victim.name);
  });
  await Promise.all([waitForProgress(producer), Promise.any(workers.map(waitForProgress))]);
  for (const { exchange } of [report, claim, stored, arriving]) expect(retriesOf(exchange)).not.toEqual([]);
  await repair(victim);
  await victim.waitReady({ timeoutMs: 60_000 });
};

describe('clients whose replica fails in the middle of their batches', () => {
  const findLeader = () => getCluster().leader(getCluster().replicas);

  it('continue when the leader is killed', async () => interruptReplica(await findLeader(), KILL));

  it('continue when a follower is frozen past its lease', async () => {
    const leader = await findLeader();
    await interruptReplica(getCluster().replica(leader === getCluster().replica(0) ? 1 : 0), FREEZE);
  });

  it('continue when the leader is frozen past its lease', async () => interruptReplica(await findLeader(), FREEZE));

  it.runIf(isolated)('continue when the leader is partitioned', async () =>
    interruptReplica(await findLeader(), PARTITION),
  );
});

describe('after all faults', () => {
  it('every acknowledged job has succeeded exactly once, with the result of its last holder', async () => {
    const cluster = getCluster();
    await stopGracefully(running('producer'));
    const readCounts = async () =>
      ListQueuesOutputSchema.parse(await get('/v1/queues')).queues.find(({ name }) => name === JOB_QUEUE)?.counts;
    // The backlog depends on how long the faults lasted, so the timeout applies to each increase of the count.
    let counts = await readCounts();
    const isIdle = () => counts?.scheduled === 0 && counts.queued === 0 && counts.running === 0;
    while (!isIdle()) {
      const succeeded = counts?.succeeded ?? 0;
      await until('a job to succeed or the queue to become idle', async () => {
        counts = await readCounts();
        return isIdle() || (counts?.succeeded ?? 0) > succeeded;
      });
    }
    await stopGracefully(running('worker'));
    const jobs = (await listAllJobs(cluster.replica(0), cluster.adminToken())).filter(({ kind }) => kind === JOB_KIND);
    expect(jobs.length).toBeGreaterThan(FLOOD_CALLS);
    expect(findJobViolations(jobs, clients.all).slice(0, 20)).toEqual([]);
    const counted = Object.entries((await readCounts()) ?? {}).filter(([, count]) => count !== 0);
    expect(counted).toEqual([['succeeded', jobs.length]]);
    const total = (type: 'started' | 'failed') => clients.all.flatMap((client) => [...client.events(type)]).length;
    process.stderr.write(
      `client library drill: ${jobs.length} jobs, ${total('started')} executions, ${total('failed')} failed calls\n`,
    );
  });

  it('a lower retention keeps an exact number of jobs, although a replica is killed during the eviction', async () => {
    const cluster = getCluster();
    const token = cluster.adminToken();
    const keptJobs = 50;
    const victim = await cluster.leader(cluster.replicas);
    const body = { retention: { succeeded: { count: keptJobs } } };
    const path = `/v1/queues/${JOB_QUEUE}`;
    const readQueue = async () =>
      ListQueuesOutputSchema.parse(await get('/v1/queues')).queues.find(({ name }) => name === JOB_QUEUE);
    const countJobs = async () => (await readQueue())?.counts.succeeded ?? Number.NaN;
    const before = await countJobs();
    expectStatus(`PATCH ${path}`, await victim.call({ method: 'PATCH', path, token, body }), 200);
    await until('the eviction to start', async () => (await countJobs()) < before);
    await victim.killAll();
    await victim.start();
    await victim.waitReady({ timeoutMs: 60_000 });
    await until('the eviction to finish', async () => (await countJobs()) <= keptJobs);
    const jobs = (await listAllJobs(cluster.replica(0), token)).filter(({ kind }) => kind === JOB_KIND);
    expect(jobs.map(({ payload }) => typeof payload['call'])).toEqual(Array(keptJobs).fill('string'));
    expect(await readQueue()).toMatchObject({ counts: { succeeded: keptJobs }, backlogBytes: 0 });
  });
});
