// Runs an in-process replica. A failpoint interrupts a request after its change, before the response is recorded.

import { join } from 'node:path';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { VerifyAuditOutputSchema } from '@quorate/core/audit/chain';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.32.20', 'n0');
});
afterAll(() => replica?.remove());

const createJoinToken = async (key: string) => {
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

describe('a failure between a change and its idempotency record', () => {
  it('completes the request after a restart with the same idempotency key, and writes one audit entry', async () => {
    let shouldFail = true;
    const failpoint = (name: string) => {
      if (name === 'mutation:ran' && shouldFail) throw new Error('injected failure');
    };
    const firstRun = await replica.serve({}, { failpoint });
    expect((await createJoinToken('click-1')).status).toBe(500);
    await firstRun.stop();
    shouldFail = false;
    await replica.serve({}, { failpoint });

    const response = await createJoinToken('click-1');
    const { token } = CreateJoinTokenOutputSchema.parse(response.data);
    expect(await createJoinToken('click-1')).toEqual(response);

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
