// Tests idempotency keys and audit logging of mutations through the API router. Several in-process replicas share one
// real etcd, and a failpoint simulates a crash.

import { createHash } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { TRPCError } from '@trpc/server';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createVirtualIpStore } from '../modules/cluster/virtual-ip/store';
import { createEventsStore } from '../platform/events/store';
import { t } from '../platform/rpc/init';
import { auditAccessDenied, mutationMiddleware } from '../platform/rpc/mutation-middleware';
import type { ApiServices } from '../platform/rpc/services';
import { fromTrpcError } from '../platform/rpc/trpc-error';
import { keys, keysForAudit } from '../platform/store/keys';
import { createLossyEtcd } from '../platform/store/testing/lossy-etcd';
import { appRouter } from './router';
import { createRecordingReplica } from './testing/recording-replica';

const NEVER = new AbortController().signal;

let server: ServiceEtcd;
let secondClient: EtcdClient;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.32.11' });
  secondClient = server.connect();
});
afterAll(async () => {
  secondClient?.close();
  await server?.stop();
});
beforeEach(() => server.clear());

/** Resolves to the error code that a client would receive for a call. */
const getErrorCode = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'not rejected',
    (error: unknown) => (error instanceof TRPCError ? fromTrpcError(error) : toAppError(error)).code,
  );
/** Returns the main fields of the audit log's entries, newest first. */
const listAuditEntries = async (replica: ReturnType<typeof createRecordingReplica>) =>
  (await replica.log.list({ limit: 200 }, NEVER)).entries.map(({ action, result, code, target, actor }) => ({
    action,
    result,
    code,
    target,
    by: actor.name,
  }));
const tokenCount = async (): Promise<number> => (await server.client.range({ prefix: keys.joinTokens })).kvs.length;
/** Returns the types of the events about a subject. */
const listEventTypes = async (id: string): Promise<string[]> =>
  (await createEventsStore(server.client).page({ limit: 100 })).events.flatMap(({ subject, type }) =>
    subject === id ? [type] : [],
  );
/** Returns all keys and values in etcd as one string. */
const dumpStore = async (): Promise<string> =>
  (await server.client.range({ prefix: keys.root })).kvs
    .map(({ key, value }) => `${key} ${new TextDecoder().decode(value)}`)
    .join('\n');
const crash = (): never => {
  throw new Error('the process died here');
};

const quorum = {
  voters: 1,
  needed: 1,
  reachable: 1,
  hasQuorum: true,
  toleranceNominal: 0,
  toleranceNow: 0,
  summary: '',
};
const members = () => ({ members: [], quorum });

/** Creates a replica that runs every mutation on the multi-write path, even if a single write would be enough. */
const createMultiWriteReplica: typeof createRecordingReplica = (etcd, options = {}) =>
  createRecordingReplica(etcd, {
    ...options,
    services: ({ mutations }) => ({
      mutations: { ...mutations, run: (mutation, run) => mutations.run({ ...mutation, isOneWrite: false }, run) },
    }),
  });

describe.each([
  ['one write', createRecordingReplica],
  ['several writes', createMultiWriteReplica],
])('a mutation with %s that arrives at the virtual IP', (_title, create) => {
  it('is rejected once the lease on the virtual IP has ended, even before the replica notices', async () => {
    const store = createVirtualIpStore(server.client);
    const lease = await store.tryAcquire({ name: 'n1', claim: 'a' }, 60, NEVER);
    if (lease === null) throw new Error('failed to acquire the virtual IP lease');
    const replica = create(server.client);
    const services = { ...replica.services, active: { ...replica.services.active, fence: () => lease.fence } };
    const createToken = (idempotencyKey: string) =>
      t
        .createCallerFactory(appRouter)(replica.context({ services, idempotencyKey, isAtClusterAddress: true }))
        .joinTokens.create({ kind: 'cluster' });
    await createToken('first');
    await lease.release();
    expect(await getErrorCode(createToken('second'))).toBe('NOT_ACTIVE');
    await store.tryAcquire({ name: 'n2', claim: 'b' }, 60, NEVER);
    const before = await dumpStore();
    expect(await getErrorCode(createToken('second'))).toBe('NOT_ACTIVE');
    expect([await tokenCount(), await dumpStore()]).toEqual([1, before]);
  });
});

