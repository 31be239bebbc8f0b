/** Creates and revokes API tokens. A revoked token must never work again, not even after a restore or a recovery. */
import { toClientError } from '@quorate/client/client-error';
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
    // A replica accepts a revoked token until its watch has delivered the revocation (see `access.sim.ts`).
    const rejections = new Set<string>();
    let isHealed = false;
    const tryWrite = async ({ plaintext, token }: (typeof valid)[number], replica = random.pick(cluster.replicas)) => {
      const pair = `${replica.name} ${token.name}`;
      const mustReject = isHealed || rejections.has(pair);
      try {
        await cluster.connect([replica], plaintext).kv.put.mutate({ key: 'stolen', value: token.name });
        if (mustReject) violate(`${replica.name} accepts the revoked ${token.name} again`);
      } catch (error) {
        if (toClientError(error).code === 'UNAUTHENTICATED') rejections.add(pair);
      }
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
        isHealed = true;
        for (const entry of revoked) await tryWrite(entry);
      },
    };
  },
};
