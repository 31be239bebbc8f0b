import type { AuditEntry } from '@quorate/core/api/audit';
import { createChainCheck } from '@quorate/core/audit/chain';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../store/keys';
import { createLossyEtcd, type Fate } from '../store/testing/lossy-etcd';
import { type AuditRecord, createAuditLog } from './audit-log';
import { createAuditStore, sha256Hex } from './store';
import { trimAudit } from './trim';

const NEVER = new AbortController().signal;
const NOON_MS = Date.parse('2026-01-02T12:00:00.000Z');

let server: TestEtcd;
let others: EtcdClient[];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.32.12' });
  others = [server.connect(), server.connect()];
});
afterAll(async () => {
  for (const client of others ?? []) client.close();
  await server?.stop();
});
beforeEach(async () => {
  await server.clear();
});

const record = (part: Partial<AuditRecord> = {}): AuditRecord => ({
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
  ...part,
});
const open = (etcd: EtcdClient = server.client, replica = 'n1') => {
  const clock = createFakeClock(NOON_MS);
  const store = createAuditStore(etcd);
  return { clock, store, log: createAuditLog({ store, clock, replica }) };
};
const fill = async (count: number, part: (at: number) => Partial<AuditRecord> = () => ({})) => {
  const one = open();
  for (let at = 1; at <= count; at += 1) {
    await one.log.append(record({ target: `tok-${at}`, ...part(at) }));
    await one.clock.advance(60_000);
  }
  return one;
};
const seqs = ({ entries }: { entries: readonly AuditEntry[] }) => entries.map(({ seq }) => seq);
const tamper = async (seq: number, change: (text: string) => string) => {
  const key = keys.auditEntry(seq);
  const value = new TextDecoder().decode((await server.client.get(key))?.value);
  await server.client.txn({
    compares: [],
    then: [{ kind: 'put', key, value: new TextEncoder().encode(change(value)) }],
  });
};

describe('entries of the audit log', () => {
  it('are numbered without gaps, however many replicas write at once', async () => {
    const replicas = [server.client, ...others].map((etcd, at) => open(etcd, `n${at + 1}`).log);
    await Promise.all(replicas.flatMap((log) => Array.from({ length: 12 }, () => log.append(record()))));
    expect(await replicas[1]?.verify(NEVER)).toMatchObject({ ok: true, entries: 36, firstSeq: 1, lastSeq: 36 });
  });

  it('share a transaction where they had to wait, and one whose condition does not hold is left out alone', async () => {
    const { log } = open();
    const unless = (key: string) => ({
      compares: [{ kind: 'create-revision', key, equals: 0n } as const],
      then: [],
      reads: [key],
      holds: ([kv]: readonly unknown[]) => kv === null,
    });
    await Promise.all(Array.from({ length: 49 }, (_, at) => log.append(record(), unless(`free/${at}`))));
    expect(
      new Set((await server.client.range({ prefix: keys.audit })).kvs.map(({ modRevision }) => modRevision)).size,
    ).toBe(3);
    const appended = await Promise.all(
      ['a', 'b', keys.auditEntry(1), 'c'].map((key) => log.append(record(), unless(key))),
    );
    expect(appended).toMatchObject([
      { ok: true },
      { ok: true },
      { ok: false, reads: [{ key: keys.auditEntry(1) }] },
      { ok: true },
    ]);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 52 });
  });

  it('are written once when an answer is lost on the way', async () => {
    const fates: Fate[] = ['apply-and-lose', 'lose', 'pass'];
    const { log } = open(createLossyEtcd(server.client, fates).etcd);
    await log.append(record());
    await log.append(record());
    await log.append(record());
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 3 });
  });

  it('that were written with their changes get their numbers once, whoever reads, and a damaged one stops nobody', async () => {
    const one = open();
    const other = open(others[0], 'n2');
    const owed = Array.from({ length: 120 }, (_, at) => one.log.owe(record({ target: `tok-${at}` })));
    for (const op of owed) await server.client.txn({ compares: [], then: [op] });
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.auditOwedEntry('0'), value: new TextEncoder().encode('{}') }],
    });
    const pages = await Promise.all([one, other, one].map(({ log }) => log.list({ limit: 200 }, NEVER)));
    for (const { entries } of pages) expect(new Set(entries.map(({ target }) => target)).size).toBe(120);
    expect(await other.log.verify(NEVER)).toMatchObject({ ok: true, entries: 120 });
    expect((await server.client.range({ prefix: keys.auditOwed })).kvs).toHaveLength(1);
  });

  it('keep one chain when another replica gave the same ones their numbers, and more, while an answer was lost', async () => {
    const other = open(others[0], 'n2');
    const owe = (target: string) => server.client.txn({ compares: [], then: [other.log.owe(record({ target }))] });
    const overtaken = async () => {
      await owe('second');
      await other.store.settleOwed();
    };
    const { log, store } = open(createLossyEtcd(server.client, ['lose'], overtaken).etcd);
    await owe('first');
    await store.settleOwed();
    await log.append(record({ target: 'third' }));
    expect((await log.list({ limit: 10 }, NEVER)).entries.map(({ target }) => target)).toEqual([
      'third',
      'second',
      'first',
    ]);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 3 });
  });

  it('are not written when what must be true with them is not', async () => {
    const { log } = open();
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

describe('the list of the audit log', () => {
  it('comes newest first, in pages that neither repeat nor leave out any', async () => {
    const { log } = await fill(7);
    const first = await log.list({ limit: 3 }, NEVER);
    await log.append(record());
    const next = await log.list({ limit: 3, cursor: first.nextCursor ?? '' }, NEVER);
    const last = await log.list({ limit: 3, cursor: next.nextCursor ?? '' }, NEVER);
    expect([seqs(first), seqs(next), seqs(last)]).toEqual([[7, 6, 5], [4, 3, 2], [1]]);
    expect(last.nextCursor).toBeNull();
  });

  it('finds by who, what, to what, how it ended, when, and any text', async () => {
    const { log } = await fill(6, (at) => ({
      ...(at === 2 ? { actor: { kind: 'api-token', name: 'ci', id: 't1', role: 'operator' } } : {}),
      ...(at === 3 ? { action: 'cluster.removeMember', target: '6e31' } : {}),
      ...(at === 4 ? { result: 'refused', code: 'FORBIDDEN' } : {}),
      ...(at === 5 ? { input: '{"name":"Rack Seven"}' } : {}),
    }));
    const find = async (part: Parameters<typeof log.list>[0] extends infer I ? Partial<I> : never) =>
      seqs(await log.list({ limit: 50, ...part }, NEVER));
    expect(await find({ actor: 'ci' })).toEqual([2]);
    expect(await find({ action: 'cluster.' })).toEqual([3]);
    expect(await find({ target: '6e31' })).toEqual([3]);
    expect(await find({ result: 'refused' })).toEqual([4]);
    expect(await find({ text: 'rack seven' })).toEqual([5]);
    expect(await find({ since: '2026-01-02T12:03:00.000Z', until: '2026-01-02T12:04:30.000Z' })).toEqual([5, 4]);
  });

  it('searches a bounded number of entries for one page, and says so', async () => {
    const { log } = open();
    for (let batch = 0; batch < 41; batch += 1)
      await server.client.txn({ compares: [], then: Array.from({ length: 50 }, () => log.owe(record())) });
    const page = await log.list({ limit: 10, actor: 'nobody' }, NEVER);
    expect(page).toMatchObject({ entries: [], searched: 2_000, nextCursor: '51' });
    expect(await log.list({ limit: 10, actor: 'nobody', cursor: page.nextCursor ?? '' }, NEVER)).toMatchObject({
      searched: 50,
      nextCursor: null,
    });
  });

  it('of an empty log is empty', async () => {
    expect(await open().log.list({ limit: 10 }, NEVER)).toEqual({ entries: [], nextCursor: null, searched: 0 });
  });
});

describe('the verification of the audit log', () => {
  it('names the first entry that was changed, removed, or cannot be read', async () => {
    const { log } = await fill(5);
    await tamper(3, (text) => text.replace('"ada"', '"eve"'));
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, entries: 2, problem: { seq: 3 } });
    await tamper(2, () => '{}');
    expect(await log.verify(NEVER)).toMatchObject({
      ok: false,
      problem: { seq: 2, message: 'audit log entry 2 has an invalid format' },
    });
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.auditEntry(1) }] });
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, problem: { seq: 1 } });
  });

  it('sees that the newest entries were cut off, or that something was added to one', async () => {
    const { log } = await fill(4);
    await tamper(2, (text) => text.replace('{', '{"extra":1,'));
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, problem: { seq: 2 } });
    await tamper(2, (text) => text.replace('"extra":1,', ''));
    expect(await log.verify(NEVER)).toMatchObject({ ok: true });
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.auditEntry(4) }] });
    expect(await log.verify(NEVER)).toMatchObject({
      ok: false,
      problem: { seq: 4, message: 'audit log entry 4 is missing' },
    });
  });

  it('ends when nobody waits for it any more', async () => {
    const { log } = await fill(2);
    await expect(log.verify(AbortSignal.abort(new Error('gone')))).rejects.toThrow();
  });
});