it.each([
  ['one write', createRecordingReplica],
  ['several writes', createMultiWriteReplica],
])('a mutation with %s gets a new ID if its key is reused after the response expired', async (_title, create) => {
  const caller = create(server.client).as('ada', 'nightly-build');
  const first = await caller.joinTokens.create({ kind: 'cluster' });
  const { kvs } = await server.client.range({ prefix: `${keys.root}responses/` });
  await server.client.txn({ compares: [], then: kvs.map(({ key }) => ({ kind: 'delete', key })) });
  const second = await caller.joinTokens.create({ kind: 'cluster' });
  expect(second.token.id).not.toBe(first.token.id);
  expect(await tokenCount()).toBe(2);
});

describe('a mutation whose replica crashes before recording the result', () => {
  it('is completed by a retry on another replica, with one token, one response and one audit entry', async () => {
    const crashing = createMultiWriteReplica(server.client, { name: 'n1', failpoint: crash });
    const survivor = createRecordingReplica(secondClient, { name: 'n2' });
    await expect(
      crashing.as('ada', 'click-1').joinTokens.create({ kind: 'cluster', name: 'rack 1' }),
    ).rejects.toThrow();
    expect(await tokenCount()).toBe(1);
    expect(await listAuditEntries(survivor)).toEqual([]);

    const response = await survivor.as('ada', 'click-1').joinTokens.create({ kind: 'cluster', name: 'rack 1' });
    const replayed = await createRecordingReplica(server.client, { name: 'n3' })
      .as('ada', 'click-1')
      .joinTokens.create({ kind: 'cluster', name: 'rack 1' });

    expect(replayed).toEqual(response);
    expect((await survivor.services.tokens.list(NEVER)).map(({ id }) => id)).toEqual([response.token.id]);
    expect(await listAuditEntries(survivor)).toEqual([
      { action: 'joinTokens.create', result: 'done', code: null, target: response.token.id, by: 'ada' },
    ]);
    expect(await survivor.log.verify(NEVER)).toMatchObject({ ok: true, entries: 1 });
  });

  it('gives a retry the receipt of the first attempt, which expires with the mutation', async () => {
    const found: unknown[] = [];
    const withReceipt = (options: Parameters<typeof createRecordingReplica>[1]) => {
      const { run } = createMultiWriteReplica(server.client, options).services.mutations;
      const runWithReceipt: typeof run = (mutation, handler) =>
        run(mutation, async (scope) => {
          const { receipts } = scope.idempotency;
          found.push(await receipts?.find('a', NEVER));
          await server.client.txn({ compares: [], then: receipts ? [receipts.put('a', { step: 1 })] : [] });
          return handler(scope);
        });
      const services = ({ mutations }: ApiServices) => ({ mutations: { ...mutations, run: runWithReceipt } });
      return createRecordingReplica(server.client, { services }).as('ada', 'click-1');
    };
    await expect(withReceipt({ failpoint: crash }).joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    await withReceipt({}).joinTokens.create({ kind: 'cluster' });
    expect(found).toEqual([undefined, { step: 1 }]);
    expect((await server.client.get(keys.receipt('a')))?.lease).toBeGreaterThan(0n);
  });

  it('is audited as unknown by another replica after a minute, and a later retry still completes it', async () => {
    const clock = createFakeClock();
    const otherClock = createFakeClock();
    const crashing = createMultiWriteReplica(server.client, { name: 'n1', failpoint: crash });
    const n2 = createRecordingReplica(secondClient, { name: 'n2', clock });
    const n3 = createRecordingReplica(server.client, { name: 'n3', clock: otherClock });
    await expect(crashing.as('ada', 'click-2').joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    await expect(crashing.as('ada').joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    expect([await n2.sweep(NEVER), await n3.sweep(NEVER)]).toEqual([0, 0]);
    for (const fakeClock of [clock, otherClock]) await fakeClock.advance(60_000);

    const recorded = await Promise.all([n2.sweep(NEVER), n3.sweep(NEVER)]);
    expect(recorded.reduce((sum, count) => sum + count, 0)).toBe(2);
    expect((await listAuditEntries(n2)).map(({ result }) => result)).toEqual(['unknown', 'unknown']);

    await n2.as('ada', 'click-2').joinTokens.create({ kind: 'cluster' });
    expect(await tokenCount()).toBe(2);
    expect((await listAuditEntries(n2)).map(({ result }) => result)).toEqual(['done', 'unknown', 'unknown']);
    for (const fakeClock of [clock, otherClock]) await fakeClock.advance(120_000);
    expect([await n2.sweep(NEVER), await n3.sweep(NEVER)]).toEqual([0, 0]);
  });
});

describe('a single-write mutation', () => {
  it('stores nothing if the replica crashes before the write, and succeeds on a retry at another replica', async () => {
    const crashing = createRecordingReplica(server.client, { name: 'n1', failpoint: crash });
    const survivor = createRecordingReplica(secondClient, { name: 'n2' });
    await expect(crashing.as('ada', 'click-20').joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    expect(await dumpStore()).toBe('');

    const response = await survivor.as('ada', 'click-20').joinTokens.create({ kind: 'cluster' });
    expect(
      await createRecordingReplica(server.client, { name: 'n3' })
        .as('ada', 'click-20')
        .joinTokens.create({ kind: 'cluster' }),
    ).toEqual(response);
    expect([await tokenCount(), await listEventTypes(response.token.id)]).toEqual([1, ['token.created']]);
    expect(await listAuditEntries(survivor)).toEqual([
      { action: 'joinTokens.create', result: 'done', code: null, target: response.token.id, by: 'ada' },
    ]);
  });

  it('is applied once if the etcd response is lost, even if its audit entry has been numbered before the retry', async () => {
    const reader = createRecordingReplica(secondClient, { name: 'n2' });
    const lossy = createLossyEtcd(
      server.client,
      ['apply-and-lose', 'apply-and-lose'],
      async () => void (await listAuditEntries(reader)),
    );
    const { token } = await createRecordingReplica(lossy.etcd).as('ada').joinTokens.create({ kind: 'cluster' });
    expect([await tokenCount(), await listEventTypes(token.id)]).toEqual([1, ['token.created']]);
    expect(await listAuditEntries(reader)).toHaveLength(1);
  });

  it('returns the stored response on another replica if the first replica never learned the outcome', async () => {
    const partitioned = createLossyEtcd(server.client, [
      'apply-and-lose',
      ...Array.from({ length: 500 }, () => 'lose' as const),
    ]);
    const other = createRecordingReplica(secondClient, { name: 'n2' });
    const first = createRecordingReplica(partitioned.etcd, { name: 'n1' })
      .as('ada', 'click-21')
      .joinTokens.create({ kind: 'cluster' });
    const timedOut = expect(getErrorCode(first)).resolves.toBe('TIMEOUT');
    await expect.poll(tokenCount, { interval: 5 }).toBe(1);
    const response = await other.as('ada', 'click-21').joinTokens.create({ kind: 'cluster' });
    await timedOut;
    expect((await other.services.tokens.list(NEVER)).map(({ id }) => id)).toEqual([response.token.id]);
    expect([await listAuditEntries(other), await listEventTypes(response.token.id)]).toMatchObject([
      [{ result: 'done' }],
      ['token.created'],
    ]);
  });

  it('falls back to the multi-write path if its record changes concurrently, and is audited once', async () => {
    const setUp = createRecordingReplica(secondClient, { name: 'n2' });
    const { token } = await setUp.as('ada').joinTokens.create({ kind: 'cluster' });
    expect(await listAuditEntries(setUp)).toHaveLength(1);
    let isFirst = true;
    const racing = createRecordingReplica(server.client, {
      services: ({ tokens }) => ({
        tokens: {
          ...tokens,
          revoke: async (id, mutation) => {
            const revoked = await tokens.revoke(id, mutation);
            if (isFirst)
              await setUp.services.tokens.revoke(id, {
                ...mutation,
                idempotency: { ...mutation.idempotency, deferTxn: undefined },
              });
            isFirst = false;
            return revoked;
          },
        },
      }),
    });
    await expect(racing.as('bob').joinTokens.revoke({ id: token.id })).resolves.toMatchObject({
      token: { state: 'revoked' },
    });
    expect((await listEventTypes(token.id)).toSorted()).toEqual(['token.created', 'token.revoked']);
    expect(await listAuditEntries(setUp)).toMatchObject([
      { action: 'joinTokens.revoke', result: 'done', by: 'bob' },
      { action: 'joinTokens.create' },
    ]);
  });
});

describe('an idempotency key', () => {
  it('applies a mutation once when it is sent concurrently to the same and to different replicas', async () => {
    const n1 = createRecordingReplica(server.client, { name: 'n1' });
    const n2 = createRecordingReplica(secondClient, { name: 'n2' });
    const create = (replica: typeof n1) => replica.as('ada', 'click-3').joinTokens.create({ kind: 'cluster' });
    const responses = await Promise.all([create(n1), create(n2), create(n1), create(n2)]);
    for (const response of responses) expect(response).toEqual(responses[0]);
    expect(await tokenCount()).toBe(1);
    expect(await listAuditEntries(n1)).toHaveLength(1);
  });

  it('is rejected for a different request, and is scoped to its user', async () => {
    const replica = createRecordingReplica(server.client);
    const first = await replica.as('ada', 'click-4').joinTokens.create({ kind: 'cluster' });
    expect(await getErrorCode(replica.as('ada', 'click-4').joinTokens.create({ kind: 'cluster', maxUses: 2 }))).toBe(
      'IDEMPOTENCY_MISMATCH',
    );
    expect(await getErrorCode(replica.as('ada', 'click-4').joinTokens.revoke({ id: first.token.id }))).toBe(
      'IDEMPOTENCY_MISMATCH',
    );
    const bobs = await replica.as('bob', 'click-4').joinTokens.create({ kind: 'cluster' });
    expect(bobs.token.id).not.toBe(first.token.id);
    expect(await listAuditEntries(replica)).toHaveLength(2);
  });

  it('stores no plain hash of the request that could be used to guess a password', async () => {
    const input = { kind: 'cluster', name: 'correct horse' } as const;
    await createRecordingReplica(server.client).as('ada', 'click-8').joinTokens.create(input);
    const text = canonicalJson({ procedure: 'joinTokens.create', input });
    const guess = createHash('sha256').update(text).digest('hex');
    expect(await dumpStore()).not.toContain(guess);
  });

  it('returns the original response after the record has changed', async () => {
    const replica = createRecordingReplica(server.client);
    const first = await replica.as('ada', 'click-5').joinTokens.create({ kind: 'cluster' });
    await replica.as('ada').joinTokens.revoke({ id: first.token.id });
    expect(await replica.as('ada', 'click-5').joinTokens.create({ kind: 'cluster' })).toEqual(first);
  });

  it('replays a permanent error, and retries after a transient one', async () => {
    let calls = 0;
    const failures = ['NO_QUORUM', 'MEMBER_REMOVE_UNSAFE'] as const;
    const replica = createRecordingReplica(server.client, {
      services: () => ({
        cluster: {
          members,
          removeMember: async ({ id }) => {
            const code = failures[calls];
            calls += 1;
            if (code !== undefined) throw new AppError(code, { message: 'not now' });
            throw new AppError('MEMBER_REMOVED', { message: id });
          },
        },
      }),
    });
    const remove = () => getErrorCode(replica.as('ada', 'click-6').cluster.removeMember({ id: '6e31', force: false }));
    expect([await remove(), await remove()]).toEqual(['NO_QUORUM', 'MEMBER_REMOVE_UNSAFE']);
    const revoke = () => getErrorCode(replica.as('ada', 'click-7').joinTokens.revoke({ id: 'nosuchtoke' }));
    expect([await revoke(), await revoke()]).toEqual(['NOT_FOUND', 'NOT_FOUND']);
    expect((await listAuditEntries(replica)).map(({ result, code }) => [result, code])).toEqual([
      ['refused', 'NOT_FOUND'],
      ['refused', 'MEMBER_REMOVE_UNSAFE'],
      ['failed', 'NO_QUORUM'],
    ]);
  });

  it('does not report "not applied" if a write fails after the mutation has started', async () => {
    const removeMember = () =>
      Promise.reject(
        new AppError('NO_QUORUM', { message: 'the second write failed', data: { outcome: 'not-applied' } }),
      );
    const replica = createRecordingReplica(server.client, {
      services: () => ({ cluster: { members, removeMember } }),
    });
    await expect(
      replica.as('ada', 'click-partial').cluster.removeMember({ id: '6e31', force: false }),
    ).rejects.toMatchObject({
      cause: { code: 'NO_QUORUM', data: { outcome: 'unknown' } },
    });
  });

  it('succeeds on retry if the first attempt had already removed the member', async () => {
    const removed = { removedId: '6e32', before: quorum, after: quorum, revokedCertificates: 0 };
    const crashing = createRecordingReplica(server.client, {
      failpoint: crash,
      services: () => ({ cluster: { members, removeMember: async () => removed } }),
    });
    const survivor = createRecordingReplica(secondClient, {
      services: () => ({
        cluster: {
          members,
          removeMember: async ({ id }) => {
            throw new AppError('MEMBER_NOT_FOUND', { message: id });
          },
        },
      }),
    });
    await expect(crashing.as('ada', 'click-8').cluster.removeMember({ id: '6e32', force: false })).rejects.toThrow();
    expect(await survivor.as('ada', 'click-8').cluster.removeMember({ id: '6e32', force: false })).toMatchObject({
      removedId: '6e32',
    });
    expect(await getErrorCode(survivor.as('ada', 'click-9').cluster.removeMember({ id: '6e32', force: false }))).toBe(
      'MEMBER_NOT_FOUND',
    );
  });

  it('requires the cluster key, unlike a mutation without an idempotency key', async () => {
    const replica = createRecordingReplica(server.client, { clusterKey: () => null });
    expect(await getErrorCode(replica.as('ada', 'click-10').joinTokens.create({ kind: 'cluster' }))).toBe(
      'CA_KEY_MISSING',
    );
    await replica.as('ada').joinTokens.create({ kind: 'cluster' });
    expect(await listAuditEntries(replica)).toHaveLength(1);
  });
});

describe('the stored record of a mutation', () => {
  it('never contains a secret from the response', async () => {
    const replica = createRecordingReplica(server.client);
    const { plaintext, invitation } = await replica
      .as('ada', 'click-11')
      .joinTokens.create({ kind: 'cluster', name: tokenLikeName });
    // The user passes the token instead of its ID by mistake.
    expect(await getErrorCode(replica.as('ada', 'click-14').joinTokens.revoke({ id: plaintext.slice(0, 60) }))).toBe(
      'NOT_FOUND',
    );
    const stored = await dumpStore();
    for (const secret of [
      plaintext,
      plaintext.slice(-40),
      plaintext.slice(20, 60),
      invitation,
      invitation.slice(10, 60),
    ])
      expect(stored).not.toContain(secret);
    expect(stored.split('\n').find((line) => line.startsWith(keysForAudit('security').entries))).not.toContain(
      tokenLikeName,
    );
  });

  it('is not written if the input is invalid', async () => {
    const replica = createRecordingReplica(server.client);
    expect(await getErrorCode(replica.as('ada', 'click-12').joinTokens.create({ kind: 'cluster', maxUses: 0 }))).toBe(
      'INVALID_INPUT',
    );
    expect(await dumpStore()).not.toContain('joinTokens.create');
    await expect(
      replica.as('ada', 'click-12').joinTokens.create({ kind: 'cluster', maxUses: 1 }),
    ).resolves.toBeDefined();
  });

  it.each([
    ['one transaction on the single-write path', createRecordingReplica, 1],
    ['three transactions on the multi-write path', createMultiWriteReplica, 3],
  ])('takes %s, with or without an idempotency key', async (_title, createReplica, expected) => {
    // Count distinct write lists, because a slow host can cause a transaction to be sent twice.
    const txns = new Set<unknown>();
    const counting: EtcdClient = {
      ...server.client,
      txn: (txn, call) => {
        txns.add(txn.then);
        return server.client.txn(txn, call);
      },
    };
    const replica = createReplica(counting);
    await replica.as('ada').joinTokens.create({ kind: 'cluster' });
    for (const key of [null, 'click-13']) {
      txns.clear();
      await replica.as('ada', key).joinTokens.create({ kind: 'cluster' });
      expect(txns.size).toBe(expected);
    }
  });
});

/** A value that looks like a token, as if a user had pasted one into a name field. */
const tokenLikeName = 'qrt_join_abcdefghij_abcdefgh';

describe('a procedure that needs no authentication', () => {
  const router = t.router({
    signIn: t.procedure
      .use(mutationMiddleware)
      .meta({
        rest: { method: 'POST', path: '/v1/session', status: 200, summary: 'Sign in', tag: 'audit' },
        record: 'audit-only',
      })
      .input(z.object({ userName: z.string(), password: z.string() }))
      .output(z.object({ user: z.object({ userName: z.string() }) }))
      .mutation(({ input }) => {
        if (input.password !== 'right') throw new AppError('SIGN_IN_REFUSED', { message: 'no' });
        return { user: { userName: input.userName } };
      }),
  });
  const signIn = (replica: ReturnType<typeof createRecordingReplica>, password: string) =>
    t
      .createCallerFactory(router)(replica.context({ actor: null, from: '10.9.8.7', idempotencyKey: 'shared' }))
      .signIn({ userName: 'ada', password });

  it('is audited with the username but never the password', async () => {
    const replica = createRecordingReplica(server.client);
    await signIn(replica, 'right');
    await signIn(replica, 'right');
    expect(await getErrorCode(signIn(replica, 'wrong'))).toBe('SIGN_IN_REFUSED');
    const { entries: found } = await replica.log.list({ limit: 10 }, NEVER);
    expect(found.map(({ actor, from, result, input }) => [actor.kind, actor.name, from, result, input])).toEqual([
      ['anonymous', 'ada', '10.9.8.7', 'refused', '{"userName":"ada","password":"[redacted]"}'],
      ['anonymous', 'ada', '10.9.8.7', 'done', '{"userName":"ada","password":"[redacted]"}'],
      ['anonymous', 'ada', '10.9.8.7', 'done', '{"userName":"ada","password":"[redacted]"}'],
    ]);
  });

  it('limits the number of audit entries that an unauthenticated client can cause', async () => {
    const replica = createRecordingReplica(server.client);
    for (let attempt = 0; attempt < 60; attempt += 1) await getErrorCode(signIn(replica, 'wrong'));
    expect(await listAuditEntries(replica)).toHaveLength(10);
  });
});

describe("a mutation that the caller's role does not allow", () => {
  it("is audited with the caller's name", async () => {
    const replica = createRecordingReplica(server.client);
    const error = new AppError('FORBIDDEN', { message: 'viewers change nothing' });
    await auditAccessDenied(replica.context(), {
      path: 'joinTokens.create',
      rawInput: async () => ({ kind: 'cluster' }),
      error,
    });
    expect(await listAuditEntries(replica)).toEqual([
      { action: 'joinTokens.create', result: 'refused', code: 'FORBIDDEN', target: '', by: 'ada' },
    ]);
  });
});
