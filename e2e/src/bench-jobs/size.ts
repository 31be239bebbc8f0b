/** What jobs that are over take of the database, against the build beside. */
import type { Figure } from '../bench/part';
import { type Build, loadDaemonParts } from './daemon-parts';
import { type How, withEtcd } from './matches';
import { startTeam } from './team';

const PART_MAX = 0.3;
const MIB = 1_048_576;

const sizeAfter = (contender: Build, jobs: number) =>
  withEtcd(
    1,
    async ({ urls: [url = ''], certs }) => {
      const team = await startTeam([
        { contender, work: true, concurrency: 500, jobMs: 0, target: { url, certs, replica: 'n1' } },
      ]);
      await team.measure({ kind: 'count', callers: 2, each: 100, jobs }).finally(team.close);
      const raw = (await loadDaemonParts()).connectRaw({ url, certs });
      return raw.size().finally(raw.close);
    },
    contender,
  );

export const measureSize = async ({ jobs, hasBeside }: How): Promise<readonly Figure[]> => {
  if (!hasBeside) return [];
  // At the same time: no time is taken here.
  const [ours, beside] = await Promise.all([sizeAfter('ours', jobs), sizeAfter('beside', jobs)]);
  return (['asIs', 'compacted'] as const).map((when) => ({
    what: `database after ${jobs.toLocaleString('en')} jobs, ${when === 'asIs' ? 'with its history' : 'compacted and defragmented'}, relative to the baseline build`,
    measured: `${(ours[when] / beside[when]).toFixed(2)} (${(ours[when] / MIB).toFixed(1)} MiB of ${(beside[when] / MIB).toFixed(1)} MiB)`,
    against: `≤ ${PART_MAX}`,
    verdict: ours[when] / beside[when] <= PART_MAX ? 'met' : 'missed',
  }));
};
