// Tests the group commits of the key-value store through the API router, with several replicas on one real etcd.

import type { KvMessage } from '@quorate/core/api/kv';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createKvService } from '../modules/data/kv/service';
import { fromTrpcError } from '../platform/rpc/trpc-error';
import { keys, keysForKind } from '../platform/store/keys';
import { createLossyEtcd } from '../platform/store/testing/lossy-etcd';
import { createRecordingReplica, type RecordingReplica } from './testing/recording-replica';

const stopping = new AbortController();
let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.132.2' });
});
afterAll(() => {
  stopping.abort();
  return server?.stop();
});

type Options = { readonly etcd?: EtcdClient; readonly admit?: () => Promise<void> };

/** `etcd` is the client of the key-value store. The other services always use the real one. */
const createReplica = (name: string, { etcd = server.client, admit = async () => undefined }: Options = {}) => {
  const context = {
    etcd,
    clock: systemClock,
    config: { kv: { quota_bytes: 8_000_000 } },
    observer: { feed: { get: () => ({ quorum: { hasQuorum: true } }) } },
    self: () => ({ name }),
    signal: stopping.signal,
    space: { admit },
    historyId: async () => 1,
    maxAgeMs: () => 0,
  };
  const kv = createKvService(context as unknown as Parameters<typeof createKvService>[0]);
  return createRecordingReplica(server.client, { name, services: () => ({ kv }) });
};

const toCode = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: unknown) => fromTrpcError(error).code,
  );
const readRevision = async (): Promise<bigint> => (await server.client.status()).revision;
const listAuditResults = async (replica: RecordingReplica, target: string) =>
  (await replica.as('ada').audit.list({ target, limit: 100 })).entries.map(({ result }) => result);

const watch = async (replica: RecordingReplica, input: { prefix: string; lastEventId?: string }, count: number) => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const updates: { id: string; message: KvMessage }[] = [];
  for await (const update of replica.services.kv.watch(input, stop.signal)) if (updates.push(update) === count) break;
  return updates;
};

it('commits concurrent changes together, audits each, and shows a watcher every version', async () => {
  const replica = createReplica('n1');
  const [reset] = await watch(replica, { prefix: 'hot/' }, 1);
  const before = await readRevision();
  const puts = Array.from({ length: 40 }, (_, n) =>
    replica.as('ada', `hot-${n}`).kv.put({ key: `hot/${n % 2}`, value: String(n) }),
  );
  const stale = toCode(replica.as('ada', 'hot-stale').kv.put({ key: 'hot/0', value: 'stale', ifVersion: 1 }));
  const written = (await Promise.all(puts))
    .map((response, n) => ({ ...response, value: String(n) }))
    .sort((a, b) => a.version - b.version);
  expect(await stale).toBe('STALE_EDIT');
  expect((await readRevision()) - before).toBe(1n);
  expect((await listAuditResults(replica, 'hot/0')).sort()).toEqual([...Array(20).fill('done'), 'refused']);

  const updates = await watch(replica, { prefix: 'hot/', lastEventId: reset?.id }, 40);
  expect(updates).toMatchObject(written.map((entry) => ({ message: { kind: 'put', entry } })));
  // A watch can also resume in the middle of a commit.
  expect(await watch(replica, { prefix: 'hot/', lastEventId: updates[9]?.id }, 30)).toEqual(updates.slice(10));
});

it('keeps the order of puts and deletions of one key, and an exact usage record', async () => {
  const replica = createReplica('n1');
  const { kv } = replica.as('ada');
  const [reset] = await watch(replica, { prefix: 'mixed' }, 1);
  await kv.put({ key: 'mixed', value: 'a' });
  await Promise.all([kv.delete({ key: 'mixed' }), kv.put({ key: 'mixed', value: 'b' })]);
  const updates = await watch(replica, { prefix: 'mixed', lastEventId: reset?.id }, 3);
  const { entries, usedBytes } = await kv.list({ prefix: 'mixed' });
  expect(updates.filter(({ message }) => message.kind === 'delete')).toHaveLength(1);
  expect(updates.at(-1)?.message).toEqual(
    entries.length === 0 ? { kind: 'delete', key: 'mixed' } : { kind: 'put', entry: entries[0] },
  );
  await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.kvUsage }] });
  expect((await kv.list({})).usedBytes).toBe(usedBytes);
});

