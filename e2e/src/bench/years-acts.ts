/** What is timed on a cluster after years of use, and alike on a new one. Each act resolves to milliseconds. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import { z } from 'zod';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import { childEnv } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { get } from './snapshots';
import { PATIENCE_MS } from './years-fill';

export type Act = (cluster: Cluster) => Promise<number>;

export const timed = async (work: () => Promise<unknown>): Promise<number> => {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
};

/** A key is written before each call, so that the revision moves. The records of the list do not change: one that is kept sorted in memory is found so. */
export const call =
  (route: string): Act =>
  async (cluster) => {
    const replica = cluster.replica(1);
    const token = cluster.adminToken();
    await cluster.replica(0).tell('kv.put', { key: 'bench', value: String(performance.now()) });
    const answer = await replica.call({ path: route, token, timeoutMs: PATIENCE_MS });
    expectStatus(route, answer, 200);
    return answer.durationMs;
  };

/** A search that finds nothing, from page to page until the log ends; and, not timed, until it takes one call. */
export const searchAll =
  (route: string): Act =>
  async (cluster) => {
    const next = async (cursor: string) =>
      PageSchema.parse(
        await get(cluster, cluster.replica(1), `${route}${cursor && `&cursor=${encodeURIComponent(cursor)}`}`),
      ).nextCursor;
    const tookMs = await timed(async () => {
      for (let cursor: string | null = ''; cursor !== null; ) cursor = await next(cursor);
    });
    await waitFor(async () => (await next('')) === null, {
      timeoutMs: PATIENCE_MS,
      everyMs: 1_000,
      what: `the index for ${route}`,
    });
    return tookMs;
  };
const PageSchema = z.object({ nextCursor: z.string().nullable() });

export const signIn: Act = (cluster) => {
  const body = { userName: ADMINISTRATOR, password: readPassword(cluster.replica(0)) };
  return timed(async () =>
    expectStatus('signing in', await cluster.replica(1).call({ method: 'POST', path: '/v1/session', body }), 201),
  );
};

export const command =
  (...args: readonly string[]): Act =>
  async (cluster) =>
    expectSuccess(`quorate ${args.join(' ')}`, await cluster.replica(1).quorate(args, { timeoutMs: PATIENCE_MS }))
      .durationMs;

export const countRecords: Act = (cluster) => {
  const isCounted = async () =>
    DatabaseUsageSchema.parse(await get(cluster, cluster.replica(1), '/v1/cluster/database')).isComplete;
  return timed(() => waitFor(isCounted, { timeoutMs: PATIENCE_MS, what: 'the records to be counted' }));
};

const follower = async (cluster: Cluster): Promise<Replica> =>
  cluster.replica((await cluster.leader(cluster.replicas)) === cluster.replica(2) ? 1 : 2);

const startOf = (replica: Replica): Promise<number> =>
  timed(() => {
    replica.start();
    return replica.waitReady({ timeoutMs: PATIENCE_MS });
  });

/** Of a follower that was stopped in good order. */
export const restart: Act = async (cluster) => {
  const replica = await follower(cluster);
  await replica.stop();
  return startOf(replica);
};

/** The same member on the same data with the same command line, without its daemon, until it serves. Follows a `restart`, whose etcd compared no data first. */
export const restartEtcdAlone: Act = async (cluster) => {
  const replica = await follower(cluster);
  const line = readFileSync(`/proc/${replica.etcdPid()}/cmdline`, 'utf8').split('\0').slice(0, -1);
  await replica.stop();
  const group = createProcessGroup();
  const startedAt = performance.now();
  const etcd = group.start({
    command: line,
    env: childEnv(),
    logFile: path.join(replica.dir, 'etcd-alone.log'),
    deathSignal: 'SIGKILL',
  });
  try {
    await waitFor(() => etcd.output().includes('ready to serve client requests'), {
      timeoutMs: PATIENCE_MS,
      everyMs: 10,
      what: 'etcd alone to serve',
    });
    const tookMs = performance.now() - startedAt;
    await etcd.stop();
    await startOf(replica);
    return tookMs;
  } finally {
    await group.killAll();
  }
};
