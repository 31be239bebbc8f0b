/**
 * Three replicas under constant enqueueing, while one after the other is killed, frozen and cut off. Every acknowledged job reaches its end exactly once
 * in the record; nothing that a lost worker did is accepted: neither in the record, nor by a resource that compares fences. Twenty workers from outside
 * race for one page at each fault, and one page is damaged.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { EnqueuedSchema } from '@quorate/core/api/jobs';
import { afterAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { etcdctlFlags } from '../harness/etcdctl';
import { jsonOf } from '../harness/http';
import { hasNamespaces } from '../harness/namespaces';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createJobTraffic, everyJob, type JobTraffic } from '../traffic/jobs';
import { OUTSIDE_KIND, startOutsideWorkers } from '../traffic/outside-workers';

const isolated = await hasNamespaces();
/** Longer than the lease, so that what it had is given away. */
const LEASE = { text: '3s', ms: 3_000 };
const FINISHED_WITHIN_MS = 90_000;
const BulkSchema = z.object({ jobs: z.array(EnqueuedSchema) });
const PAGE_JOBS = 40;

describe(`jobs under constant load (${isolated ? 'cut by pulling its cable' : 'cut by freezing it'})`, () => {
  const present = useCluster('jobs', {
    count: 3,
    founders: 3,
    block: 55,
    isolated,
    story: true,
    config: { workers: { commands: '/bin/sh', lease: LEASE.text, concurrency: 12 } },
  });
  let traffic: JobTraffic;
  let outsiders: ReturnType<typeof startOutsideWorkers> | undefined;
  const forOutside: string[] = [];
  let torn = '';
  afterAll(() => outsiders?.stop(), 30_000);
  const effects = () => path.join(present().dir, 'effects.log');
  const others = (without: Replica) => present().replicas.filter((one) => one !== without);
  const leader = () => present().leader(present().replicas);

  /** One page of jobs for workers from outside; the same however often it has to be asked for. */
  const enqueuePage = async (): Promise<void> => {
    const body = {
      jobs: Array.from({ length: PAGE_JOBS }, (_, n) => ({ kind: OUTSIDE_KIND, queue: 'outside', payload: { n } })),
    };
    const call = {
      method: 'POST' as const,
      path: '/v1/jobs/bulk',
      token: present().adminToken(),
      headers: { 'idempotency-key': `page-of-the-drill-${forOutside.length}` },
      body,
    };
    const taken = async () => BulkSchema.safeParse(jsonOf(await present().replica(0).call(call))).data ?? null;
    forOutside.push(
      ...(await waitFor(taken, { timeoutMs: 30_000, what: 'a page to be taken in' })).jobs.map(({ job }) => job.id),
    );
  };

  /** Until its jobs were seen to run elsewhere: those that it had are told to be of a lost worker. */
  const lostJobsOf = async (replica: Replica): Promise<void> => {
    const via = others(replica)[0] ?? replica;
    const sinceMs = Date.now();
    await waitFor(
      async () =>
        (await everyJob(via, present().adminToken())).some(({ history }) =>
          history.some(
            (one) =>
              one.outcome === 'worker-lost' &&
              one.replica === replica.name &&
              Date.parse(one.endedAt ?? '') >= sinceMs - LEASE.ms,
          ),
        ),
      { timeoutMs: 40_000, everyMs: 500, what: `jobs of ${replica.name} to be given to others` },
    );
  };

  it('are taken in and run by all three', { timeout: 120_000 }, async () => {
    const cluster = present();
    await cluster.found();
    const enter = cluster.namespaces?.networkOf(0).enter ?? [];
    const [program = '', ...flags] = [...enter, 'etcdctl', ...etcdctlFlags(cluster.replica(0))];
    const etcdctl = (...args: string[]): string =>
      execFileSync(program, [...flags, ...args], { encoding: 'utf8', env: childEnv() }).trim();
    // Pages turn on once this replica has heard the versions of the others.
    const inPage = async (): Promise<string | null> => {
      await enqueuePage();
      const pages = etcdctl('get', '--prefix', '--keys-only', '/quorate/v1/jobs/pages/').split('\n');
      return pages.find((one) => one.endsWith(forOutside.at(-1)?.slice(0, -2) ?? '-')) ?? null;
    };
    const key = await waitFor(inPage, { timeoutMs: 30_000, everyMs: 1_000, what: 'jobs to be written as a page' });
    etcdctl('put', key, etcdctl('get', '--print-value-only', key).replace('{"n":7}', '{"n'));
    torn = forOutside.at(7 - PAGE_JOBS) ?? '';
    outsiders = startOutsideWorkers(cluster.adminToken, { replicas: cluster.replicas, count: 20 });
    traffic = createJobTraffic(cluster.adminToken, { replicas: cluster.replicas, effects: effects() });
    await waitFor(
      async () => {
        const ran = (await everyJob(cluster.replica(0), cluster.adminToken())).flatMap(({ kind, history }) =>
          kind === OUTSIDE_KIND ? [] : history.map(({ replica }) => replica),
        );
        return new Set(ran).size === 3;
      },
      { timeoutMs: 30_000, everyMs: 300, what: 'every replica to run jobs' },
    );
  });

  it('go on when a replica is killed with its etcd', { timeout: 120_000 }, async () => {
    const cluster = present();
    const victim = others(await leader())[0] ?? cluster.replica(2);
    await enqueuePage();
    await victim.killAll();
    await lostJobsOf(victim);
    victim.start();
    await victim.waitReady();
  });

  it('are not ended by a replica that was frozen for longer than its lease', { timeout: 120_000 }, async () => {
    const victim = others(await leader())[1] ?? present().replica(2);
    await enqueuePage();
    victim.pause();
    await lostJobsOf(victim);
    victim.resume();
    await waitFor(async () => (await victim.call({ path: '/readyz' })).status === 200, {
      timeoutMs: 30_000,
      what: `${victim.name} to be ready again`,
    });
  });

  it('go on when the leader is cut off', { timeout: 120_000 }, async () => {
    const cluster = present();
    const victim = await leader();
    const at = cluster.replicas.indexOf(victim);
    await enqueuePage();
    await (cluster.namespaces?.cut(at) ?? victim.pause());
    await lostJobsOf(victim);
    await (cluster.namespaces?.heal(at) ?? victim.resume());
    await waitFor(async () => (await victim.call({ path: '/readyz' })).status === 200, {
      timeoutMs: 40_000,
      what: `${victim.name} to be ready again`,
    });
  });

  it('all end, once, and what lost workers did counts nowhere', { timeout: 180_000 }, async () => {
    const cluster = present();
    const { acknowledged, refused, unknown } = await traffic.stop();
    expect(acknowledged.length).toBeGreaterThan(50);
    const via = cluster.replica(0);
    const over = await waitFor(
      async () => {
        const all = await everyJob(via, cluster.adminToken());
        return all.every(({ id, phase }) => phase === (id === torn ? 'quarantined' : 'succeeded')) ? all : null;
      },
      { timeoutMs: FINISHED_WITHIN_MS, everyMs: 1_000, what: 'every job to be over' },
    );
    const { highest, shared } = (await outsiders?.stop()) ?? {};
    const outside = over.filter(({ kind }) => kind === OUTSIDE_KIND);
    expect([outside.map(({ id }) => id).sort(), shared]).toEqual([forOutside.toSorted(), []]);
    const unlike = outside.filter(({ id, result }) => result !== String(highest?.get(id)));
    expect(unlike.map(({ id, error }) => [id, error?.code])).toEqual([[torn, 'RECORD_UNREADABLE']]);
    const jobs = over.filter(({ kind }) => kind !== OUTSIDE_KIND);
    const ids = jobs.map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
    expect(acknowledged.filter((id) => !ids.includes(id))).toEqual([]);
    expect(ids.length).toBeLessThanOrEqual(acknowledged.length + unknown);
    expect(jobs.filter(({ history }) => history.filter(({ outcome }) => outcome === 'succeeded').length !== 1)).toEqual(
      [],
    );
    expect(jobs.some(({ history }) => history.some(({ outcome }) => outcome === 'worker-lost'))).toBe(true);
    // What each job wrote outside, as a resource sees it that refuses a fence lower than one it knows.
    const ended = acceptedEnds(readFileSync(effects(), 'utf8'));
    expect(existsSync(effects())).toBe(true);
    expect(
      jobs
        .filter(({ id, result }) => ended.get(id) !== fenceOf(result))
        .map(({ id, result }) => [id, result, ended.get(id)]),
    ).toEqual([]);
    process.stderr.write(`jobs drill: ${acknowledged.length} acknowledged, ${refused} refused, ${unknown} unknown\n`);
  });
});

/** By job: the fence of the last end that the resource accepted. Lines: "begin|end id fence". */
const acceptedEnds = (log: string): ReadonlyMap<string, string> => {
  const highest = new Map<string, bigint>();
  const ended = new Map<string, string>();
  for (const line of log.split('\n')) {
    const [what = '', id = '', fence = '0'] = line.split(' ');
    if (id === '' || BigInt(fence) < (highest.get(id) ?? 0n)) continue;
    highest.set(id, BigInt(fence));
    if (what === 'end') ended.set(id, fence);
  }
  return ended;
};

/** The command prints its own fence: it is part of the result that was recorded. */
const fenceOf = (result: unknown): string | undefined => {
  const stdout = typeof result === 'object' && result !== null && 'stdout' in result ? String(result.stdout) : '';
  return /fence=(\d+)/.exec(stdout)?.[1];
};
