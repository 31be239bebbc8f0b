import { join } from 'node:path';
import { ListAuditOutputSchema, VerifyAuditOutputSchema } from '@quorate/core/api/audit';
import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.32.20', 'n0');
});
afterAll(() => replica?.remove());

const create = async (key: string) => {
  const { status, json } = await requestJson({
    method: 'POST',
    url: 'http://localhost/trpc/joinTokens.create',
    socketPath: join(replica.dataDir, 's'),
    headers: { 'idempotency-key': key },
    body: { kind: 'cluster', name: 'rack 7' },
    signal: AbortSignal.timeout(10_000),
    timeoutMs: 10_000,
  });
  return { status, data: (json as { result?: { data: unknown } }).result?.data };
};

describe('a replica that fails between a change and its record', () => {
  it('completes the change after a restart, for the same key, and its audit log tells it once', async () => {
    let isBroken = true;
    const failpoint = (name: string) => {
      if (name === 'once:ran' && isBroken) throw new Error('it failed here');
    };
    const first = await replica.serve({}, { failpoint });
    expect((await create('click-1')).status).toBe(500);
    await first.stop();
    isBroken = false;
    await replica.serve({}, { failpoint });

    const answer = await create('click-1');
    const { token } = CreateJoinTokenOutputSchema.parse(answer.data);
    expect(await create('click-1')).toEqual(answer);

    const { tokens } = ListJoinTokensOutputSchema.parse(await replica.call('query', 'joinTokens.list', {}));
    expect(tokens.map(({ id }) => id)).toEqual([token.id]);
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', {}));
    expect(entries).toMatchObject([
      { seq: 1, action: 'joinTokens.create', target: token.id, result: 'done', replica: 'n0', from: 'admin-socket' },
    ]);
    expect(VerifyAuditOutputSchema.parse(await replica.call('mutation', 'audit.verify'))).toMatchObject({
      ok: true,
      entries: 1,
    });
  });
});
