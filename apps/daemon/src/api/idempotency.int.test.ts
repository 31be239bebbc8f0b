import { createHash } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { TRPCError } from '@trpc/server';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { createActiveStore } from '../modules/cluster/virtual-ip/store';
import { createEventsStore } from '../platform/events/store';
import { t } from '../platform/rpc/init';
import { onceMiddleware, recordRefusal } from '../platform/rpc/procedures';
import { appErrorOf } from '../platform/rpc/trpc-error';
import { keys } from '../platform/store/keys';
import { createLossyEtcd } from '../platform/store/testing/lossy-etcd';
import { appRouter } from './router';
import { createRecordingReplica } from './testing/recording-replica';

const NEVER = new AbortController().signal;

let server: TestEtcd;
let second: EtcdClient;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.32.11' });
  second = server.connect();
});
afterAll(async () => {
  second?.close();
  await server?.stop();
});
beforeEach(() => server.clear());

/** What everybody learns of a refusal. */
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'not refused',
    (error: unknown) => (error instanceof TRPCError ? appErrorOf(error) : toAppError(error)).code,
  );
const entries = async (replica: ReturnType<typeof createRecordingReplica>) =>
  (await replica.log.list({ limit: 200 }, NEVER)).entries.map(({ action, result, code, target, actor }) => ({
    action,
    result,
    code,
    target,
    by: actor.name,
  }));
const tokenCount = async (): Promise<number> => (await server.client.range({ prefix: keys.joinTokens })).kvs.length;
/** What was told of it. */
const eventsOf = async (id: string): Promise<string[]> =>
  (await createEventsStore(server.client).page({ limit: 100 })).events.flatMap(({ subject, type }) =>
    subject === id ? [type] : [],
  );
/** Everything that is stored, as one text. */
const everything = async (): Promise<string> =>
  (await server.client.range({ prefix: keys.root })).kvs
    .map(({ key, value }) => `${key} ${new TextDecoder().decode(value)}`)
    .join('\n');
const dies = (): never => {
  throw new Error('the process died here');
};

/** A replica whose changes take the long way, as those of several writes do. */
const createSlowReplica: typeof createRecordingReplica = (etcd, options = {}) =>
  createRecordingReplica(etcd, {
    ...options,
    services: ({ mutations }) => ({
      mutations: { ...mutations, run: (mutation, run) => mutations.run({ ...mutation, isOneWrite: false }, run) },
    }),
  });

describe.each([
  ['of one write', createRecordingReplica],
  ['of several', createSlowReplica],
])('a mutation %s that came in at the address of the cluster', (_way, create) => {
  it('is written under the lease of its replica, and not once that has ended, although the replica does not know yet', async () => {
    const store = createActiveStore(server.client);
    const held = await store.take({ name: 'n1', claim: 'a' }, 60, NEVER);
    if (held === null) throw new Error('nobody else holds it');
    const replica = create(server.client);
    const services = { ...replica.services, active: { ...replica.services.active, fence: () => held.fence } };
    const make = (idempotencyKey: string) =>
      t
        .createCallerFactory(appRouter)(replica.context({ services, idempotencyKey, isAtClusterAddress: true }))
        .joinTokens.create({ kind: 'cluster' });
    await make('first');
    await held.release();
    expect(await codeOf(make('second'))).toBe('NOT_ACTIVE');
    await store.take({ name: 'n2', claim: 'b' }, 60, NEVER);
    const before = await everything();
    expect(await codeOf(make('second'))).toBe('NOT_ACTIVE');
    expect([await tokenCount(), await everything()]).toEqual([1, before]);
  });
});

