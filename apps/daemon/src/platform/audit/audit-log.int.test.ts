// Tests the audit log against a real etcd. Several clients simulate replicas that write concurrently.

import { createChainVerifier, withEntryHash } from '@quorate/core/audit/chain';
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys, keysForAudit } from '../store/keys';
import { createLossyEtcd, type TxnFault } from '../store/testing/lossy-etcd';
import { type AuditRecord, createAuditLog } from './audit-log';
import { mapAuditClasses } from './classes';
import { headCodec, sha256Hex } from './records';
import { createAuditStore } from './store';
import { trimAudit } from './trim';

const NEVER = new AbortController().signal;
const NOON_MS = Date.parse('2026-01-02T12:00:00.000Z');

let server: ServiceEtcd;
let otherClients: EtcdClient[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.32.12' });
  otherClients = [server.connect(), server.connect()];
});
afterAll(async () => {
  for (const client of otherClients ?? []) client.close();
  await server?.stop();
});
beforeEach(async () => {
  await server.clear();
});

const record = (overrides: Partial<AuditRecord> = {}): AuditRecord => ({
  actor: { kind: 'session', name: 'ada', id: 'u1', role: 'admin' },
  from: '10.0.0.9',
  action: 'joinTokens.create',
  target: 'tok-1',
  input: '{}',
  before: null,
  after: null,
  result: 'done',
  code: null,
  requestId: 'r-1',
  ...overrides,
});
const createReplica = (etcd: EtcdClient = server.client, replica = 'n1') => {
  const clock = createFakeClock(NOON_MS);
  const stores = mapAuditClasses((name) => createAuditStore(etcd, name));
  return { clock, stores, store: stores.security, log: createAuditLog({ stores, clock, replica }) };
};
const fill = async (count: number, overrides: (index: number) => Partial<AuditRecord> = () => ({})) => {
  const local = createReplica();
  for (let index = 1; index <= count; index += 1) {
    await local.log.append(record({ target: `tok-${index}`, ...overrides(index) }));
    await local.clock.advance(60_000);
  }
  return local;
};
const seqs = ({ entries }: { entries: readonly AuditEntry[] }) => entries.map(({ seq }) => seq);
/** Returns the budget for which a trim keeps exactly the newest `count` entries. */
const getBudgetFor = async (count: number): Promise<number> => {
  const { entries } = await createAuditStore(server.client).range(1, 1_000);
  const bytes = (entries.at(-1)?.totalBytes ?? 0) - (entries.at(-1 - count)?.totalBytes ?? 0);
  return ((bytes + 1) * 16) / 15;
};
const tamper = async (seq: number, change: (text: string) => string) => {
  const key = keysForAudit('security').entry(seq);
  const value = new TextDecoder().decode((await server.client.get(key))?.value);
  await server.client.txn({
    compares: [],
    then: [{ kind: 'put', key, value: new TextEncoder().encode(change(value)) }],
  });
};

