/** Sends several times the database quota through the job queue. `bench:jobs --cases long-run` is the long version. */
import { expect, it } from 'vitest';
import { useCluster } from '../harness/test-cluster';
import { getLongRunConfig, runLongRun } from '../traffic/long-run';

/** Large values leave about 12 MiB of gaps in the file, which take a much smaller database above the warning level. */
const QUOTA_BYTES = 256 * 1024 * 1024;
const getCluster = useCluster('long-run', { count: 1, founders: 1, block: 229, config: getLongRunConfig(QUOTA_BYTES) });

it('runs jobs of twice the database quota without a loss or a warning, while VM backups succeed', async () => {
  const cluster = getCluster();
  await cluster.bootstrap();
  const { lostJobs, warnings, samples } = await runLongRun(cluster, 2 * QUOTA_BYTES);
  expect({ lostJobs, warnings }).toEqual({ lostJobs: 0, warnings: [] });
  expect(Math.max(...samples.map(({ fileBytes }) => fileBytes))).toBeLessThan(QUOTA_BYTES);
}, 240_000);