describe('what is too old or too much', () => {
  it('is forgotten from the front, and the rest still verifies, in the cluster and as a copy', async () => {
    const { log, store, clock } = await fill(250);
    const deps = { store, clock, replica: 'n1', retention: { maxEntries: 30, maxAgeMs: 365 * 86_400_000 } };
    expect(await trimAudit(deps, NEVER)).toBe(220);
    expect(await trimAudit(deps, NEVER)).toBe(0);
    expect((await store.anchor()).start.firstSeq).toBe(221);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 30, firstSeq: 221, lastSeq: 250 });
    await log.append(record());
    const copy: AuditEntry[] = [];
    for await (const entry of log.export(NEVER)) copy.push(entry);
    const check = createChainCheck(sha256Hex, null);
    expect(copy.every(check.add)).toBe(true);
    expect(check.report()).toMatchObject({ ok: true, entries: 31, firstSeq: 221, lastSeq: 251 });
    expect(seqs(await log.list({ limit: 200 }, NEVER)).at(-1)).toBe(221);
  });

  it('goes by age too, but the newest entry stays', async () => {
    const { log, store, clock } = await fill(10);
    const retention = { maxEntries: 1_000, maxAgeMs: 5 * 60_000 };
    // Ten minutes after the first, and the tenth is one minute old.
    expect(await trimAudit({ store, clock, replica: 'n1', retention }, NEVER)).toBe(5);
    await clock.advance(86_400_000);
    expect(await trimAudit({ store, clock, replica: 'n1', retention }, NEVER)).toBe(4);
    expect(await log.verify(NEVER)).toMatchObject({ ok: true, entries: 1, lastSeq: 10 });
  });

  it('shows an entry that somebody else removed behind the anchor', async () => {
    const { log, store, clock } = await fill(6);
    await trimAudit({ store, clock, replica: 'n1', retention: { maxEntries: 4, maxAgeMs: 86_400_000 } }, NEVER);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.auditEntry(3) }] });
    expect(await log.verify(NEVER)).toMatchObject({ ok: false, problem: { seq: 3 } });
  });
});
