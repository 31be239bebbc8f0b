import type { Open, Payload } from '../contender';
import { loadPeer } from './load-module';

type Boss = {
  readonly on: (event: 'error', hear: () => void) => void;
  readonly start: () => Promise<unknown>;
  readonly stop: (options: object) => Promise<void>;
  readonly createQueue: (name: string) => Promise<void>;
  readonly send: (name: string, data: Payload) => Promise<unknown>;
  readonly insert: (jobs: readonly { name: string; data: Payload }[]) => Promise<unknown>;
  readonly work: (
    name: string,
    options: object,
    run: (jobs: readonly { data: Payload }[]) => Promise<void>,
  ) => Promise<unknown>;
};

/** Four workers that fetch 500 jobs at a time: the fastest of its settings. It polls; half a second is the least it takes. */
const WORKERS = 4;
const BATCH = 500;

export const openPgBoss: Open = async ({ target, work }, handler) => {
  const { default: PgBoss } = await loadPeer<{ default: new (options: object) => Boss }>('pg-boss');
  const boss = new PgBoss({ ...target, max: 20 });
  boss.on('error', () => undefined);
  await boss.start();
  await boss.createQueue('bench');
  const run = async (jobs: readonly { data: Payload }[]): Promise<void> =>
    void (await Promise.all(jobs.map(({ data }) => handler(data))));
  for (let at = 0; work && at < WORKERS; at += 1)
    await boss.work('bench', { batchSize: BATCH, pollingIntervalSeconds: 0.5 }, run);
  return {
    one: async (payload) => void (await boss.send('bench', payload)),
    many: async (payloads) => void (await boss.insert(payloads.map((data) => ({ name: 'bench', data })))),
    close: () => boss.stop({ graceful: false, wait: false }),
  };
};
