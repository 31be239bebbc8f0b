// Tests the restore store against a real etcd.

import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { AuditDraft } from '../../../platform/audit/records';
import { createAuditStore } from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createRestoreStore, type OutcomeRecord, type RestoreHistoryEntries } from './store';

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

const createStore = () => createRestoreStore(server.client);
const makeRecord = (overrides: Partial<OutcomeRecord> = {}): OutcomeRecord => ({
  v: 1,
  id: ID,
  outcome: 'restored',
  snapshot: 's.db',
  coordinator: 'n1',
  by: 'ada',
  requester: null,
  reason: null,
  startedAtMs: 1_000,
  atMs: 2_000,
  counts: null,
  ...overrides,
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
/** Returns the audit entry and the event that the given replica would write. */
const makeHistory = (replica = 'n1'): RestoreHistoryEntries => ({
  audit: { ...draft, replica },
  event: {
    v: 1,
    id: `00000000000${replica.slice(1)}`,
    type: 'cluster.restored',
    event_src_id: replica,
    subjectId: null,
    project: null,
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

const makeRequest = (overrides: Partial<OutcomeRecord> = {}): OutcomeRecord =>
  makeRecord({ outcome: 'requested', ...overrides });
const OTHER = 'ffeeddccbbaa9988';

describe('deciding the outcome of a restore', () => {
  it('registers a request once when several replicas receive it', async () => {
    const responses = await Promise.all(
      ['n1', 'n2', 'n3'].map((coordinator) => createStore().request(makeRequest({ coordinator }))),
    );
    expect(responses.filter((result) => result === null)).toHaveLength(1);
    expect(new Set(responses.flatMap((result) => result?.coordinator ?? [])).size).toBe(1);
  });

  it('rejects another request while one is pending, unless the new request supersedes it', async () => {
    const store = createStore();
    await store.request(makeRequest());
    expect(await store.request(makeRequest({ id: OTHER }))).toMatchObject({ id: ID, outcome: 'requested' });
    await store.decide(ID, 5);
    expect(await store.request(makeRequest({ id: OTHER }))).toMatchObject({ id: ID, outcome: 'decided' });
    expect(await store.request(makeRequest({ id: OTHER }), { supersedes: ID })).toBeNull();
  });

  it('keeps a commit that was written before an abort', async () => {
    const store = createStore();
    await store.request(makeRequest());
    expect(await store.decide(ID, 5)).toBe('decided');
    expect(await createStore().decide(ID, 6)).toBe('decided');
    expect((await store.close(makeRecord({ outcome: 'aborted' }), makeHistory()))?.outcome).toBe('decided');
    expect([await entries(), await events()]).toEqual([[], []]);
    expect((await store.close(makeRecord({ outcome: 'returned' }), makeHistory()))?.outcome).toBe('returned');
    expect(await entries()).toHaveLength(1);
  });

  it('keeps an abort that was written before a commit', async () => {
    const store = createStore();
    await store.request(makeRequest());
    expect((await store.close(makeRecord({ outcome: 'aborted' }), makeHistory()))?.outcome).toBe('aborted');
    expect(await store.decide(ID, 5)).toBe('aborted');
    expect(await store.request(makeRequest())).toMatchObject({ outcome: 'aborted' });
    expect(await entries()).toHaveLength(1);
  });

  it('gives the same outcome to a concurrent commit and abort', async () => {
    await createStore().request(makeRequest());
    const [decided, closed] = await Promise.all([
      createStore().decide(ID, 5),
      createStore().close(makeRecord({ outcome: 'aborted' }), makeHistory()),
    ]);
    expect(closed?.outcome).toBe(decided);
    expect((await createStore().getLatest())?.outcome).toBe(decided);
  });

  it('does not commit a request that was superseded', async () => {
    const store = createStore();
    await store.request(makeRequest());
    await store.request(makeRequest({ id: OTHER }), { supersedes: ID });
    expect(await store.decide(ID, 5)).toBe('aborted');
  });
});

describe('recording the end of a restore', () => {
  it('writes one audit entry and one event when several replicas try', async () => {
    const results = await Promise.all(
      ['n1', 'n2', 'n3'].map((name) => createStore().close(makeRecord({ by: name }), makeHistory(name))),
    );
    expect(new Set(results.map((result) => result?.by)).size).toBe(1);
    const [entry, ...otherEntries] = await entries();
    expect(otherEntries).toEqual([]);
    expect(entry).toMatchObject({ seq: 1, action: 'restore.start', actor: draft.actor, replica: results[0]?.by });
    expect((await events()).map(({ type, event_src_id }) => [type, event_src_id])).toEqual([
      ['cluster.restored', results[0]?.by],
    ]);
  });

  it('returns the recorded counts to later replicas', async () => {
    const counts = { kinds: 1, records: 2, differences: [] };
    await createStore().close(makeRecord({ counts }), makeHistory());
    expect((await createStore().close(makeRecord(), makeHistory('n2')))?.counts).toEqual(counts);
  });

  it('deletes only the records that must not be restored', async () => {
    const deletedKeys = [
      keys.session('s1'),
      keys.join('j1'),
      keys.replica('a1'),
      keys.removal('a1'),
      keys.admission,
      keys.defragmenting,
    ];
    await put(...deletedKeys, keys.user('u1'), keys.joinToken('t1'));
    await createStore().close(makeRecord(), makeHistory());
    expect(await Promise.all(deletedKeys.map(has))).toEqual(deletedKeys.map(() => false));
    expect([await has(keys.user('u1')), await has(keys.joinToken('t1'))]).toEqual([true, true]);
  });

  it('deletes sessions but keeps replica records after an undo', async () => {
    await put(keys.session('s1'), keys.replica('a1'));
    await createStore().request(makeRequest({ id: OTHER }));
    await createStore().decide(OTHER, 5);
    await createStore().close(makeRecord({ outcome: 'undone' }), makeHistory());
    expect([await has(keys.session('s1')), await has(keys.replica('a1'))]).toEqual([false, true]);
    expect(await createStore().getLatest()).toMatchObject({ id: ID, outcome: 'undone' });
  });

  it('deletes nothing after an abort', async () => {
    await put(keys.session('s1'));
    await createStore().close(makeRecord({ outcome: 'aborted' }), makeHistory());
    expect(await has(keys.session('s1'))).toBe(true);
  });

  it('does not record an abort after a later restore has been recorded', async () => {
    const store = createStore();
    await store.close(makeRecord({ id: 'ffeeddccbbaa9988', startedAtMs: 5_000 }), makeHistory());
    expect(await store.close(makeRecord({ outcome: 'aborted' }), makeHistory('n2'))).toBeNull();
    expect(await entries()).toHaveLength(1);
  });
});

it('counts the records that existed at a revision, and ignores kinds that merely share the prefix', async () => {
  await put(keys.ca, keys.user('u1'), keys.user('u2'), `${keys.root}access-else`);
  const { revision } = await server.client.range({ prefix: keys.root, limit: 1 });
  await put(keys.user('u2'), keys.user('u3'));
  expect(await createStore().countUpTo('access', revision, SIGNAL)).toBe(2);
  expect(await createStore().countUpTo('access', revision + 10n, SIGNAL)).toBe(3);
  expect(await createStore().countUpTo('ca', revision, SIGNAL)).toBe(1);
});

it('counts the current records by kind', async () => {
  await put(keys.user('u1'), keys.user('u2'), keys.joinToken('t1'));
  expect(await createStore().count(SIGNAL)).toEqual({ access: 2, 'join-tokens': 1 });
});
