import { type Cluster, type ClusterOptions, createCluster } from '../harness/cluster';
import type { BenchEnvironment } from './benchmark';

/** The third octet of the benchmark cluster's IP addresses. */
export const BLOCK = 40;
/** The number of log lines to print for each replica when a benchmark fails. */
const LOG_LINES = 30;

/** Restores the product's defaults where the test harness replaces them. */
export const DEFAULT_SETTINGS = { hasTls: true, hasAutomaticBackups: true, rejoin: 'approval' } as const;
/** For benchmarks whose own clients cannot use TLS or do not trust the cluster's CA. */
export const PLAIN_HTTP = { hasTls: false } as const;

/**
 * Creates a cluster with `count` replicas, starts `voters` of them, and runs `measure`. The cluster is always closed
 * afterward. With `voters: 0`, the caller starts the replicas. Settings that `config` omits have their defaults.
 */
export const withBenchCluster = async <T>(
  environment: BenchEnvironment,
  options: {
    readonly voters: number;
    readonly count?: number;
    readonly founders?: number;
    readonly isolated?: boolean;
    readonly overlay?: boolean;
    readonly config?: ClusterOptions['config'];
  },
  measure: (cluster: Cluster) => Promise<T>,
): Promise<T> => {
  const { voters, count = voters, ...rest } = options;
  const cluster = await createCluster({
    dir: environment.dir,
    block: BLOCK,
    wholeLoopback: environment.wholeLoopback,
    binaries: environment.build.binaries,
    count,
    ...rest,
    config: { ...DEFAULT_SETTINGS, ...rest.config },
  });
  try {
    if (voters > 0) await cluster.bootstrap();
    for (let index = rest.founders ?? 1; index < voters; index += 1) await cluster.addReplica(cluster.replica(index));
    return await measure(cluster);
  } catch (error) {
    environment.log(cluster.logs(LOG_LINES));
    throw error;
  } finally {
    await cluster.close();
  }
};
