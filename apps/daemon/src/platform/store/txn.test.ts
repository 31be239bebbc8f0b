import type { EtcdClient, EtcdStatus, TxnResult } from '@quorate/etcd/api';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { commit } from './txn';

/** The port of a member that answers when the test says so. */
const createSilentEtcd = () => {
  const copies: ((result: TxnResult) => void)[] = [];
  const member = { leaderId: 1n, raftTerm: 2n };
  const status = vi.fn(async () => ({ ...member }) as EtcdStatus);
  const txn: EtcdClient['txn'] = () => new Promise((resolve) => copies.push(resolve));
  const get = vi.fn(async () => null);
  const etcd = { txn, status, get };
  const write = (key = 'k', totalMs?: number) =>
    commit(
      { etcd },
      { compares: [{ kind: 'create-revision', key, equals: 0n }], then: [{ kind: 'put', key, value: Buffer.of(1) }] },
      { totalMs },
    );
  const answer = (copy: number, succeeded = true) =>
    copies[copy]?.({ succeeded, revision: 1n, gets: succeeded ? [] : [null] });
  return { write, answer, member, status, get, sent: () => copies.length };
};

describe('a write that is not answered', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
  afterEach(() => void vi.useRealTimers());

  it('is not sent again because it waits behind others, and all of them share each look', async () => {
    const { write, answer, sent, status } = createSilentEtcd();
    const written = Array.from({ length: 100 }, (_, index) => write(`k${index}`));
    await vi.advanceTimersByTimeAsync(400);
    expect(sent()).toBe(100);
    expect(status.mock.calls.length).toBeLessThanOrEqual(101);
    for (const index of written.keys()) answer(index);
    await Promise.all(written);
    status.mockClear();
    await vi.advanceTimersByTimeAsync(10_000);
    expect(status).not.toHaveBeenCalled();
  });

  it.each([
    ['the leader has changed', { leaderId: 2n }],
    ['the same one was elected anew', { raftTerm: 3n }],
  ])('is sent again with the next look when %s', async (_, change) => {
    const { write, answer, sent, member } = createSilentEtcd();
    const written = write();
    await vi.advanceTimersByTimeAsync(50);
    Object.assign(member, change);
    await vi.advanceTimersByTimeAsync(5);
    expect(sent()).toBe(2);
    await vi.advanceTimersByTimeAsync(400);
    expect(sent()).toBe(2);
    answer(1);
    expect(await written).toMatchObject({ ok: true });
  });

  it('counts an answer that comes while it is found out why none came', async () => {
    const { write, answer, get } = createSilentEtcd();
    get.mockImplementation(async () => answer(0) ?? null);
    const written = write();
    await vi.advanceTimersByTimeAsync(4_000);
    expect(get).toHaveBeenCalled();
    expect(await written).toMatchObject({ ok: true });
  });

  it('has the member asked seldom when the silence outlasts every election', async () => {
    const { write, status } = createSilentEtcd();
    void write('k', 60_000);
    await vi.advanceTimersByTimeAsync(6_000);
    status.mockClear();
    await vi.advanceTimersByTimeAsync(1_000);
    expect(status).toHaveBeenCalledTimes(10);
  });

  it('is not sent again while nobody leads', async () => {
    const { write, sent, member } = createSilentEtcd();
    void write();
    member.leaderId = 0n;
    await vi.advanceTimersByTimeAsync(400);
    expect(sent()).toBe(1);
  });

  it('is sent again after a long silence, and a conflict of that copy does not wait for the first for ever', async () => {
    const { write, answer, sent } = createSilentEtcd();
    const written = write();
    await vi.advanceTimersByTimeAsync(600);
    expect(sent()).toBe(2);
    answer(1, false);
    await vi.advanceTimersByTimeAsync(200);
    expect(await written).toEqual({ ok: false, reads: [] });
  });
});
