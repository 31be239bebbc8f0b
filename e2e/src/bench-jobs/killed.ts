/** A worker is killed with jobs in its hands: how long until the last of them runs elsewhere. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Figure } from '../bench/part';
import type { Role } from './contender';
import { type How, withEtcd } from './matches';
import { startTeam, type Team } from './team';

const JOBS = 20;
/** Of the engine that is measured, seconds (modules/jobs/testing/bench-parts.ts). */
const LEASE_SECONDS = 5;
const LIMIT_MS = (LEASE_SECONDS + 1) * 1_000;
/** Longer than the whole measurement: whoever has such a job has it until it is killed. */
const NEVER_DONE_MS = 600_000;
const WAIT_MS = 60_000;

export const measureKilled = ({ say }: How): Promise<readonly Figure[]> =>
  withEtcd(3, async (etcd) => {
    const role = (replica: number, part: Pick<Role, 'work' | 'jobMs'>): Role => ({
      ...{ contender: 'ours', concurrency: 500, ...part },
      target: { url: etcd.urls[replica - 1] ?? '', certs: etcd.certs, replica: `n${replica}` },
    });
    const teams: Team[] = [];
    const team = async (...roles: readonly Role[]): Promise<Team> => {
      const started = await startTeam(roles);
      teams.push(started);
      return started;
    };
    try {
      const doomed = await team(role(1, { work: true, jobMs: NEVER_DONE_MS }));
      const asking = await team(role(2, { work: false, jobMs: 0 }));
      await asking.measure({ kind: 'count', callers: 1, each: JOBS, jobs: JOBS });
      await until(async () => (await doomed.look()).every(({ pickUpMs }) => pickUpMs.length === JOBS));
      const others = await team(role(2, { work: true, jobMs: 0 }), role(3, { work: true, jobMs: 0 }));
      const killedAt = doomed.kill();
      const doneBy = async (): Promise<number> => (await others.look()).reduce((sum, { done }) => sum + done, 0);
      await until(async () => (await doneBy()) >= JOBS);
      const took = Math.max(...(await others.look()).map(({ lastAt }) => lastAt)) - killedAt;
      say(
        `bench:jobs    a worker was killed with ${JOBS} jobs: the last ran elsewhere after ${(took / 1_000).toFixed(2)} s`,
      );
      return [
        {
          what: `worker killed with ${JOBS} jobs, lease ${LEASE_SECONDS} s: time until all jobs have run on another worker`,
          measured: `${(took / 1_000).toFixed(2)} s`,
          against: `≤ ${LIMIT_MS / 1_000} s`,
          verdict: took <= LIMIT_MS ? 'met' : 'missed',
        },
      ];
    } finally {
      await Promise.all(teams.map(({ close }) => close()));
    }
  });

const until = async (holds: () => Promise<boolean>): Promise<void> => {
  const deadline = performance.now() + WAIT_MS;
  while (!(await holds())) {
    if (performance.now() > deadline) throw new Error('the jobs of the killed worker did not run elsewhere');
    await sleep(20);
  }
};
