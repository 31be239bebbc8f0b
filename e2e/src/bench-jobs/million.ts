/** A million jobs that wait: what they cost an enqueue, a claim, and the memory of the daemon. */
import type { Figure } from '../bench/part';
import type { Role } from './contender';
import type { How } from './matches';
import { withEtcd } from './matches';
import { type Measured, startTeam, type Team } from './team';

const FEW = 40_000;
const SLOWER_MAX = 0.25;
const RSS_MAX_MIB = 250;
const MIB = 1_048_576;

type Round = {
  readonly single: Measured;
  readonly bulk: Measured;
  readonly claimed: { donePerSecond: number; peakRssBytes: number };
};

export const measureMillion = ({ seconds, jobs: depth, say }: How): Promise<readonly Figure[]> =>
  withEtcd(1, async (etcd) => {
    const target = { url: etcd.urls[0] ?? '', certs: etcd.certs, replica: 'n1' };
    const role = (work: boolean): Role => ({ contender: 'ours', work, concurrency: 500, jobMs: 0, target });
    const withTeam = async <T>(work: boolean, use: (team: Team) => Promise<T>): Promise<T> => {
      const team = await startTeam([role(work)]);
      try {
        return await use(team);
      } finally {
        await team.close();
      }
    };
    const ms = seconds * 1_000;
    const round = async (queued: number): Promise<Round> => {
      // In a process of its own, which a million would make warmer than a few do.
      await withTeam(false, (team) => team.measure({ kind: 'count', callers: 4, each: 1_000, jobs: queued }));
      say(`bench:jobs    ${queued} jobs wait`);
      const enqueued = await withTeam(false, async (team) => {
        const bulk = await team.measure({ kind: 'bulk', callers: 4, each: 1_000, ms });
        return { single: await team.measure({ kind: 'single', callers: 256, ms }), bulk };
      });
      // As many for each look: the process is as warm then.
      const claimed = await withTeam(true, async (team) => {
        await team.watch(1_000);
        const seen = await team.watch(ms);
        if ((await team.watch(100)).donePerSecond === 0) throw new Error('the queue ran dry while it was measured');
        return seen;
      });
      return { ...enqueued, claimed };
    };
    const few = await round(FEW);
    await withTeam(true, drain);
    const many = await round(depth);
    return figuresOf(few, many, depth);
  });

const drain = async (team: Team): Promise<void> => {
  while ((await team.watch(500)).donePerSecond > 0);
};

const figuresOf = (few: Round, many: Round, depth: number): readonly Figure[] => {
  const against = (what: string, one: number, other: number): Figure => {
    const slower = 1 - other / one;
    return {
      what: `${what} with ${depth.toLocaleString('en')} queued jobs, compared with ${FEW.toLocaleString('en')} (plus the jobs that the benchmark adds)`,
      measured: `${Math.round(other)}/s against ${Math.round(one)}/s: ${Math.round(Math.abs(slower) * 100)} % ${slower > 0 ? 'slower' : 'faster'}`,
      against: `at most ${SLOWER_MAX * 100} % slower`,
      verdict: slower <= SLOWER_MAX ? 'met' : 'missed',
    };
  };
  const rss = Math.max(many.single.peakRssBytes, many.bulk.peakRssBytes, many.claimed.peakRssBytes) / MIB;
  return [
    against('single enqueues', few.single.enqueuedPerSecond, many.single.enqueuedPerSecond),
    against('bulk enqueues', few.bulk.enqueuedPerSecond, many.bulk.enqueuedPerSecond),
    against('job completions', few.claimed.donePerSecond, many.claimed.donePerSecond),
    {
      what: 'memory of the job engine process with the large backlog',
      measured: `${Math.round(rss)} MiB`,
      against: `< ${RSS_MAX_MIB} MiB`,
      verdict: rss < RSS_MAX_MIB ? 'met' : 'missed',
    },
  ];
};
