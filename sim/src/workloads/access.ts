/** Creates and revokes API tokens. A revoked token must never work again, not even after a restore or a recovery. */
import { SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, type Workload } from './workload';

/** These tokens are in every backup, so a restore would return them. */
const INITIAL_TOKENS = 4;

export const access: Workload = {
  name: 'access',
  everyMs: 15 * SECOND,
  start: async (cluster, random) => {
    let count = 0;
    const create = () => cluster.api.access.tokens.create.mutate({ name: `token-${++count}`, role: 'operator' });
    const valid: Awaited<ReturnType<typeof create>>[] = [];
    while (valid.length < INITIAL_TOKENS) valid.push(await create());
    const revoked: typeof valid = [];
    const tryWrite = async ({ plaintext, token }: (typeof valid)[number], replica = random.pick(cluster.replicas)) => {
      const write = () => cluster.connect([replica], plaintext).kv.put.mutate({ key: 'stolen', value: token.name });
      if (await attempt(null, write)) violate(`${replica.name} accepts the revoked ${token.name}`);
    };
    const revoke = async (entry: (typeof valid)[number]): Promise<void> => {
      const { id, name } = entry.token;
      if (await attempt(`revokes ${name}`, () => cluster.api.access.tokens.revoke.mutate({ id }))) revoked.push(entry);
    };
    return {
      step: async () => {
        const created = await attempt(null, create);
        if (created !== null) valid.push(created);
        for (const entry of valid.splice(Math.floor(random.next() * valid.length), 1)) await revoke(entry);
        for (const entry of revoked.length > 0 ? [random.pick(revoked), ...revoked.slice(-1)] : [])
          await Promise.all(cluster.replicas.map((replica) => tryWrite(entry, replica)));
      },
      verify: async () => {
        const { plaintext } = await until('a token can be created', create);
        await until('a new token works', () => cluster.connect(undefined, plaintext).kv.list.query({ limit: 1 }));
        for (const entry of revoked) await tryWrite(entry);
      },
    };
  },
};
