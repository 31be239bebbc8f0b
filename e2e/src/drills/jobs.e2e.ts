/**
 * Enqueues jobs constantly on three real replicas while the leader is partitioned. Every acknowledged job must be
 * recorded as finished exactly once. Results from a lost worker must be rejected, both by the job record and by an
 * external resource that compares fencing tokens. `sim/src/scenarios/jobs.sim.ts` also kills and freezes replicas.
 *
 * During the fault, 20 external workers compete for one page (a batch of jobs stored in one etcd value). One page is
 * corrupted. The fault also hits delayed jobs with unique keys, in a queue whose finished jobs are being evicted.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { EnqueuedSchema, ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import { afterAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { etcdctlFlags } from '../harness/etcdctl';
import { parseJsonBody } from '../harness/http';
import { hasNamespaces } from '../harness/namespaces';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { EXTERNAL_JOB_KIND, startExternalWorkers } from '../traffic/external-workers';
import { type JobTraffic, listAllJobs, startJobTraffic } from '../traffic/jobs';

const isolated = await hasNamespaces();
/** The worker lease. The fault lasts longer than this, so that the replica's jobs are reassigned. */
const LEASE = { text: '3s', ms: 3_000 };
const FINISHED_WITHIN_MS = 90_000;
const BulkSchema = z.object({ jobs: z.array(EnqueuedSchema) });
const PAGE_JOBS = 40;
const EVICTING = { queue: 'evicting', keptJobs: 5 };

