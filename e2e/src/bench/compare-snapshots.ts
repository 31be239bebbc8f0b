/**
 * The "compare" benchmark measures the time to the first page of a comparison between a backup and the live database.
 * This is the worst case: no records differ, so the daemon searches as many records as one response allows.
 */
import path from 'node:path';
import { DiffSnapshotOutputSchema, ListRecordKindsOutputSchema } from '@quorate/core/api/browse';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { type Benchmark, rowWithLimit } from './benchmark';
import { getJson, getNewestSnapshot, takeSnapshot, waitForVerification } from './snapshots';
import { formatMs } from './stats';

const KEYS = 1_000_000;
const JOBS_PER_REQUEST = 1_000;
const CALLERS = 4;
const LIMIT_MS = 5_000;

export const compareBenchmark: Benchmark = {
  name: 'compare',
  run: (context) => {
    const config = { workers: { backup: { enabled: false, dir: path.join(context.dir, 'snapshots') } } };
    return withBenchCluster(context, { voters: 1, config }, async (cluster) => {
      const replica = cluster.replica(0);
      await fillWithJobs(cluster, replica);
      await takeSnapshot(cluster, replica);
      await waitForVerification(cluster, replica);
      const { name } = await getNewestSnapshot(cluster, replica);
      const startedAt = performance.now();
      const { searched } = DiffSnapshotOutputSchema.parse(await getJson(cluster, replica, `/v1/backups/${name}/diff`));
      const tookMs = performance.now() - startedAt;
      const { kinds } = ListRecordKindsOutputSchema.parse(
        await getJson(cluster, replica, `/v1/backups/${name}/records/kinds`),
      );
      const keys = kinds.reduce((sum, { records }) => sum + records, 0);
      const note = `${searched.toLocaleString('en')} records compared`;
      return [
        rowWithLimit(`Time to the first page of a backup comparison, ${keys.toLocaleString('en')} keys`, tookMs, {
          limit: LIMIT_MS,
          format: formatMs,
          note,
        }),
      ];
    });
  },
};

/**
 * Fills the database with queued jobs, which take one key each. No worker runs this job kind, so the jobs stay queued.
 */
const fillWithJobs = async (cluster: Cluster, replica: Replica): Promise<void> => {
  const jobs = Array.from({ length: JOBS_PER_REQUEST }, (_, index) => ({
    kind: 'report.render',
    queue: 'reports',
    payload: { at: index },
  }));
  const token = cluster.adminToken();
  let remaining = KEYS / JOBS_PER_REQUEST;
  const runCaller = async (): Promise<void> => {
    while (remaining > 0) {
      remaining -= 1;
      expectStatus(
        'enqueueing jobs',
        await replica.call({ method: 'POST', path: '/v1/jobs/bulk', body: { jobs }, token, timeoutMs: 30_000 }),
        202,
      );
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, runCaller));
};