describe('appending audit entries', () => {
  it('numbers entries without gaps when several replicas write concurrently', async () => {
    const replicas = [server.client, ...otherClients].map((etcd, index) => createReplica(etcd, `n${index + 1}`).log);
    await Promise.all(replicas.flatMap((log) => Array.from({ length: 12 }, () => log.append(record()))));
    expect(await replicas[1]?.verify(NEVER)).toMatchObject({ ok: true, entries: 36, firstSeq: 1, lastSeq: 36 });
  });

  it('batches queued entries, and omits only the entry whose condition fails', async () => {
    const { log } = createReplica();
    const ifAbsent = (key: string) => ({
      compares: [{ kind: 'create-revision', key, equals: 0n } as const],
      then: [],
      reads: [key],
      holds: ([kv]: readonly unknown[]) => kv === null,
    });
    await Promise.all(Array.from({ length: 49 }, (_, index) => log.append(record(), ifAbsent(`free/${index}`))));
    expect(
      new Set(
        (await server.client.range({ prefix: keysForAudit('security').entries })).kvs.map(
          ({ modRevision }) => modRevision,
        ),
      ).size,
    ).toBe(3);
    const appended = await Promise.all(
      ['a', 'b', keysForAudit('security').entry(1), 'c'].map((key) => log.append(record(), ifAbsent(key))),
    );
    expect(appended).toMatchObject([
      { ok: true },
      { ok: true },
      { ok: false, reads: [{ key: keysForAudit('security').entry(1) }] },
      { ok: true },
    ]);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 52 });
  });

  it('writes each entry once when responses are lost', async () => {
    const faults: TxnFault[] = ['apply-and-lose', 'lose', 'pass'];
    const { log } = createReplica(createLossyEtcd(server.client, faults).etcd);
    await log.append(record());
    await log.append(record());
    await log.append(record());
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 3 });
  });

  it('chains each pending entry once with concurrent readers, and skips a corrupt one', async () => {
    const local = createReplica();
    const other = createReplica(otherClients[0], 'n2');
    const pendingOps = Array.from({ length: 120 }, (_, index) =>
      local.log.toPendingPut(record({ target: `tok-${index}` })),
    );
    for (const op of pendingOps) await server.client.txn({ compares: [], then: [op] });
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: `${keysForAudit('security').pending}0`, value: new TextEncoder().encode('{}') }],
    });
    const pages = await Promise.all([local, other, local].map(({ log }) => log.list({ limit: 200 }, NEVER)));
    for (const { entries } of pages) expect(new Set(entries.map(({ target }) => target)).size).toBe(120);
    expect(await other.log.verify(NEVER)).toMatchObject({ ok: true, entries: 120 });
    expect((await server.client.range({ prefix: keysForAudit('security').pending })).kvs).toHaveLength(1);
  });

  it('keeps one chain when another replica chains the same pending entries and more while a response is lost', async () => {
    const other = createReplica(otherClients[0], 'n2');
    const writePending = (target: string) =>
      server.client.txn({ compares: [], then: [other.log.toPendingPut(record({ target }))] });
    const overtake = async () => {
      await writePending('second');
      await other.store.chainPending();
    };
    const { log, store } = createReplica(createLossyEtcd(server.client, ['lose'], overtake).etcd);
    await writePending('first');
    await store.chainPending();
    await log.append(record({ target: 'third' }));
    expect((await log.list({ limit: 10 }, NEVER)).entries.map(({ target }) => target)).toEqual([
      'third',
      'second',
      'first',
    ]);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 3 });
  });

  it('does not write an entry whose condition fails', async () => {
    const { log } = createReplica();
    const other = {
      compares: [{ kind: 'mod-revision' as const, key: keys.ca, equals: 99n }],
      then: [],
      reads: [keys.ca],
      holds: ([ca]: readonly unknown[]) => ca !== null,
    };
    expect(await log.append(record(), other)).toMatchObject({ ok: false, reads: [null] });
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 0, lastHash: null });
  });
});

describe('listing audit entries', () => {
  it('returns entries newest first, in pages without duplicates or gaps', async () => {
    const { log } = await fill(7);
    const first = await log.list({ limit: 3 }, NEVER);
    await log.append(record());
    const next = await log.list({ limit: 3, cursor: first.nextCursor ?? '' }, NEVER);
    const last = await log.list({ limit: 3, cursor: next.nextCursor ?? '' }, NEVER);
    expect([seqs(first), seqs(next), seqs(last)]).toEqual([[7, 6, 5], [4, 3, 2], [1]]);
    expect(last.nextCursor).toBeNull();
  });

  it('filters by actor, action, target, result, time and text', async () => {
    const { log } = await fill(6, (index) => ({
      ...(index === 2 ? { actor: { kind: 'api-token', name: 'ci', id: 't1', role: 'operator' } } : {}),
      ...(index === 3 ? { action: 'cluster.removeMember', target: '6e31' } : {}),
      ...(index === 4 ? { result: 'refused', code: 'FORBIDDEN' } : {}),
      ...(index === 5 ? { input: '{"name":"Rack Seven","requestProject":"shop"}' } : {}),
      ...(index === 1 ? { input: '{"cutAt":4096}' } : {}),
    }));
    const find = async (overrides: Parameters<typeof log.list>[0] extends infer I ? Partial<I> : never) =>
      seqs(await log.list({ limit: 50, ...overrides }, NEVER));
    expect(await find({ actor: 'ci' })).toEqual([2]);
    expect(await find({ action: 'cluster.' })).toEqual([3]);
    expect(await find({ target: '6e31' })).toEqual([3]);
    expect(await find({ result: 'refused' })).toEqual([4]);
    expect(await find({ text: 'rack seven' })).toEqual([5]);
    expect(await find({ text: 'Remove member 6e31' })).toEqual([3]);
    expect(await find({ project: 'shop' })).toEqual([5, 1]);
    expect(await find({ project: 'default' })).toEqual([6, 4, 3, 2, 1]);
    expect(await find({ since: '2026-01-02T12:03:00.000Z', until: '2026-01-02T12:04:30.000Z' })).toEqual([5, 4]);
  });

  it('limits the number of entries searched per page, and reports that number', async () => {
    const { log } = createReplica();
    for (let batch = 0; batch < 41; batch += 1)
      await server.client.txn({ compares: [], then: Array.from({ length: 50 }, () => log.toPendingPut(record())) });
    const page = await log.list({ limit: 10, actor: 'nobody' }, NEVER);
    expect(page).toMatchObject({ entries: [], searched: 2_000, nextCursor: '51' });
    expect(await log.list({ limit: 10, actor: 'nobody', cursor: page.nextCursor ?? '' }, NEVER)).toMatchObject({
      searched: 50,
      nextCursor: null,
    });
  });

  it('returns an empty page for an empty log', async () => {
    expect(await createReplica().log.list({ limit: 10 }, NEVER)).toEqual({
      entries: [],
      nextCursor: null,
      searched: 0,
    });
  });
});

