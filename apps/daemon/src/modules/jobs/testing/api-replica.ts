/** An in-process replica for tests that call the job and worker procedures against a real etcd. */
import { setMaxListeners } from 'node:events';
import type { EtcdClient } from '@quorate/etcd/api';
import type { ServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { expect, onTestFinished } from 'vitest';
import { appRouter } from '../../../api/router';
import { actor } from '../../../api/testing/actor';
import { withMiddleware } from '../../../api/testing/with-middleware';
import type { UnconfirmedAccess } from '../../../platform/rpc/actor';
import type { ApiContext } from '../../../platform/rpc/init';
import { createExternalWorkers } from '../external-workers/external-workers';
import type { Enqueuer } from '../lifecycle/enqueue';
import { type JobMetricsSink, NOOP_METRICS } from '../lifecycle/job-metrics';
import { createJobsEngine } from '../queue/engine';
import { createJobsService } from '../queue/jobs-service';
import { createQueueSettings } from '../queue/queue-settings';
import { createPayloadVault } from '../store/payload-vault';

const clusterKey = createClusterKey().key;
const vault = createPayloadVault({ key: () => clusterKey });

/** What a test can observe and change in a running replica. */
type ReplicaState = {
  /** Set it to false to simulate a suspended cluster. */
  canClaim: boolean;
  /** Runs before each transaction is sent. */
  beforeTxn: (txn: Parameters<EtcdClient['txn']>[0]) => Promise<unknown> | undefined;
  /** The number of workers that have credit for new jobs. */
  waitingRequests: number;
  /** If set, callers are authorized without a read, and procedures get this access to confirm. */
  unconfirmedAccess?: UnconfirmedAccess;
  readonly auditedRejections: string[];
  readonly metrics: Record<string, number>;
};
type ReplicaOptions = { readonly name?: string; readonly hasWorker?: boolean; readonly clock?: Clock };

/** Starts a replica that stops when the current test finishes. */
export const startApiReplica = async (
  server: ServiceEtcd,
  { name: replica = 'n1', hasWorker = true, clock = systemClock }: ReplicaOptions = {},
) => {
  const state: ReplicaState = {
    canClaim: true,
    beforeTxn: () => undefined,
    waitingRequests: 0,
    auditedRejections: [],
    metrics: {},
  };
  const client = server.connect();
  const etcd: EtcdClient = {
    ...client,
    txn: async (txn, options) => {
      await state.beforeTxn(txn);
      return client.txn(txn, options);
    },
  };
  const stop = new AbortController();
  const shutdown = new AbortController();
  const { signal } = shutdown;
  setMaxListeners(0, signal);
  const engine = createJobsEngine(
    { etcd, clock, logger: silentLogger, random: Math.random, signal, vault, metrics: countMetrics(state) },
    { replica, concurrency: 1, ttlSeconds: 60, kinds: [] },
  );
  const working = hasWorker ? engine.work(createTestPass(stop.signal)) : Promise.resolve();
  onTestFinished(async () => {
    stop.abort();
    await working;
    shutdown.abort();
    client.close();
  });
  const observedEngine = { ...engine, enqueuer: countWaitingRequests(engine.enqueuer, state) };
  const canClaim = () => state.canClaim;
  const services = withMiddleware({
    jobs: createJobsService({ etcd, clock, engine, replica }),
    queues: createQueueSettings({ etcd, clock }),
    workers: createExternalWorkers({
      etcd,
      clock,
      random: Math.random,
      engine: observedEngine,
      replica,
      signal,
      canClaim,
    }),
    authenticate: {
      recall: (caller) => (state.unconfirmedAccess ? { actor: caller, access: state.unconfirmedAccess } : null),
    },
    mutations: {
      recordRejection: async ({ action }) => void state.auditedRejections.push(action),
    },
  });
  const context: ApiContext = {
    services,
    actor: actor({ role: 'operator', scopes: ['jobs'] }),
    authError: null,
    recheck: () => null,
    cookie: { actor: () => null, set: () => undefined, clear: () => undefined },
    isLocal: false,
    ownAddress: 'https://n1.example:8080',
    agent: '',
    requestId: 'request',
    idempotencyKey: null,
    from: '127.0.0.1',
    closing: signal,
  };
  /** Returns a caller with the scope `jobs`. Aborting `disconnect` simulates a closed connection. */
  const apiWith = (overrides: Partial<ApiContext>, disconnect: AbortSignal = signal) =>
    appRouter.createCaller({ ...context, ...overrides }, { signal: disconnect });
  if (hasWorker)
    await expect.poll(() => engine.queueCache.workerList().workers.length, { interval: 5 }).toBeGreaterThan(0);
  return { api: apiWith({}), apiWith, state, queueCache: engine.queueCache };
};
export type ApiReplica = Awaited<ReturnType<typeof startApiReplica>>;

const countMetrics = ({ metrics }: ReplicaState): JobMetricsSink => {
  const add = (name: string, count: number): void => {
    metrics[name] = (metrics[name] ?? 0) + count;
  };
  return {
    ...NOOP_METRICS,
    enqueued: (count) => add('enqueued', count),
    recordPickup: () => add('started', 1),
    finished: (phase) => add(phase, 1),
  };
};

const countWaitingRequests = (enqueuer: Enqueuer, state: ReplicaState): Enqueuer => ({
  ...enqueuer,
  offerTo: (claimer) => {
    const endOffer = enqueuer.offerTo(claimer);
    state.waitingRequests += 1;
    return () => {
      state.waitingRequests -= 1;
      endOffer();
    };
  },
});

/** Returns the number of commits that etcd made while `work` ran. */
export const countCommits = async ({ client }: ServiceEtcd, work: () => Promise<unknown>): Promise<number> => {
  const before = await client.range({ prefix: '/none' });
  await work();
  return Number((await client.range({ prefix: '/none' })).revision - before.revision);
};
