import { type Cluster, type ClusterOptions, createCluster } from '../harness/cluster';
import type { BenchScene } from './part';

/** Third octet of the benchmark's addresses. */
export const BLOCK = 40;
/** Log lines of each replica in the report of a failed part. */
const LOG_LINES = 30;

/** Runs `measure` with a cluster of `voters` voters (further replicas up to `count` are not started; with no voters, none is) and closes it in every case. */
export const withBenchCluster = async <T>(
  scene: BenchScene,
  options: {
    readonly voters: number;
    readonly count?: number;
    readonly founders?: number;
    readonly isolated?: boolean;
    readonly config?: ClusterOptions['config'];
  },
  measure: (cluster: Cluster) => Promise<T>,
): Promise<T> => {
  const { voters, count = voters, ...rest } = options;
  const cluster = await createCluster({
    dir: scene.dir,
    block: BLOCK,
    wholeLoopback: scene.wholeLoopback,
    programs: scene.build.programs,
    count,
    ...rest,
  });
  try {
    if (voters > 0) await cluster.found();
    for (let index = rest.founders ?? 1; index < voters; index += 1) await cluster.grow(cluster.replica(index));
    return await measure(cluster);
  } catch (error) {
    scene.say(cluster.logs(LOG_LINES));
    throw error;
  } finally {
    await cluster.close();
  }
};