it('splits a group that exceeds the limits of a transaction', async () => {
  const replica = createReplica('n1');
  const put = (n: number, value: string) => replica.as('ada', `split-${n}`).kv.put({ key: `split/${n}`, value });
  const values = [...Array<string>(10).fill('\u0001'.repeat(32_000)), ...Array<string>(400).fill('')];
  const versions = (await Promise.all(values.map((value, n) => put(n, value)))).map(({ version }) => version);
  expect(new Set(versions).size).toBe(values.length);
});

it('applies a change once after a lost response, even without a key and after a later change', async () => {
  const other = createReplica('n2');
  const overwrite = async () => void (await other.as('bob').kv.put({ key: 'lost', value: 'later' }));
  const { etcd } = createLossyEtcd(server.client, ['pass', 'apply-and-lose'], overwrite);
  const { version } = await createReplica('n1', { etcd }).as('ada').kv.put({ key: 'lost', value: 'first' });
  await expect.poll(async () => (await other.as('bob').kv.get({ key: 'lost' })).value).toBe('later');
  expect((await other.as('bob').kv.get({ key: 'lost' })).version).toBeGreaterThan(version);
  expect(await listAuditResults(other, 'lost')).toEqual(['done', 'done']);
});

it('gives all replicas the same outcome for an idempotency key, also for a failed version check', async () => {
  const replicas = ['n1', 'n2', 'n3'].map((name) => createReplica(name));
  const input = { key: 'once', value: 'a', ifVersion: 0 };
  const responses = await Promise.all(replicas.map((replica) => replica.as('ada', 'once').kv.put(input)));
  expect(responses).toEqual(Array(3).fill(responses[0]));

  const replica = createReplica('n1');
  expect(await toCode(replica.as('ada', 'once').kv.put({ ...input, value: 'b' }))).toBe('IDEMPOTENCY_MISMATCH');
  expect(await toCode(replica.as('ada', 'rejected').kv.put(input))).toBe('STALE_EDIT');
  await replica.as('ada').kv.delete({ key: 'once' });
  expect(await toCode(replica.as('ada', 'rejected').kv.put(input))).toBe('STALE_EDIT');
  expect((await listAuditResults(replica, 'once')).sort()).toEqual(['done', 'done', 'refused']);
});

it('gives a turn to a replica that loses every race, and deletes the ticket of a dead replica', async () => {
  const busy = createReplica('busy').as('ada');
  let rival: Promise<unknown> = Promise.resolve();
  const hasTicket = async () => (await server.client.get(keysForKind('kv/turns').getKey('slow'))) !== null;
  // Without a ticket, another commit always gets between the slow replica's read and its commit.
  const txn: EtcdClient['txn'] = async (transaction, call) => {
    if (transaction.then.some(({ key, kind }) => key === keys.kvUsage && kind === 'put')) {
      rival = busy.kv.put({ key: 'busy', value: '' });
      if (!(await hasTicket())) await rival;
    }
    return server.client.txn(transaction, call);
  };
  const slow = createReplica('slow', { etcd: { ...server.client, txn } });
  await slow.as('ada').kv.put({ key: 'slow', value: '' });
  await rival;

  const ticket = { kind: 'put', key: keysForKind('kv/turns').getKey('dead'), value: Buffer.from('{}') } as const;
  await server.client.txn({ compares: [], then: [ticket] });
  await busy.kv.put({ key: 'busy', value: '' });
  expect((await server.client.range({ prefix: keysForKind('kv/turns').prefix })).kvs).toEqual([]);
});

it('does not make a small put that adds no data wait for space', async () => {
  await createReplica('n1').as('ada').kv.put({ key: 'leader', value: 'n1' });
  let grant = (): void => undefined;
  const space = new Promise<void>((resolve) => {
    grant = resolve;
  });
  const { kv } = createReplica('n2', { admit: () => space }).as('ada');
  const growing = kv.put({ key: 'leader', value: 'a longer value' });
  const renewed = await kv.put({ key: 'leader', value: 'n2' });
  grant();
  expect((await growing).version).toBeGreaterThan(renewed.version);
});

it('rejects only changes that add data while the database has no space', async () => {
  const input = { key: 'full', value: 'abc' };
  const first = await createReplica('n1').as('ada', 'before-full').kv.put(input);
  const full = createReplica('n2', { admit: () => Promise.reject(new AppError('NO_SPACE', { message: 'full' })) });
  const { kv } = full.as('ada');
  expect(await toCode(kv.put({ key: 'full', value: 'abcd' }))).toBe('NO_SPACE');
  expect(await toCode(kv.put({ key: 'full', value: 'xyz' }))).toBe('ok');
  expect(await toCode(kv.delete({ key: 'full' }))).toBe('ok');
  expect(await full.as('ada', 'before-full').kv.put(input)).toEqual(first);
});