describe('a mutation whose replica dies between doing and recording', () => {
  it('is completed by another replica with the same key: one token, one answer, one audit entry', async () => {
    const dying = createSlowReplica(server.client, { name: 'n1', failpoint: dies });
    const living = createRecordingReplica(second, { name: 'n2' });
    await expect(dying.as('ada', 'click-1').joinTokens.create({ kind: 'cluster', name: 'rack 1' })).rejects.toThrow();
    expect(await tokenCount()).toBe(1);
    expect(await entries(living)).toEqual([]);

    const answer = await living.as('ada', 'click-1').joinTokens.create({ kind: 'cluster', name: 'rack 1' });
    const again = await createRecordingReplica(server.client, { name: 'n3' })
      .as('ada', 'click-1')
      .joinTokens.create({ kind: 'cluster', name: 'rack 1' });

    expect(again).toEqual(answer);
    expect((await living.services.tokens.list(NEVER)).map(({ id }) => id)).toEqual([answer.token.id]);
    expect(await entries(living)).toEqual([
      { action: 'joinTokens.create', result: 'done', code: null, target: answer.token.id, by: 'ada' },
    ]);
    expect(await living.log.verify(NEVER)).toMatchObject({ ok: true, entries: 1 });
  });

  it('is told as unknown by one of the others after a minute, and a later repeat still completes it', async () => {
    const clock = createFakeClock();
    const otherClock = createFakeClock();
    const dying = createSlowReplica(server.client, { name: 'n1', failpoint: dies });
    const n2 = createRecordingReplica(second, { name: 'n2', clock });
    const n3 = createRecordingReplica(server.client, { name: 'n3', clock: otherClock });
    await expect(dying.as('ada', 'click-2').joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    await expect(dying.as('ada').joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    expect([await n2.sweep(NEVER), await n3.sweep(NEVER)]).toEqual([0, 0]);
    for (const one of [clock, otherClock]) await one.advance(60_000);

    const recorded = await Promise.all([n2.sweep(NEVER), n3.sweep(NEVER)]);
    expect(recorded.reduce((sum, one) => sum + one, 0)).toBe(2);
    expect((await entries(n2)).map(({ result }) => result)).toEqual(['unknown', 'unknown']);

    await n2.as('ada', 'click-2').joinTokens.create({ kind: 'cluster' });
    expect(await tokenCount()).toBe(2);
    expect((await entries(n2)).map(({ result }) => result)).toEqual(['done', 'unknown', 'unknown']);
    for (const one of [clock, otherClock]) await one.advance(120_000);
    expect([await n2.sweep(NEVER), await n3.sweep(NEVER)]).toEqual([0, 0]);
  });
});

describe('a mutation of one write', () => {
  it('leaves nothing when its replica dies before that write, and another one makes it with the same key', async () => {
    const dying = createRecordingReplica(server.client, { name: 'n1', failpoint: dies });
    const living = createRecordingReplica(second, { name: 'n2' });
    await expect(dying.as('ada', 'click-20').joinTokens.create({ kind: 'cluster' })).rejects.toThrow();
    expect(await everything()).toBe('');

    const answer = await living.as('ada', 'click-20').joinTokens.create({ kind: 'cluster' });
    expect(
      await createRecordingReplica(server.client, { name: 'n3' })
        .as('ada', 'click-20')
        .joinTokens.create({ kind: 'cluster' }),
    ).toEqual(answer);
    expect([await tokenCount(), await eventsOf(answer.token.id)]).toEqual([1, ['token.created']]);
    expect(await entries(living)).toEqual([
      { action: 'joinTokens.create', result: 'done', code: null, target: answer.token.id, by: 'ada' },
    ]);
  });

  it('whose answer etcd lost is written once, with one entry and one event, although that entry has its number by then', async () => {
    const reader = createRecordingReplica(second, { name: 'n2' });
    const lossy = createLossyEtcd(
      server.client,
      ['apply-and-lose', 'apply-and-lose'],
      async () => void (await entries(reader)),
    );
    const { token } = await createRecordingReplica(lossy.etcd).as('ada').joinTokens.create({ kind: 'cluster' });
    expect([await tokenCount(), await eventsOf(token.id)]).toEqual([1, ['token.created']]);
    expect(await entries(reader)).toHaveLength(1);
  });

  it('is made by another replica when the first one never heard whether it was written', async () => {
    const cut = createLossyEtcd(server.client, [
      'apply-and-lose',
      ...Array.from({ length: 500 }, () => 'lose' as const),
    ]);
    const other = createRecordingReplica(second, { name: 'n2' });
    const first = createRecordingReplica(cut.etcd, { name: 'n1' })
      .as('ada', 'click-21')
      .joinTokens.create({ kind: 'cluster' });
    const refused = expect(codeOf(first)).resolves.toBe('TIMEOUT');
    await expect.poll(tokenCount, { interval: 5 }).toBe(1);
    const answer = await other.as('ada', 'click-21').joinTokens.create({ kind: 'cluster' });
    await refused;
    expect((await other.services.tokens.list(NEVER)).map(({ id }) => id)).toEqual([answer.token.id]);
    expect([await entries(other), await eventsOf(answer.token.id)]).toMatchObject([
      [{ result: 'done' }],
      ['token.created'],
    ]);
  });

  it('goes the long way when its record changes under it, and is recorded once', async () => {
    const setUp = createRecordingReplica(second, { name: 'n2' });
    const { token } = await setUp.as('ada').joinTokens.create({ kind: 'cluster' });
    expect(await entries(setUp)).toHaveLength(1);
    let isFirst = true;
    const racing = createRecordingReplica(server.client, {
      services: ({ tokens }) => ({
        tokens: {
          ...tokens,
          revoke: async (id, change) => {
            const revoked = await tokens.revoke(id, change);
            if (isFirst)
              await setUp.services.tokens.revoke(id, { ...change, once: { ...change.once, together: undefined } });
            isFirst = false;
            return revoked;
          },
        },
      }),
    });
    await expect(racing.as('bob').joinTokens.revoke({ id: token.id })).resolves.toMatchObject({
      token: { state: 'revoked' },
    });
    expect((await eventsOf(token.id)).toSorted()).toEqual(['token.created', 'token.revoked']);
    expect(await entries(setUp)).toMatchObject([
      { action: 'joinTokens.revoke', result: 'done', by: 'bob' },
      { action: 'joinTokens.create' },
    ]);
  });
});

describe('an idempotency key', () => {
  it('asked for at the same moment on two replicas, and twice on one, happens once', async () => {
    const n1 = createRecordingReplica(server.client, { name: 'n1' });
    const n2 = createRecordingReplica(second, { name: 'n2' });
    const create = (replica: typeof n1) => replica.as('ada', 'click-3').joinTokens.create({ kind: 'cluster' });
    const answers = await Promise.all([create(n1), create(n2), create(n1), create(n2)]);
    for (const answer of answers) expect(answer).toEqual(answers[0]);
    expect(await tokenCount()).toBe(1);
    expect(await entries(n1)).toHaveLength(1);
  });

  it('of another request is refused, and belongs to its owner alone', async () => {
    const replica = createRecordingReplica(server.client);
    const first = await replica.as('ada', 'click-4').joinTokens.create({ kind: 'cluster' });
    expect(await codeOf(replica.as('ada', 'click-4').joinTokens.create({ kind: 'cluster', maxUses: 2 }))).toBe(
      'IDEMPOTENCY_MISMATCH',
    );
    expect(await codeOf(replica.as('ada', 'click-4').joinTokens.revoke({ id: first.token.id }))).toBe(
      'IDEMPOTENCY_MISMATCH',
    );
    const bobs = await replica.as('bob', 'click-4').joinTokens.create({ kind: 'cluster' });
    expect(bobs.token.id).not.toBe(first.token.id);
    expect(await entries(replica)).toHaveLength(2);
  });

  it('leaves nothing in the store by which a password in its request could be guessed', async () => {
    const input = { kind: 'cluster', name: 'correct horse' } as const;
    await createRecordingReplica(server.client).as('ada', 'click-8').joinTokens.create(input);
    const text = canonicalJson({ procedure: 'joinTokens.create', input });
    const guess = createHash('sha256').update(text).digest('hex');
    expect(await everything()).not.toContain(guess);
  });

  it('gives the first answer although the record changed since', async () => {
    const replica = createRecordingReplica(server.client);
    const first = await replica.as('ada', 'click-5').joinTokens.create({ kind: 'cluster' });
    await replica.as('ada').joinTokens.revoke({ id: first.token.id });
    expect(await replica.as('ada', 'click-5').joinTokens.create({ kind: 'cluster' })).toEqual(first);
  });

  it('gives a final refusal again, and tries again after a passing one', async () => {
    let calls = 0;
    const failures = ['NO_QUORUM', 'MEMBER_REMOVE_UNSAFE'] as const;
    const replica = createRecordingReplica(server.client, {
      services: ({ cluster }) => ({
        cluster: {
          ...cluster,
          removeMember: async ({ id }) => {
            const code = failures[calls];
            calls += 1;
            if (code !== undefined) throw new AppError(code, { message: 'not now' });
            throw new AppError('MEMBER_REMOVED', { message: id });
          },
        },
      }),
    });
    const remove = () => codeOf(replica.as('ada', 'click-6').cluster.removeMember({ id: '6e31', force: false }));
    expect([await remove(), await remove()]).toEqual(['NO_QUORUM', 'MEMBER_REMOVE_UNSAFE']);
    const revoke = () => codeOf(replica.as('ada', 'click-7').joinTokens.revoke({ id: 'nosuchtoke' }));
    expect([await revoke(), await revoke()]).toEqual(['NOT_FOUND', 'NOT_FOUND']);
    expect((await entries(replica)).map(({ result, code }) => [result, code])).toEqual([
      ['refused', 'NOT_FOUND'],
      ['refused', 'MEMBER_REMOVE_UNSAFE'],
      ['failed', 'NO_QUORUM'],
    ]);
  });

  it('does not say "not applied" when a change that had started fails at one of its writes', async () => {
    const removeMember = () =>
      Promise.reject(
        new AppError('NO_QUORUM', { message: 'the second write failed', data: { outcome: 'not-applied' } }),
      );
    const replica = createRecordingReplica(server.client, {
      services: ({ cluster }) => ({ cluster: { ...cluster, removeMember } }),
    });
    await expect(
      replica.as('ada', 'click-partial').cluster.removeMember({ id: '6e31', force: false }),
    ).rejects.toMatchObject({
      cause: { code: 'NO_QUORUM', data: { outcome: 'unknown' } },
    });
  });

  it('of a removal that an earlier try made answers what is true now', async () => {
    const gone = createRecordingReplica(server.client, {
      failpoint: dies,
    });
    const after = createRecordingReplica(second, {
      services: ({ cluster }) => ({
        cluster: {
          ...cluster,
          removeMember: async ({ id }) => {
            throw new AppError('MEMBER_NOT_FOUND', { message: id });
          },
        },
      }),
    });
    await expect(gone.as('ada', 'click-8').cluster.removeMember({ id: '6e32', force: false })).rejects.toThrow();
    expect(await after.as('ada', 'click-8').cluster.removeMember({ id: '6e32', force: false })).toMatchObject({
      removedId: '6e32',
    });
    expect(await codeOf(after.as('ada', 'click-9').cluster.removeMember({ id: '6e32', force: false }))).toBe(
      'MEMBER_NOT_FOUND',
    );
  });

  it('needs the cluster key; a change without one does not', async () => {
    const replica = createRecordingReplica(server.client, { clusterKey: () => null });
    expect(await codeOf(replica.as('ada', 'click-10').joinTokens.create({ kind: 'cluster' }))).toBe('CA_KEY_MISSING');
    await replica.as('ada').joinTokens.create({ kind: 'cluster' });
    expect(await entries(replica)).toHaveLength(1);
  });
});

describe('what is stored of a mutation', () => {
  it('never holds what its answer shows once', async () => {
    const replica = createRecordingReplica(server.client);
    const { plaintext, invitation } = await replica
      .as('ada', 'click-11')
      .joinTokens.create({ kind: 'cluster', name: plaintextLike });
    // Somebody mistakes the token for its id.
    expect(await codeOf(replica.as('ada', 'click-14').joinTokens.revoke({ id: plaintext.slice(0, 60) }))).toBe(
      'NOT_FOUND',
    );
    const stored = await everything();
    for (const secret of [
      plaintext,
      plaintext.slice(-40),
      plaintext.slice(20, 60),
      invitation,
      invitation.slice(10, 60),
    ])
      expect(stored).not.toContain(secret);
    expect(stored.split('\n').find((line) => line.startsWith(keys.audit))).not.toContain(plaintextLike);
  });

  it('is nothing when the input was never understood', async () => {
    const replica = createRecordingReplica(server.client);
    expect(await codeOf(replica.as('ada', 'click-12').joinTokens.create({ kind: 'cluster', maxUses: 0 }))).toBe(
      'INVALID_INPUT',
    );
    expect(await everything()).not.toContain('joinTokens.create');
    await expect(
      replica.as('ada', 'click-12').joinTokens.create({ kind: 'cluster', maxUses: 1 }),
    ).resolves.toBeDefined();
  });

  it.each([
    ['none beside its own when it is one write', createRecordingReplica, 1],
    ['two beside its own when it is several', createSlowReplica, 3],
  ])('costs transactions: %s, with a key and without', async (_title, createReplica, expected) => {
    // By what they write: a busy machine may get a second copy of one.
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

/** Somebody pastes a token where a name belongs. */
const plaintextLike = 'qrt_join_abcdefghij_abcdefgh';

describe('a procedure that is open to everybody', () => {
  const router = t.router({
    signIn: t.procedure
      .use(onceMiddleware)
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

  it('is recorded with the name of who signed in, never with the password', async () => {
    const replica = createRecordingReplica(server.client);
    await signIn(replica, 'right');
    await signIn(replica, 'right');
    expect(await codeOf(signIn(replica, 'wrong'))).toBe('SIGN_IN_REFUSED');
    const { entries: found } = await replica.log.list({ limit: 10 }, NEVER);
    expect(found.map(({ actor, from, result, input }) => [actor.kind, actor.name, from, result, input])).toEqual([
      ['anonymous', 'ada', '10.9.8.7', 'refused', '{"userName":"ada","password":"[redacted]"}'],
      ['anonymous', 'ada', '10.9.8.7', 'done', '{"userName":"ada","password":"[redacted]"}'],
      ['anonymous', 'ada', '10.9.8.7', 'done', '{"userName":"ada","password":"[redacted]"}'],
    ]);
  });

  it('does not let a stranger fill the log', async () => {
    const replica = createRecordingReplica(server.client);
    for (let attempt = 0; attempt < 60; attempt += 1) await codeOf(signIn(replica, 'wrong'));
    expect(await entries(replica)).toHaveLength(10);
  });
});

describe('a caller whose role does not allow a mutation', () => {
  it('is recorded by name', async () => {
    const replica = createRecordingReplica(server.client);
    const error = new AppError('FORBIDDEN', { message: 'viewers change nothing' });
    await recordRefusal(replica.context(), {
      path: 'joinTokens.create',
      rawInput: async () => ({ kind: 'cluster' }),
      error,
    });
    expect(await entries(replica)).toEqual([
      { action: 'joinTokens.create', result: 'refused', code: 'FORBIDDEN', target: '', by: 'ada' },
    ]);
  });
});
