import { setMaxListeners } from 'node:events';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import type { JobQueue } from '../queue/service';
import { followCrew } from '../store/worker-store';
import type { WithJobsStores } from '../stores';
import { startScheduler } from './scheduler';
import { createSchedules, type Schedules } from './schedules';

const FOLLOW_AGAIN_MS = 1_000;

type SchedulesHere = Pick<Here, 'clock' | 'closer' | 'config' | 'etcd' | 'gate' | 'logger' | 'self' | 'signal'> &
  WithJobsStores;

/** Opens the room: what people ask of schedules on every replica, and firing wherever jobs are run. */
export const openSchedulesRoom = (
  here: SchedulesHere,
  { maker: jobs, requireReplica }: Pick<JobQueue, 'maker' | 'requireReplica'>,
): Schedules => {
  const { clock, etcd } = here;
  const store = here.stores.schedules;
  const logger = here.logger.child({ component: 'schedules' });
  if (here.config.workers.enabled) {
    const stopping = new AbortController();
    const signal = AbortSignal.any([stopping.signal, here.signal]);
    // Every watch and loop listens to it.
    setMaxListeners(0, signal);
    const own = `${here.self().name}-`;
    let isFirst = false;
    const common = { clock, logger, signal };
    // What fires too early cannot be taken back; what is due while this cluster is held is as after an outage.
    const mayFire = async (at: AbortSignal): Promise<void> => {
      await clock.settled(at);
      await here.gate.opened(at);
    };
    const following = runLoop({
      ...common,
      name: 'scheduler election',
      everyMs: FOLLOW_AGAIN_MS,
      run: async () => {
        // The id of a worker is the name of its replica and a tail without "-".
        for await (const { workers } of followCrew(etcd, signal)) {
          const worker = workers[0] ?? '';
          const wasFirst = isFirst;
          isFirst = worker.slice(0, worker.lastIndexOf('-') + 1) === own;
          if (isFirst !== wasFirst) for (const loop of loops) loop.wake();
        }
      },
    });
    const loops = startScheduler({ ...common, store, jobs, requireReplica, isFirst: () => isFirst, mayFire }, signal);
    here.closer.push('schedules', async () => {
      stopping.abort();
      await Promise.all([following, ...loops].map(({ done }) => done));
    });
  }
  return createSchedules({ store, jobs, requireReplica, clock });
};
