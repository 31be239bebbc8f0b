/** Creates and connects the features of the jobs module. */
import { splitList } from '@quorate/core/text/address';
import type { ContextOf } from '../../platform/context';
import { startFencing } from './fencing/service';
import { commandRunKind } from './kinds/command-run';
import { httpRequestKind } from './kinds/http-request';
import { startSchedulesService } from './schedules/service';
import { startJobQueue } from './service';

type JobsContext = Omit<ContextOf<typeof startJobQueue>, 'fencing'> &
  ContextOf<typeof startFencing | typeof startSchedulesService>;

/** Starts the jobs module. The queue runs no job until `queue.start` has received the job kinds of all modules. */
export const startJobsModule = (context: JobsContext) => {
  const { clock, config, gate, proxySettings } = context;
  const { workers } = config;
  const fencing = startFencing(context);
  const queue = startJobQueue({ ...context, fencing });
  const schedules = startSchedulesService(context, queue);
  return {
    fencing,
    queue,
    jobKinds: [
      httpRequestKind({
        allowLocal: workers.http_allow_local,
        proxySettings,
        getSecret: () => config.workers.http_secret ?? null,
        nowMs: clock.now,
        pass: gate.pass,
      }),
      commandRunKind({ allowed: splitList(workers.commands) }),
    ],
    services: { jobs: queue.jobs, queues: queue.queues, schedules, workers: queue.workers },
  };
};
export type JobsModule = ReturnType<typeof startJobsModule>;
