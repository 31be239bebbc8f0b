// Tests the batching of transactions against a real etcd.

import type { EtcdClient, Op } from '@quorate/etcd/api';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import { bytes, text } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createSharedCommit } from './shared-commit';
import { createLossyEtcd } from './testing/lossy-etcd';

const put = (key: string, value: string): Op => ({ kind: 'put', key, value: bytes(value) });
const createTxn = (key: string, value = key) => ({
  compares: [{ kind: 'create-revision', key, equals: 0n } as const],
  then: [put(key, value)],
  reads: [key],
});
const keysUnder = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}/${index}`);

describe('createSharedCommit', () => {
  let server: ServiceEtcd;
  let etcd: EtcdClient;
  beforeAll(async () => {
    server = await startServiceEtcd({ address: '127.0.24.72' });
    etcd = server.client;
  });
  afterAll(() => server?.stop());
  const readRevisions = async (prefix: string) =>
    (await etcd.range({ prefix })).kvs.map(({ modRevision }) => modRevision);

  it('sends the first transaction immediately, and packs the rest into as few commits as etcd allows', async () => {
    const commitShared = createSharedCommit(etcd);
    const results = await Promise.all(keysUnder('many', MAX_TXN_OPS + 2).map((key) => commitShared(createTxn(key))));
    expect(results.every(({ ok }) => ok)).toBe(true);
    const revisions = await readRevisions('many/');
    expect(revisions).toHaveLength(MAX_TXN_OPS + 2);
    expect(new Set(revisions).size).toBe(3);
  });

  it('keeps each batch below the size limit of etcd', async () => {
    const commitShared = createSharedCommit(etcd);
    await Promise.all(keysUnder('large', 7).map((key) => commitShared(createTxn(key, 'x'.repeat(400_000)))));
    expect(new Set(await readRevisions('large/')).size).toBe(4);
  });

  it('fails only the transaction that caused the failure, and returns its requested reads', async () => {
    const commitShared = createSharedCommit(etcd);
    await commitShared(createTxn('own/taken', 'before'));
    const leased = { ...createTxn('own/leased'), then: [{ ...put('own/leased', ''), lease: 404n }] };
    for (const [round, failing] of [createTxn('own/taken'), leased].entries()) {
      const [first, second, third] = keysUnder(`own/${round}`, 3).map((key) => commitShared(createTxn(key)));
      const outcome = await commitShared(failing).then(
        (result) => (result.ok ? null : result.reads.map((kv) => kv && text(kv.value))),
        (error) => error.code,
      );
      expect(outcome).toEqual([['before'], 'NOT_FOUND'][round]);
      expect(await Promise.all([first, second, third])).toMatchObject([{ ok: true }, { ok: true }, { ok: true }]);
    }
  });

  it('lets only one transaction create a contested key', async () => {
    const commitShared = createSharedCommit(etcd);
    void commitShared(createTxn('race/ahead'));
    const results = await Promise.all(
      keysUnder('by', 10).map((writer) =>
        commitShared({ ...createTxn('race/key'), then: [put(`race/${writer}`, ''), put('race/key', writer)] }),
      ),
    );
    expect(results.filter(({ ok }) => ok)).toHaveLength(1);
    expect(await readRevisions('race/by/')).toHaveLength(1);
  });

  it('commits only one of two transactions that each write what the other compares', async () => {
    const commitShared = createSharedCommit(etcd);
    void commitShared(createTxn('skew/ahead'));
    const createUnlessExists = (key: string, other: string) =>
      commitShared({ ...createTxn(key), compares: [...createTxn(key).compares, ...createTxn(other).compares] });
    const results = await Promise.all([createUnlessExists('skew/a', 'skew/b'), createUnlessExists('skew/b', 'skew/a')]);
    expect(results.filter(({ ok }) => ok)).toHaveLength(1);
  });

  it('reports success when the response to a batch is lost', async () => {
    const commitShared = createSharedCommit(createLossyEtcd(etcd, ['pass', 'apply-and-lose']).etcd);
    const results = await Promise.all(keysUnder('lost', 4).map((key) => commitShared(createTxn(key))));
    expect(results.map(({ ok }) => ok)).toEqual([true, true, true, true]);
    expect(new Set(await readRevisions('lost/')).size).toBe(2);
  });

  it('does not treat a lost batch as applied when another writer duplicates its first write', async () => {
    const writeSameValue = async () => void (await etcd.txn({ compares: [], then: createTxn('alike/1').then }));
    const commitShared = createSharedCommit(createLossyEtcd(etcd, ['pass', 'lose'], writeSameValue).etcd);
    await Promise.all(keysUnder('alike', 4).map((key) => commitShared(createTxn(key))));
    expect(await readRevisions('alike/')).toHaveLength(4);
  });
});
