/** Enqueues jobs that call a web server. Each acknowledged job must exist once, succeed and have its effect. */
import { createServer } from 'node:http';
import { Host, runForever } from '../kernel/host';
import { MINUTE, SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, createWriteLog, type Workload } from './workload';

const MIN_ATTEMPTS = 20;

export const jobs: Workload = {
  name: 'jobs',
  everyMs: 10 * SECOND,
  start: async (cluster, random) => {
    const calledPaths = new Set<string | undefined>();
    const web = new Host('web', '10.0.0.2');
    web.powerOn();
    web.run(['web-server'], () => {
      createServer(({ url }, response) => {
        calledPaths.add(url);
        setTimeout(() => response.end(), random.between(1, 3 * SECOND));
      }).listen(80);
      return runForever();
    });
    const log = createWriteLog<{ readonly id: string; readonly path: string }>(cluster);
    let count = 0;
    const enqueue = async () => {
      const path = `/${++count}`;
      const payload = { url: `http://${web.address}${path}` };
      // The API hides the path of the URL, so the number of attempts identifies the request.
      const retry = { attempts: MIN_ATTEMPTS + count };
      const { job } = await cluster.application.jobs.enqueue.mutate({ kind: 'http.request', payload, retry });
      return { id: job.id, path };
    };
    return {
      step: () => log.add(() => attempt(null, enqueue)),
      verify: async () => {
        const list = () => cluster.application.jobs.list.query({ kind: 'http.request', limit: 200 });
        const stored = (await until('jobs can be listed', list)).jobs;
        if (new Set(stored.map(({ maxAttempts }) => maxAttempts)).size < stored.length)
          violate('a job was created twice');
        for (const { id, path } of log.list()) {
          if (!stored.some((job) => job.id === id)) violate(`the acknowledged job ${id} is lost`);
          const hasSucceeded = async () => (await cluster.application.jobs.show.query({ id })).phase === 'succeeded';
          await until(`job ${id} has succeeded`, hasSucceeded, 15 * MINUTE);
          if (!calledPaths.has(path)) violate(`job ${id} has succeeded without its effect`);
        }
      },
    };
  },
};
