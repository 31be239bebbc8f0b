/** The operations that the "years" benchmark times on both a large and an empty cluster. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import * as z from 'zod';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import { childEnv } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { getJson } from './snapshots';
import { LONG_TIMEOUT_MS } from './years-fill';

/** Performs an operation on a cluster and returns its duration in milliseconds. */
export type TimedOperation = (cluster: Cluster) => Promise<number>;

/** Runs `work` and returns its duration in milliseconds. */
export const measureMs = async (work: () => Promise<unknown>): Promise<number> => {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
};

/**
 * Times a GET request. A key is written first, so that the etcd revision changes. The listed records stay the same, so
 * a list that is cached in sorted order stays valid.
 */
export const timeRequest =
  (route: string): TimedOperation =>
  async (cluster) => {
    const replica = cluster.replica(1);
    const token = cluster.adminToken();
    await cluster.replica(0).mutate('kv.put', { key: 'bench', value: String(performance.now()) });
    const response = await replica.call({ path: route, token, timeoutMs: LONG_TIMEOUT_MS });
    expectStatus(route, response, 200);
    return response.durationMs;
  };

/** Times a search without matches through all pages of a log. */
export const timeFullSearch =
  (route: string): TimedOperation =>
  async (cluster) => {
    const next = async (cursor: string) =>
      PageSchema.parse(
        await getJson(cluster, cluster.replica(1), `${route}${cursor && `&cursor=${encodeURIComponent(cursor)}`}`),
      ).nextCursor;
    return measureMs(async () => {
      for (let cursor: string | null = ''; cursor !== null;) cursor = await next(cursor);
    });
  };
const PageSchema = z.object({ nextCursor: z.string().nullable() });

/** Times a password sign-in of the administrator. */
export const timeSignIn: TimedOperation = (cluster) => {
  const body = { userName: ADMINISTRATOR, password: readPassword(cluster.replica(0)) };
  return measureMs(async () =>
    expectStatus('signing in', await cluster.replica(1).call({ method: 'POST', path: '/v1/session', body }), 201),
  );
};

/** Times a `quorate` CLI command. */
export const timeCommand =
  (...args: readonly string[]): TimedOperation =>
  async (cluster) =>
    expectSuccess(`quorate ${args.join(' ')}`, await cluster.replica(1).quorate(args, { timeoutMs: LONG_TIMEOUT_MS }))
      .durationMs;

/** Times how long the daemon takes to count the database usage by record type. */
export const timeRecordCount: TimedOperation = (cluster) => {
  const isCounted = async () =>
    DatabaseUsageSchema.parse(await getJson(cluster, cluster.replica(1), '/v1/cluster/database')).isComplete;
  return measureMs(() => waitFor(isCounted, { timeoutMs: LONG_TIMEOUT_MS, description: 'the records to be counted' }));
};

const findFollower = async (cluster: Cluster): Promise<Replica> =>
  cluster.replica((await cluster.leader(cluster.replicas)) === cluster.replica(2) ? 1 : 2);

const timeStart = (replica: Replica): Promise<number> =>
  measureMs(() => {
    replica.start();
    return replica.waitReady({ timeoutMs: LONG_TIMEOUT_MS });
  });

/** Stops a follower gracefully and times its start until it is ready. */
export const timeRestart: TimedOperation = async (cluster) => {
  const replica = await findFollower(cluster);
  await replica.stop();
  return timeStart(replica);
};

/**
 * Times the start of a follower's etcd without its daemon, with the same data and command line. Run it after
 * `timeRestart`, so that the copied command line does not enable etcd's initial corruption check.
 */
export const timeEtcdRestart: TimedOperation = async (cluster) => {
  const replica = await findFollower(cluster);
  const commandLine = readFileSync(`/proc/${replica.etcdPid()}/cmdline`, 'utf8').split('\0').slice(0, -1);
  await replica.stop();
  const group = createProcessGroup();
  const startedAt = performance.now();
  const etcd = group.start({
    command: commandLine,
    env: childEnv(),
    logFile: path.join(replica.dir, 'etcd-alone.log'),
    deathSignal: 'SIGKILL',
  });
  try {
    await waitFor(() => etcd.output().includes('ready to serve client requests'), {
      timeoutMs: LONG_TIMEOUT_MS,
      everyMs: 10,
      description: 'the standalone etcd to serve requests',
    });
    const tookMs = performance.now() - startedAt;
    await etcd.stop();
    await timeStart(replica);
    return tookMs;
  } finally {
    await group.killAll();
  }
};
