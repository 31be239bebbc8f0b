/** Creates and connects the features of the jobs module. */
import { itemsIn } from '@quorate/core/config/address';
import type { ContextOf } from '../../platform/context';
import { openFencing } from './fencing/service';
import { commandRunKind } from './kinds/command-run';
import { httpRequestKind } from './kinds/http-request';
import { openJobsRoom } from './queue/service';
import { openSchedulesRoom } from './schedules/service';

type JobsContext = Omit<ContextOf<typeof openJobsRoom>, 'fencing'> &
  ContextOf<typeof openFencing | typeof openSchedulesRoom>;

/** The queue runs no job until `queue.start` has received the job kinds of all modules. */
export const startJobsModule = (context: JobsContext) => {
  const { clock, config, gate, proxySettings } = context;
  const { workers } = config;
  const fencing = openFencing(context);
  const queue = openJobsRoom({ ...context, fencing });
  const schedules = openSchedulesRoom(context, queue);
  return {
    fencing,
    queue,
    jobKinds: [
      httpRequestKind({
        allowLocal: workers.http_allow_local,
        proxySettings,
        secret: workers.http_secret ?? null,
        nowMs: clock.now,
        pass: gate.pass,
      }),
      commandRunKind({ allowed: itemsIn(workers.commands) }),
    ],
    services: { jobs: queue.jobs, queues: queue.queues, schedules, workers: queue.workers },
  };
};
export type JobsModule = ReturnType<typeof startJobsModule>;
