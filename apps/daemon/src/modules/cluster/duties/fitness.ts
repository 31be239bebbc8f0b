/**
 * Measures the "fitness" of a replica: whether it is serving, how much of the Raft log it has applied, and its latency.
 * Fitness is requested from the replicas at the moment of a decision, and is never cached.
 */
import type { Member } from '@quorate/core/cluster/member';
import { type Fitness, FitnessSchema } from '@quorate/core/health/safety';
import type { EtcdMetrics } from '@quorate/etcd/parse-metrics';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';

export type FitnessContext = Pick<ServiceContext, 'client' | 'clock' | 'etcd' | 'isServing'> & {
  readonly readMetrics: (signal: AbortSignal) => Promise<EtcdMetrics>;
};

/** The timeout is long, so that a CPU-starved etcd yields a measurement instead of an error. */
const STATUS_TIMEOUT_MS = 3_000;
/** An etcd that takes longer than this to return its metrics is already known to be slow. */
const METRICS_TIMEOUT_MS = 400;
/** A replica that takes longer than this to respond is of no use in a failover. */
const REQUEST_TIMEOUT_MS = 1_000;

/** Creates the meter that measures this replica and queries the others. */
export const createFitnessMeter = (
  { client, clock, etcd, isServing, readMetrics }: FitnessContext,
  isStopping: () => boolean,
) => {
  let lastFsync: EtcdMetrics['fsync'] = { count: 0, sumSeconds: 0 };
  let fsyncMs = 0;
  let leavingCount = 0;

  /**
   * Updates the mean fsync duration from the writes since the last call. Keeps the previous value if no fsync has
   * completed since.
   */
  const updateFsyncLatency = ({ fsync }: EtcdMetrics): void => {
    const since = fsync.count < lastFsync.count ? { count: 0, sumSeconds: 0 } : lastFsync;
    if (fsync.count > since.count)
      fsyncMs = Math.max(0, (1_000 * (fsync.sumSeconds - since.sumSeconds)) / (fsync.count - since.count));
    lastFsync = fsync;
  };

  /** Measures the local replica. Errors from etcd are passed on. */
  const measureLocal = async (signal: AbortSignal): Promise<Fitness> => {
    const startedAt = clock.monotonic();
    // A CPU-throttled etcd answers a cheap request immediately during its time slice. Rendering the metrics takes more
    // than one slice, so it reveals the throttling.
    const metricsRead = readMetrics(withTimeout(signal, METRICS_TIMEOUT_MS)).then(updateFsyncLatency, () => undefined);
    const [status] = await Promise.all([etcd.status({ signal, timeoutMs: STATUS_TIMEOUT_MS }), metricsRead]);
    return {
      memberId: status.memberId.toString(16),
      isServing: isServing() && !isStopping() && leavingCount === 0,
      raftAppliedIndex: status.raftAppliedIndex.toString(),
      fsyncMs,
      responseMs: clock.monotonic() - startedAt,
    };
  };

  const fetchFitness = ({ isSelf, replicaUrl }: Member, signal: AbortSignal): Promise<Fitness> =>
    isSelf
      ? measureLocal(signal)
      : client().call({
          url: replicaUrl ?? '',
          method: 'GET',
          path: '/v1/replica/fitness',
          schema: FitnessSchema,
          signal,
          timeoutMs: REQUEST_TIMEOUT_MS,
        });

  return {
    measureLocal,
    /** Returns the fitness of the members by ID. Members that do not respond are left out. */
    measureMembers: async (members: readonly Member[], signal: AbortSignal): Promise<ReadonlyMap<string, Fitness>> => {
      const results = await Promise.allSettled(members.map((member) => fetchFitness(member, signal)));
      signal.throwIfAborted();
      return new Map(
        results.flatMap((result) =>
          result.status === 'fulfilled' ? [[result.value.memberId, result.value] as const] : [],
        ),
      );
    },
    /**
     * Reports this replica as not serving until the returned function is called, so that no safety check counts on it.
     */
    markLeaving: (): (() => void) => {
      leavingCount += 1;
      return () => {
        leavingCount -= 1;
      };
    },
  };
};
export type FitnessMeter = ReturnType<typeof createFitnessMeter>;
