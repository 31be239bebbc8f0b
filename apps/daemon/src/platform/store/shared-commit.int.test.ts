import type { EtcdClient, Op } from '@quorate/etcd/api';
import { bytes, text } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createSharedCommit } from './shared-commit';
import { createLossyEtcd } from './testing/lossy-etcd';

const put = (key: string, value: string): Op => ({ kind: 'put', key, value: bytes(value) });
const creation = (key: string, value = key) => ({
  compares: [{ kind: 'create-revision', key, equals: 0n } as const],
  then: [put(key, value)],
  reads: [key],
});
const named = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}/${index}`);

describe('transactions that are committed together', () => {
  let server: TestEtcd;
  let etcd: EtcdClient;
  beforeAll(async () => {
    server = await startTestEtcd({ address: '127.0.24.71' });
    etcd = server.client;
  });
  afterAll(() => server?.stop());
  const revisionsOf = async (prefix: string) =>
    (await etcd.range({ prefix })).kvs.map(({ modRevision }) => modRevision);

  it('are as few as etcd takes, and the first waits for nobody', async () => {
    const shared = createSharedCommit(etcd);
    const results = await Promise.all(named('many', 201).map((key) => shared(creation(key))));
    expect(results.every(({ ok }) => ok)).toBe(true);
    const revisions = await revisionsOf('many/');
    expect(revisions).toHaveLength(201);
    expect(new Set(revisions).size).toBe(3);
  });

  it('stay below the size that etcd takes', async () => {
    const shared = createSharedCommit(etcd);
    await Promise.all(named('large', 7).map((key) => shared(creation(key, 'x'.repeat(400_000)))));
    expect(new Set(await revisionsOf('large/')).size).toBe(4);
  });

  it('fail each for its own reason alone, and are told what they asked for', async () => {
    const shared = createSharedCommit(etcd);
    await shared(creation('own/taken', 'before'));
    const leased = { ...creation('own/leased'), then: [{ ...put('own/leased', ''), lease: 404n }] };
    for (const [round, odd] of [creation('own/taken'), leased].entries()) {
      const [first, second, third] = named(`own/${round}`, 3).map((key) => shared(creation(key)));
      const told = await shared(odd).then(
        (result) => (result.ok ? null : result.reads.map((kv) => kv && text(kv.value))),
        (error) => error.code,
      );
      expect(told).toEqual([['before'], 'NOT_FOUND'][round]);
      expect(await Promise.all([first, second, third])).toMatchObject([{ ok: true }, { ok: true }, { ok: true }]);
    }
  });

  it('have one winner where they want the same key', async () => {
    const shared = createSharedCommit(etcd);
    void shared(creation('race/ahead'));
    const results = await Promise.all(
      named('by', 10).map((by) =>
        shared({ ...creation('race/key'), then: [put(`race/${by}`, ''), put('race/key', by)] }),
      ),
    );
    expect(results.filter(({ ok }) => ok)).toHaveLength(1);
    expect(await revisionsOf('race/by/')).toHaveLength(1);
  });

  it('do not both hold where each changes what the other compares', async () => {
    const shared = createSharedCommit(etcd);
    void shared(creation('skew/ahead'));
    const unless = (own: string, other: string) =>
      shared({ ...creation(own), compares: [...creation(own).compares, ...creation(other).compares] });
    const results = await Promise.all([unless('skew/a', 'skew/b'), unless('skew/b', 'skew/a')]);
    expect(results.filter(({ ok }) => ok)).toHaveLength(1);
  });

  it('are known to be written when the answer is lost', async () => {
    const shared = createSharedCommit(createLossyEtcd(etcd, ['pass', 'apply-and-lose']).etcd);
    const results = await Promise.all(named('lost', 4).map((key) => shared(creation(key))));
    expect(results.map(({ ok }) => ok)).toEqual([true, true, true, true]);
    expect(new Set(await revisionsOf('lost/')).size).toBe(2);
  });

  it('are not taken for written because somebody else wrote what the first of them wanted to', async () => {
    const alike = async () => void (await etcd.txn({ compares: [], then: creation('alike/1').then }));
    const shared = createSharedCommit(createLossyEtcd(etcd, ['pass', 'lose'], alike).etcd);
    await Promise.all(named('alike', 4).map((key) => shared(creation(key))));
    expect(await revisionsOf('alike/')).toHaveLength(4);
  });
});
