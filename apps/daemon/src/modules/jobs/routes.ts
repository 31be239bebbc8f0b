import { workersRouter } from './external-workers/router';
import { queuesRouter } from './queue/queues-router';
import { jobsRouter } from './queue/router';
import { schedulesRouter } from './schedules/router';

/** The tRPC routers of the jobs module, by the name under which the API serves them. */
export const jobsRoutes = {
  jobs: jobsRouter,
  workers: workersRouter,
  queues: queuesRouter,
  schedules: schedulesRouter,
};
