/** Starts the server side of one run of the library benchmark: a new Quorate cluster, or a new Redis server. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import { DEFAULT_SETTINGS } from '../../bench/bench-cluster';
import { readApiToken } from '../../harness/administrator';
import { LOCAL_BINARIES } from '../../harness/binaries';
import { type Cluster, createCluster } from '../../harness/cluster';
import { selfCpuMs, treeCpuMs } from '../../harness/cpu-time';
import { type HttpRequest, parseJsonBody } from '../../harness/http';
import { childEnv } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { waitFor } from '../../harness/wait-for';
import { benchJobsDir } from '../paths';
import { startRedis } from '../peers/redis-server';
import { log } from '../report';
import { type DaemonParts, loadDaemonParts } from './daemon-parts';
import { openBullMqQueue, type QueueTarget } from './queue-clients';

type Env = Readonly<Record<string, string>>;

/** The running servers of one queue. */
export type Servers = {
  readonly target: QueueTarget;
  /** The environment variables that the producer and the worker need. */
  readonly clientEnv: Env;
  /** The PIDs of the daemons, starting with the daemon that the clients use. Empty for BullMQ. */
  readonly daemonPids: readonly number[];
  /** A direct connection to the etcd member of the daemon that the clients use. Null for BullMQ. */
  readonly etcd: ReturnType<DaemonParts['connectRaw']> | null;
  /** Returns the CPU time so far of all daemons, and of all etcd members or Redis, in milliseconds. */
  readonly readCpuMs: () => { readonly daemon: number; readonly database: number };
  /** Reads the number of jobs that the server has recorded as successful in these queues. */
  readonly countSucceeded: (queues: readonly string[]) => Promise<number>;
  /** Stops the daemons gracefully, which makes Node.js write their CPU profiles. */
  readonly stopDaemons: () => Promise<void>;
};

/** Starts new servers, runs `use`, and kills the servers. `daemonEnv` is added to the environment of each daemon. */
export type WithServers = <T>(daemonEnv: Env, use: (servers: Servers) => Promise<T>) => Promise<T>;

/** The third octet of the replicas' IP addresses. */
const BLOCK = 50;
/** The number of log lines to print for each replica when a run fails. */
const LOG_LINES = 30;

/** Provides a Redis server that syncs each write to disk before it responds, as etcd does. */
export const withRedis: WithServers = async (_daemonEnv, use) => {
  const redis = await startRedis();
  const target = { product: 'bullmq', connection: redis.target } as const;
  const queues = new Map<string, ReturnType<typeof openBullMqQueue>>();
  const countInQueue = async (name: string): Promise<number> => {
    const queue = queues.get(name) ?? openBullMqQueue(target, name);
    queues.set(name, queue);
    return (await queue).getCompletedCount();
  };
  try {
    return await use({
      target,
      clientEnv: {},
      daemonPids: [],
      etcd: null,
      readCpuMs: () => ({ daemon: 0, database: treeCpuMs(redis.pid) }),
      countSucceeded: async (names) => (await Promise.all(names.map(countInQueue))).reduce((sum, n) => sum + n, 0),
      stopDaemons: async () => undefined,
    });
  } finally {
    for (const queue of queues.values()) await (await queue).close();
    await redis.close();
  }
};

/** Provides a cluster of built daemons with the default settings, which include TLS, authentication and auditing. */
export const withQuorate =
  (replicas: number): WithServers =>
  async (daemonEnv, use) => {
    const cluster = await createCluster({
      dir: benchJobsDir('data', 'cluster'),
      count: replicas,
      founders: replicas,
      block: BLOCK,
      wholeLoopback: true,
      config: DEFAULT_SETTINGS,
      binaries: { ...LOCAL_BINARIES, childEnv: (extra) => childEnv({ ...extra, ...daemonEnv }) },
    });
    try {
      await cluster.bootstrap();
      const servers = await connectToCluster(cluster);
      return await use(servers).finally(() => servers.etcd?.close());
    } catch (error) {
      log(cluster.logs(LOG_LINES));
      throw error;
    } finally {
      await cluster.close();
    }
  };

const connectToCluster = async (cluster: Cluster): Promise<Servers> => {
  // A client uses its first endpoint. The leader is always first, so that the election does not affect the results.
  const leader = await cluster.leader(cluster.replicas);
  const followers = cluster.replicas.filter((replica) => replica !== leader);
  const replicas = [leader, ...followers];
  const token = await createOperatorToken(cluster.replica(0));
  const countSucceeded = async (names: readonly string[]): Promise<number> => {
    const { queues } = ListQueuesOutputSchema.parse(await callApi(leader, { path: '/v1/queues', token }));
    return queues.reduce((sum, { name, counts }) => sum + (names.includes(name) ? counts.succeeded : 0), 0);
  };
  const description = 'the leader to accept the token';
  await waitFor(() => countSucceeded([]), { timeoutMs: 10_000, everyMs: 500, description });
  const daemonPids = replicas.map((replica) => requirePid(replica.pid()));
  const etcdPids = replicas.map((replica) => requirePid(replica.etcdPid()));
  return {
    target: { product: 'quorate', endpoints: replicas.map(({ publicUrl }) => publicUrl), token },
    clientEnv: { NODE_EXTRA_CA_CERTS: path.join(leader.dataDir, 'ca', 'cluster-ca.crt') },
    daemonPids,
    etcd: await connectToEtcd(leader),
    readCpuMs: () => {
      // Each etcd member is a child process of its daemon. Any other child process counts toward the daemon.
      const total = daemonPids.reduce((sum, pid) => sum + treeCpuMs(pid), 0);
      const database = etcdPids.reduce((sum, pid) => sum + selfCpuMs(pid), 0);
      return { daemon: total - database, database };
    },
    countSucceeded,
    stopDaemons: async () => {
      // The leader's profile matters most, so the leader stops while the cluster still has a quorum.
      await leader.stop();
      await Promise.all(followers.map((replica) => replica.stop()));
    },
  };
};

const createOperatorToken = async (firstReplica: Replica): Promise<string> => {
  const response = await callApi(firstReplica, {
    method: 'POST',
    path: '/v1/api-tokens',
    token: readApiToken(firstReplica),
    body: { name: 'benchmark', role: 'operator' },
  });
  return CreateApiTokenOutputSchema.parse(response).plaintext;
};

const connectToEtcd = async ({ dataDir, address }: Replica): Promise<Servers['etcd']> => {
  const readPem = (name: string): string => readFileSync(path.join(dataDir, 'pki', name), 'utf8');
  const { connectRaw } = await loadDaemonParts();
  return connectRaw({
    url: `https://${address.clientHost}:${address.clientPort}`,
    certs: { caPem: readPem('client-ca.crt'), certPem: readPem('client.crt'), keyPem: readPem('client.key') },
  });
};

const callApi = async (replica: Replica, request: HttpRequest): Promise<unknown> => {
  const response = await replica.call(request);
  if (response.status >= 300) throw new Error(`${request.path} returned status ${response.status}: ${response.text}`);
  return parseJsonBody(response);
};

const requirePid = (pid: number | null): number => {
  if (pid === null) throw new Error('a daemon or its etcd member is not running');
  return pid;
};
