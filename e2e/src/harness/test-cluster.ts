import { afterAll, beforeAll, onTestFailed } from 'vitest';
import { type Cluster, createNamedCluster, type NamedClusterOptions } from './cluster';
import { createUpgradableInstallation } from './upgradable-installation';

/** How many lines of each replica's log a failed test shows. */
const LOG_LINES = 40;

export type TestClusterOptions = Omit<NamedClusterOptions, 'name'> & {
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
    cluster = await createNamedCluster({ ...options, name });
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

/** Registers Vitest hooks that install a private copy of the daemon before the tests and remove it afterwards. */
export const useUpgradableInstallation = (name: string) => {
  const installation = createUpgradableInstallation(name);
  beforeAll(installation.install);
  afterAll(installation.remove);
  return installation;
};
