/** The first page of a comparison with the live store, where nothing is different: all that fits into one answer is searched. */
import path from 'node:path';
import { DiffSnapshotOutputSchema, ListRecordKindsOutputSchema } from '@quorate/core/api/browse';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { type BenchPart, figureBelow } from './part';
import { get, newestSnapshot, takeSnapshot, verifiedIn } from './snapshots';
import { formatMs } from './stats';

const KEYS = 1_000_000;
const BULK = 1_000;
const CALLERS = 4;
const LIMIT_MS = 5_000;

export const compareSnapshots: BenchPart = {
  name: 'compare',
  run: (context) => {
    const config = { workers: { backup: { enabled: false, dir: path.join(context.dir, 'snapshots') } } };
    return withBenchCluster(context, { voters: 1, config }, async (cluster) => {
      const replica = cluster.replica(0);
      await fillWithJobs(cluster, replica);
      await takeSnapshot(cluster, replica);
      await verifiedIn(cluster, replica);
      const { name } = await newestSnapshot(cluster, replica);
      const startedAt = performance.now();
      const { searched } = DiffSnapshotOutputSchema.parse(await get(cluster, replica, `/v1/backups/${name}/diff`));
      const tookMs = performance.now() - startedAt;
      const { kinds } = ListRecordKindsOutputSchema.parse(
        await get(cluster, replica, `/v1/backups/${name}/records/kinds`),
      );
      const keys = kinds.reduce((sum, { records }) => sum + records, 0);
      const note = `${searched.toLocaleString('en')} records compared by then`;
      return [
        figureBelow(`first page of a comparison, ${keys.toLocaleString('en')} keys`, tookMs, {
          limit: LIMIT_MS,
          format: formatMs,
          note,
        }),
      ];
    });
  },
};

/** A job that waits is one key; there is nobody who renders reports. */
const fillWithJobs = async (cluster: Cluster, replica: Replica): Promise<void> => {
  const jobs = Array.from({ length: BULK }, (_, at) => ({ kind: 'report.render', queue: 'reports', payload: { at } }));
  const token = cluster.adminToken();
  let left = KEYS / BULK;
  const call = async (): Promise<void> => {
    while (left > 0) {
      left -= 1;
      expectStatus(
        'enqueueing jobs',
        await replica.call({ method: 'POST', path: '/v1/jobs/bulk', body: { jobs }, token, timeoutMs: 30_000 }),
        202,
      );
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, call));
};
