/** The "size" job benchmark compares the etcd database size of finished jobs with that of the baseline build. */
import type { ResultRow } from '../bench/benchmark';
import { type Build, loadDaemonParts } from './daemon-parts';
import { startProcessPool } from './process-pool';
import { type RunSettings, withEtcd } from './queue-setups';

const MAX_RATIO = 0.3;
const MIB = 1_048_576;

const measureSizeAfterJobs = (contender: Build, jobs: number) =>
  withEtcd(
    1,
    async ({ urls: [url = ''], certs }) => {
      const pool = await startProcessPool([
        { contender, work: true, concurrency: 500, jobMs: 0, target: { url, certs, replica: 'n1' } },
      ]);
      await pool.measure({ kind: 'count', callers: 2, each: 100, jobs }).finally(pool.close);
      const raw = (await loadDaemonParts()).connectRaw({ url, certs });
      return raw.size().finally(raw.close);
    },
    contender,
  );

/** Returns rows for the size before and after compaction, or no rows if there is no baseline build. */
export const measureSize = async ({ jobs, hasBaseline }: RunSettings): Promise<readonly ResultRow[]> => {
  if (!hasBaseline) return [];
  // Both builds can run concurrently, because this benchmark does not measure time.
  const [current, baseline] = await Promise.all([
    measureSizeAfterJobs('ours', jobs),
    measureSizeAfterJobs('beside', jobs),
  ]);
  return (['asIs', 'compacted'] as const).map((phase) => ({
    label: `database after ${jobs.toLocaleString('en')} jobs, ${phase === 'asIs' ? 'with its history' : 'compacted and defragmented'}, relative to the baseline build`,
    measured: `${(current[phase] / baseline[phase]).toFixed(2)} (${(current[phase] / MIB).toFixed(1)} MiB of ${(baseline[phase] / MIB).toFixed(1)} MiB)`,
    comparison: `≤ ${MAX_RATIO}`,
    verdict: current[phase] / baseline[phase] <= MAX_RATIO ? 'met' : 'missed',
  }));
};
