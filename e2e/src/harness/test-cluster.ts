import { basename } from 'node:path';
import { afterAll, beforeAll, onTestFailed } from 'vitest';
import { FIRST_HOST, findFreeBlock, hasWholeLoopback } from './addresses';
import { type Cluster, type ClusterOptions, createCluster } from './cluster';
import { testDir } from './paths';

/** How many lines of each replica's log a failed test shows. */
const LOG_LINES = 40;

export type TestClusterOptions = Omit<ClusterOptions, 'dir' | 'wholeLoopback'> & {
  /** Marks the tests as steps of one scenario. After a step fails, the remaining steps fail immediately. */
  readonly story?: boolean;
};

/**
 * Registers Vitest hooks that create a cluster before the tests and always kill it afterwards. If a test fails, the end
 * of every replica's log is printed and the files are kept.
 * @returns A getter for the cluster, to be called inside a test.
 */
export const useCluster = (name: string, options: TestClusterOptions): (() => Cluster) => {
  let cluster: Cluster | null = null;
  let failed = false;
  const requireCluster = () => {
    if (cluster === null) throw new Error('the cluster exists only while tests run');
    return cluster;
  };
  beforeAll(async () => {
    const wholeLoopback = await hasWholeLoopback();
    const block = options.isolated
      ? options.block
      : await findFreeBlock({ ...options, first: options.first ?? FIRST_HOST, wholeLoopback });
    cluster = await createCluster({ ...options, block, dir: testDir(basename(name)), wholeLoopback });
  }, 30_000);
  afterAll(async () => {
    await cluster?.close({ keepFiles: failed });
  }, 30_000);
  return () => {
    if (options.story && failed) throw new Error('an earlier step of this scenario failed');
    onTestFailed(() => {
      if (!failed && cluster !== null) process.stderr.write(`\n${cluster.logs(LOG_LINES)}\n`);
      failed = true;
    });
    return requireCluster();
  };
};
