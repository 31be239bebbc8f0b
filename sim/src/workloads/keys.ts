/** Writes keys, and reads them through any replica. An acknowledged write must be visible, and applied only once. */
import { toClientError } from '@quorate/client/client-error';
import { createApi } from '../cluster/api';
import { SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, createWriteLog, type Workload } from './workload';

export const keys: Workload = {
  name: 'keys',
  everyMs: 4 * SECOND,
  start: async (cluster, random) => {
    const log = createWriteLog<string>(cluster);
    let count = 0;
    const write = async (): Promise<string> => {
      const key = `log/${String(++count).padStart(4, '0')}`;
      const { rollbackCount } = cluster;
      // A retry that was applied a second time would fail the comparison.
      await cluster.application.kv.put.mutate({ key, value: '', ifVersion: 0 }).catch((error: unknown) => {
        if (toClientError(error).code === 'CONFLICT' && rollbackCount === cluster.rollbackCount)
          violate(`the first write of ${key} has failed: ${toClientError(error).message}`);
        throw error;
      });
      return key;
    };
    const read = async (key: string | undefined): Promise<void> => {
      const replica = random.pick(cluster.replicas);
      if (key === undefined) return;
      const page = await attempt(null, () => createApi([replica], cluster.token, true).kv.list.query({ prefix: key }));
      if (page?.entries.length === 0 && log.list().includes(key))
        violate(`a read on ${replica.name} misses the acknowledged key ${key}`);
    };
    return {
      step: () => log.add(() => attempt(null, write)).then(() => read(log.list().at(-1))),
      verify: async () => {
        const { entries } = await until('keys can be read', () =>
          cluster.application.kv.list.query({ prefix: 'log/', limit: 200 }),
        );
        for (const key of log.list())
          if (!entries.some((entry) => entry.key === key)) violate(`the key ${key} is lost`);
        await until('a key can be written', write);
      },
    };
  },
};