describe('verifying the audit log', () => {
  it('reports the first entry that was modified, deleted or is unreadable', async () => {
    const { log } = await fill(5);
    await tamper(3, (text) => text.replace('"ada"', '"eve"'));
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, entries: 2, problem: { seq: 3 } });
    await tamper(2, () => '{}');
    expect(await log.verify(NEVER)).toMatchObject({
      ok: false,
      problem: { seq: 2, message: 'audit log entry 2 has an invalid format' },
    });
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keysForAudit('security').entry(1) }] });
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, problem: { seq: 1 } });
  });

  it('detects an added field and the deletion of the newest entry', async () => {
    const { log } = await fill(4);
    await tamper(2, (text) => text.replace('{', '{"extra":1,'));
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, problem: { seq: 2 } });
    await tamper(2, (text) => text.replace('"extra":1,', ''));
    expect(await log.verify(NEVER)).toMatchObject({ ok: true });
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keysForAudit('security').entry(4) }] });
    expect(await log.verify(NEVER)).toMatchObject({
      ok: false,
      problem: { seq: 4, message: 'audit log entry 4 is missing' },
    });
  });

  it('verifies and reads an entry to which a newer version has added a field', async () => {
    const { log, store } = await fill(1);
    const [first] = (await store.range(1, 1)).entries;
    const entry = withEntryHash({ ...(first as AuditEntry), added: 'later' } as AuditEntry, sha256Hex);
    await tamper(1, () => JSON.stringify(entry));
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keysForAudit('security').head, value: headCodec.encode(entry) }],
    });
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 1 });
    expect(await store.range(1, 1)).toMatchObject({ entries: [{ seq: 1 }], unreadable: null });
  });

  it('ends although trimming overtakes every read', async () => {
    const { log, stores, store, clock } = await fill(2);
    const range: typeof store.range = async (...args) => {
      await log.append(record());
      await trimAudit({ store, clock, replica: 'n1', retention: { maxBytes: 1, maxAgeMs: 86_400_000 } }, NEVER);
      return store.range(...args);
    };
    const overtaken = createAuditLog({ stores: { ...stores, security: { ...store, range } }, clock, replica: 'n1' });
    expect(await overtaken.verify(NEVER)).toMatchObject({ ok: true });
  });

  it('stops when the signal aborts', async () => {
    const { log } = await fill(2);
    await expect(log.verify(AbortSignal.abort(new Error('gone')))).rejects.toThrow();
  });
});

