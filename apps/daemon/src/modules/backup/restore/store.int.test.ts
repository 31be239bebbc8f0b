import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type AuditDraft, createAuditStore } from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createRestoreStore, type Restored, type RestoreNews } from './store';

const ID = '00112233445566aa';
const SIGNAL = AbortSignal.timeout(120_000);

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.101.10' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
});

const open = () => createRestoreStore(server.client);
const row = (part: Partial<Restored> = {}): Restored => ({
  v: 1,
  id: ID,
  outcome: 'restored',
  snapshot: 's.db',
  coordinator: 'n1',
  by: 'ada',
  asker: null,
  reason: null,
  beganAtMs: 1_000,
  atMs: 2_000,
  counts: null,
  ...part,
});
const draft: AuditDraft = {
  at: '2026-06-06T00:00:00.000Z',
  actor: { kind: 'session', name: 'ada', id: 's1', role: 'admin' },
  from: '192.0.2.7',
  replica: 'n1',
  action: 'restore.start',
  target: 's.db',
  input: '{}',
  before: null,
  after: null,
  result: 'done',
  code: null,
  requestId: 'r1',
};
/** As one replica tells it. */
const news = (replica = 'n1'): RestoreNews => ({
  audit: { ...draft, replica },
  event: {
    v: 1,
    id: `00000000000${replica.slice(1)}`,
    type: 'cluster.restored',
    event_src_id: replica,
    at: draft.at,
    subject: ID,
    detail: 'from s.db, by ada; generation 2',
  },
});
const put = async (...names: readonly string[]) => {
  for (const key of names)
    await server.client.txn({ compares: [], then: [{ kind: 'put', key, value: new TextEncoder().encode('{}') }] });
};
const has = async (key: string) => (await server.client.get(key)) !== null;
const entries = async () => (await createAuditStore(server.client).range(1, 10)).entries;
const events = async () => (await createEventsStore(server.client).page({ limit: 10 })).events;

const asked = (part: Partial<Restored> = {}): Restored => row({ outcome: 'asked', ...part });
const OTHER = 'ffeeddccbbaa9988';

describe('what becomes of a restore', () => {
  it('is asked for once, whichever replica hears the click', async () => {
    const answers = await Promise.all(['n1', 'n2', 'n3'].map((coordinator) => open().ask(asked({ coordinator }))));
    expect(answers.filter((one) => one === null)).toHaveLength(1);
    expect(new Set(answers.flatMap((one) => one?.coordinator ?? [])).size).toBe(1);
  });

  it('keeps another one from being asked for, until it is over or forgotten', async () => {
    const store = open();
    await store.ask(asked());
    expect(await store.ask(asked({ id: OTHER }))).toMatchObject({ id: ID, outcome: 'asked' });
    await store.decide(ID, 5);
    expect(await store.ask(asked({ id: OTHER }))).toMatchObject({ id: ID, outcome: 'decided' });
    expect(await store.ask(asked({ id: OTHER }), { over: ID })).toBeNull();
  });

  it('is what was written first: decided', async () => {
    const store = open();
    await store.ask(asked());
    expect(await store.decide(ID, 5)).toBe('decided');
    expect(await open().decide(ID, 6)).toBe('decided');
    expect((await store.close(row({ outcome: 'aborted' }), news()))?.outcome).toBe('decided');
    expect([await entries(), await events()]).toEqual([[], []]);
    expect((await store.close(row({ outcome: 'returned' }), news()))?.outcome).toBe('returned');
    expect(await entries()).toHaveLength(1);
  });

  it('is what was written first: given up', async () => {
    const store = open();
    await store.ask(asked());
    expect((await store.close(row({ outcome: 'aborted' }), news()))?.outcome).toBe('aborted');
    expect(await store.decide(ID, 5)).toBe('aborted');
    expect(await store.ask(asked())).toMatchObject({ outcome: 'aborted' });
    expect(await entries()).toHaveLength(1);
  });

  it('has one answer when all ask at the same moment', async () => {
    await open().ask(asked());
    const [decided, closed] = await Promise.all([
      open().decide(ID, 5),
      open().close(row({ outcome: 'aborted' }), news()),
    ]);
    expect(closed?.outcome).toBe(decided);
    expect((await open().standing())?.outcome).toBe(decided);
  });

  it('is never decided for one that others have followed', async () => {
    const store = open();
    await store.ask(asked());
    await store.ask(asked({ id: OTHER }), { over: ID });
    expect(await store.decide(ID, 5)).toBe('aborted');
  });
});