describe(`jobs under constant load (${isolated ? 'network partition' : 'frozen process'})`, () => {
  const getCluster = useCluster('jobs', {
    count: 3,
    founders: 3,
    block: 55,
    isolated,
    story: true,
    config: { workers: { commands: '/bin/sh', lease: LEASE.text, concurrency: 12 } },
  });
  let traffic: JobTraffic;
  let externalWorkers: ReturnType<typeof startExternalWorkers> | undefined;
  const externalJobIds: string[] = [];
  const evictingJobIds: string[] = [];
  let corruptJobId = '';
  afterAll(() => externalWorkers?.stop(), 30_000);
  const effects = () => path.join(getCluster().dir, 'effects.log');
  const others = (without: Replica) => getCluster().replicas.filter((item) => item !== without);
  const leader = () => getCluster().leader(getCluster().replicas);

  /** Enqueues one page of jobs for the external workers, and adds their IDs to `ids`. Retries are idempotent. */
  const enqueueJobs = async (ids: string[], getOptions: (n: number) => object): Promise<void> => {
    const body = {
      jobs: Array.from({ length: PAGE_JOBS }, (_, n) => ({
        kind: EXTERNAL_JOB_KIND,
        queue: 'outside',
        payload: { n },
        ...getOptions(n),
      })),
    };
    const call = {
      method: 'POST' as const,
      path: '/v1/jobs/bulk',
      token: getCluster().adminToken(),
      headers: { 'idempotency-key': `page-of-the-drill-${externalJobIds.length + evictingJobIds.length}` },
      body,
    };
    const tryEnqueue = async () =>
      BulkSchema.safeParse(parseJsonBody(await getCluster().replica(0).call(call))).data ?? null;
    ids.push(
      ...(await waitFor(tryEnqueue, { timeoutMs: 30_000, description: 'a page of jobs to be enqueued' })).jobs.map(
        ({ job }) => job.id,
      ),
    );
  };

  const enqueuePage = async (): Promise<void> => {
    // The delays spread the jobs over the fault that follows.
    await enqueueJobs(evictingJobIds, (n) => ({
      queue: EVICTING.queue,
      uniqueKey: `drill-${evictingJobIds.length + n}`,
      delay: `${100 * n}ms`,
    }));
    await enqueueJobs(externalJobIds, () => ({}));
  };

  /** Waits until a job attempt on the replica is recorded with the outcome `worker-lost`. */
  const waitForLostJobs = async (replica: Replica): Promise<void> => {
    const via = others(replica)[0] ?? replica;
    const sinceMs = Date.now();
    await waitFor(
      async () =>
        (await listAllJobs(via, getCluster().adminToken())).some(({ history }) =>
          history.some(
            (item) =>
              item.outcome === 'worker-lost' &&
              item.replica === replica.name &&
              Date.parse(item.endedAt ?? '') >= sinceMs - LEASE.ms,
          ),
        ),
      { timeoutMs: 40_000, everyMs: 500, description: `the jobs of ${replica.name} to be reassigned` },
    );
  };

  it('are accepted and run by all three replicas', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    const retention = { succeeded: { count: EVICTING.keptJobs } };
    await cluster.replica(0).mutate('queues.change', { name: EVICTING.queue, retention });
    const enter = cluster.namespaces?.getNetwork(0).enter ?? [];
    const [program = '', ...flags] = [...enter, 'etcdctl', ...etcdctlFlags(cluster.replica(0))];
    const etcdctl = (...args: string[]): string =>
      execFileSync(program, [...flags, ...args], { encoding: 'utf8', env: childEnv() }).trim();
    // A replica stores jobs in pages only after it has learned the versions of the other replicas.
    const findPageKey = async (): Promise<string | null> => {
      await enqueuePage();
      const pages = etcdctl('get', '--prefix', '--keys-only', '/quorate/v1/jobs/pages/').split('\n');
      return pages.find((item) => item.endsWith(externalJobIds.at(-1)?.slice(0, -2) ?? '-')) ?? null;
    };
    const key = await waitFor(findPageKey, {
      timeoutMs: 30_000,
      everyMs: 1_000,
      description: 'jobs to be written as a page',
    });
    etcdctl('put', key, etcdctl('get', '--print-value-only', key).replace('{"n":7}', '{"n'));
    corruptJobId = externalJobIds.at(7 - PAGE_JOBS) ?? '';
    externalWorkers = startExternalWorkers(cluster.adminToken, { replicas: cluster.replicas, count: 20 });
    traffic = startJobTraffic(cluster.adminToken, { replicas: cluster.replicas, effects: effects() });
    await waitFor(
      async () => {
        const ran = (await listAllJobs(cluster.replica(0), cluster.adminToken())).flatMap(({ kind, history }) =>
          kind === EXTERNAL_JOB_KIND ? [] : history.map(({ replica }) => replica),
        );
        return new Set(ran).size === 3;
      },
      { timeoutMs: 30_000, everyMs: 300, description: 'every replica to run jobs' },
    );
  });

  it('continue when the leader is partitioned', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const victim = await leader();
    const victimIndex = cluster.replicas.indexOf(victim);
    await enqueuePage();
    await (cluster.namespaces?.partition(victimIndex) ?? victim.pause());
    await waitForLostJobs(victim);
    await (cluster.namespaces?.heal(victimIndex) ?? victim.resume());
    await waitFor(async () => (await victim.call({ path: '/readyz' })).status === 200, {
      timeoutMs: 40_000,
      description: `${victim.name} to be ready again`,
    });
  });

  it('all finish exactly once, and results from lost workers are ignored', { timeout: 180_000 }, async () => {
    const cluster = getCluster();
    const { acknowledged, rejected, unknown } = await traffic.stop();
    expect(acknowledged.length).toBeGreaterThan(15);
    const via = cluster.replica(0);
    const finished = await waitFor(
      async () => {
        const all = await listAllJobs(via, cluster.adminToken());
        return all.every(({ id, phase }) => phase === (id === corruptJobId ? 'quarantined' : 'succeeded')) ? all : null;
      },
      { timeoutMs: FINISHED_WITHIN_MS, everyMs: 1_000, description: 'every job to finish' },
    );
    const { highest, shared } = (await externalWorkers?.stop()) ?? {};
    expect(evictingJobIds.filter((id) => !highest?.has(id))).toEqual([]);
    const evicting = await waitFor(
      async () => {
        const response = await via.call({ path: '/v1/queues', token: cluster.adminToken() });
        const queues = ListQueuesOutputSchema.safeParse(parseJsonBody(response)).data?.queues;
        return (
          queues?.find(({ name, history }) => name === EVICTING.queue && history.jobs <= EVICTING.keptJobs) ?? null
        );
      },
      { timeoutMs: 60_000, everyMs: 500, description: 'the finished jobs to be evicted' },
    );
    const kept = (await listAllJobs(via, cluster.adminToken())).filter(({ queue }) => queue === EVICTING.queue);
    expect([kept.length, evicting.history.jobs, evicting.backlogBytes]).toEqual([
      EVICTING.keptJobs,
      EVICTING.keptJobs,
      0,
    ]);
    const externalJobs = finished.filter(({ kind, queue }) => kind === EXTERNAL_JOB_KIND && queue !== EVICTING.queue);
    expect([externalJobs.map(({ id }) => id).sort(), shared]).toEqual([externalJobIds.toSorted(), []]);
    const mismatched = externalJobs.filter(({ id, result }) => result !== String(highest?.get(id)));
    expect(mismatched.map(({ id, error }) => [id, error?.code])).toEqual([[corruptJobId, 'RECORD_UNREADABLE']]);
    const jobs = finished.filter(({ kind }) => kind !== EXTERNAL_JOB_KIND);
    const ids = jobs.map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
    expect(acknowledged.filter((id) => !ids.includes(id))).toEqual([]);
    expect(ids.length).toBeLessThanOrEqual(acknowledged.length + unknown);
    expect(jobs.filter(({ history }) => history.filter(({ outcome }) => outcome === 'succeeded').length !== 1)).toEqual(
      [],
    );
    expect(jobs.some(({ history }) => history.some(({ outcome }) => outcome === 'worker-lost'))).toBe(true);
    // Replay the jobs' side effects as an external resource would that rejects outdated fencing tokens.
    const acceptedFences = acceptedEnds(readFileSync(effects(), 'utf8'));
    expect(existsSync(effects())).toBe(true);
    expect(
      jobs
        .filter(({ id, result }) => acceptedFences.get(id) !== parseFence(result))
        .map(({ id, result }) => [id, result, acceptedFences.get(id)]),
    ).toEqual([]);
    process.stderr.write(`jobs drill: ${acknowledged.length} acknowledged, ${rejected} refused, ${unknown} unknown\n`);
  });
});

/**
 * Maps each job ID to the fencing token of the last "end" line that a resource with fencing would accept. Each line has
 * the form "begin|end <id> <fence>".
 */
const acceptedEnds = (log: string): ReadonlyMap<string, string> => {
  const highest = new Map<string, bigint>();
  const acceptedFences = new Map<string, string>();
  for (const line of log.split('\n')) {
    const [marker = '', id = '', fence = '0'] = line.split(' ');
    if (id === '' || BigInt(fence) < (highest.get(id) ?? 0n)) continue;
    highest.set(id, BigInt(fence));
    if (marker === 'end') acceptedFences.set(id, fence);
  }
  return acceptedFences;
};

/** Extracts the fencing token that the command printed from the job's recorded result. */
const parseFence = (result: unknown): string | undefined => {
  const stdout = typeof result === 'object' && result !== null && 'stdout' in result ? String(result.stdout) : '';
  return /fence=(\d+)/.exec(stdout)?.[1];
};