describe('trimming the audit log', () => {
  it('deletes the oldest entries, and the rest still verifies in the cluster and as an export', async () => {
    const { log, store, clock } = await fill(250);
    const retention = { maxBytes: await getBudgetFor(30), maxAgeMs: 365 * 86_400_000 };
    const deps = { store, clock, replica: 'n1', retention };
    expect(await trimAudit(deps, NEVER)).toBe(220);
    expect(await trimAudit(deps, NEVER)).toBe(0);
    expect((await store.anchor()).start.firstSeq).toBe(221);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 30, firstSeq: 221, lastSeq: 250 });
    await log.append(record());
    const copy: AuditEntry[] = [];
    for await (const entry of log.export(NEVER)) copy.push(entry);
    const check = createChainVerifier(sha256Hex, null);
    expect(copy.every(check.add)).toBe(true);
    expect(check.report()).toMatchObject({ ok: true, entries: 31, firstSeq: 221, lastSeq: 251 });
    expect(seqs(await log.list({ limit: 200 }, NEVER)).at(-1)).toBe(221);
  });

  it('counts the bytes that etcd stores', async () => {
    const { store } = await fill(10, (index) => ({ input: '€'.repeat(100 * index) }));
    const { kvs } = await server.client.range({ prefix: keysForAudit('security').entries });
    const storedBytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    expect(store.knownBytes() / storedBytes).toBeCloseTo(1, 1);
  });

  it('deletes entries by age, but keeps the newest entry', async () => {
    const { log, store, clock } = await fill(10);
    const retention = { maxBytes: 2 ** 20, maxAgeMs: 5 * 60_000 };
    // The first entry is now ten minutes old, and the tenth entry is one minute old.
    expect(await trimAudit({ store, clock, replica: 'n1', retention }, NEVER)).toBe(5);
    await clock.advance(86_400_000);
    expect(await trimAudit({ store, clock, replica: 'n1', retention }, NEVER)).toBe(4);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 1, lastSeq: 10 });
  });

  it('detects an entry that was deleted after the anchor', async () => {
    const { log, store, clock } = await fill(6);
    const retention = { maxBytes: await getBudgetFor(4), maxAgeMs: 86_400_000 };
    expect(await trimAudit({ store, clock, replica: 'n1', retention }, NEVER)).toBe(2);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keysForAudit('security').entry(3) }] });
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, problem: { seq: 3 } });
  });
});

describe('classes of audit entries', () => {
  it('keeps security entries and denials while thousands of puts are chained and trimmed', async () => {
    const { log, stores, clock } = createReplica();
    await log.append(record({ action: 'queues.change' }));
    await log.append(record({ action: 'jobs.enqueue', result: 'refused', code: 'FORBIDDEN' }));
    const puts = Array.from({ length: 2_000 }, () => log.toPendingPut(record({ action: 'kv.put' })));
    for (const then of [puts.slice(0, 1_000), puts.slice(1_000)]) await server.client.txn({ compares: [], then });
    const revision = await stores.data.revision({});
    expect(await stores.data.chainRecent()).toBe(2_000);
    const retention = { maxBytes: 100_000, maxAgeMs: 86_400_000 };
    await trimAudit({ store: stores.data, clock, replica: 'n1', retention }, NEVER);
    expect((await stores.data.revision({})) - revision).toBeLessThan(10n);
    expect(stores.data.knownBytes()).toBeGreaterThan(90_000);
    expect(stores.data.knownBytes()).toBeLessThanOrEqual(100_000);
    const report = await log.verify(NEVER);
    expect(report).toMatchObject({
      ok: true,
      chains: [
        { class: 'security', entries: 1 },
        { class: 'data', lastSeq: 2_000 },
        { class: 'data-denied', entries: 1 },
      ],
    });
    const exported: AuditEntry[] = [];
    for await (const entry of log.export(NEVER)) exported.push(entry);
    expect(exported).toHaveLength(report.entries);

    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keysForAudit('data').entry(1_990) }] });
    expect((await log.verify(NEVER)).problem).toEqual({ seq: 1_990, message: expect.stringContaining('class data') });
  });

  it('lists all classes by time in pages without duplicates or gaps, or only one class', async () => {
    const { log } = await fill(8, (index) => ({
      action: index % 3 === 0 ? 'schedules.put' : 'schedules.run',
      code: index === 4 ? 'FORBIDDEN' : null,
    }));
    const targets: string[] = [];
    let cursor: string | undefined;
    do {
      const page = await log.list({ limit: 3, cursor }, NEVER);
      targets.push(...page.entries.map(({ target }) => target));
      cursor = page.nextCursor ?? undefined;
    } while (cursor !== undefined);
    expect(targets).toEqual([8, 7, 6, 5, 4, 3, 2, 1].map((index) => `tok-${index}`));
    const { entries } = await log.list({ limit: 9, class: 'security' }, NEVER);
    expect(entries.map(({ target }) => target)).toEqual(['tok-6', 'tok-3']);
  });
});