describe('the end of a restore', () => {
  it('is told once, by whichever replica was first', async () => {
    const told = await Promise.all(['n1', 'n2', 'n3'].map((name) => open().close(row({ by: name }), news(name))));
    expect(new Set(told.map((one) => one?.by)).size).toBe(1);
    const [entry, ...more] = await entries();
    expect(more).toEqual([]);
    expect(entry).toMatchObject({ seq: 1, action: 'restore.start', actor: draft.actor, replica: told[0]?.by });
    expect((await events()).map(({ type, event_src_id }) => [type, event_src_id])).toEqual([
      ['cluster.restored', told[0]?.by],
    ]);
  });

  it('gives what was counted to those who come later', async () => {
    const counts = { kinds: 1, records: 2, differences: [] };
    await open().close(row({ counts }), news());
    expect((await open().close(row(), news('n2')))?.counts).toEqual(counts);
  });

  it('takes away what must not live again in restored data, and nothing else', async () => {
    const gone = [
      keys.session('s1'),
      keys.join('j1'),
      keys.replica('a1'),
      keys.removal('a1'),
      keys.admission,
      keys.defragmenting,
    ];
    await put(...gone, keys.user('u1'), keys.joinToken('t1'));
    await open().close(row(), news());
    expect(await Promise.all(gone.map(has))).toEqual(gone.map(() => false));
    expect([await has(keys.user('u1')), await has(keys.joinToken('t1'))]).toEqual([true, true]);
  });

  it('takes away only sessions where an undo put back what these replicas served', async () => {
    await put(keys.session('s1'), keys.replica('a1'));
    await open().ask(asked({ id: OTHER }));
    await open().decide(OTHER, 5);
    await open().close(row({ outcome: 'undone' }), news());
    expect([await has(keys.session('s1')), await has(keys.replica('a1'))]).toEqual([false, true]);
    expect(await open().standing()).toMatchObject({ id: ID, outcome: 'undone' });
  });

  it('takes nothing away where nothing has changed', async () => {
    await put(keys.session('s1'));
    await open().close(row({ outcome: 'aborted' }), news());
    expect(await has(keys.session('s1'))).toBe(true);
  });

  it('of one that was given up is not told after that of a later one', async () => {
    const store = open();
    await store.close(row({ id: 'ffeeddccbbaa9988', beganAtMs: 5_000 }), news());
    expect(await store.close(row({ outcome: 'aborted' }), news('n2'))).toBeNull();
    expect(await entries()).toHaveLength(1);
  });
});

it('counts those of a kind that are as old as a revision, and none of a kind with a longer name', async () => {
  await put(keys.ca, keys.user('u1'), keys.user('u2'), `${keys.root}access-else`);
  const { revision } = await server.client.range({ prefix: keys.root, limit: 1 });
  await put(keys.user('u2'), keys.user('u3'));
  expect(await open().countUpTo('access', revision, SIGNAL)).toBe(2);
  expect(await open().countUpTo('access', revision + 10n, SIGNAL)).toBe(3);
  expect(await open().countUpTo('ca', revision, SIGNAL)).toBe(1);
});

it('counts what is there by kind, before anything is written', async () => {
  await put(keys.user('u1'), keys.user('u2'), keys.joinToken('t1'));
  expect(await open().count(SIGNAL)).toEqual({ access: 2, 'join-tokens': 1 });
});
