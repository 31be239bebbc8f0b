// Tests when `commit` resends a write, with a fake etcd client and fake timers.

import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, EtcdStatus, TxnResult } from '@quorate/etcd/api';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { commit } from './txn';

/**
 * Creates a fake etcd client whose transactions stay pending until the test calls `respond` with the attempt's index.
 */
const createSilentEtcd = () => {
  const attempts: ((result: TxnResult) => void)[] = [];
  const member = { leaderId: 1n, raftTerm: 2n };
  const status = vi.fn(async () => ({ ...member }) as EtcdStatus);
  const txn: EtcdClient['txn'] = () => new Promise((resolve) => attempts.push(resolve));
  const get = vi.fn(async () => null);
  const etcd = { txn, status, get };
  const write = (key = 'k', totalMs?: number) =>
    commit(
      { etcd },
      { compares: [{ kind: 'create-revision', key, equals: 0n }], then: [{ kind: 'put', key, value: Buffer.of(1) }] },
      { totalMs },
    );
  const respond = (attemptIndex: number, succeeded = true) =>
    attempts[attemptIndex]?.({ succeeded, revision: 1n, gets: succeeded ? [] : [null] });
  return { write, respond, member, status, get, sent: () => attempts.length };
};

describe('commit without a response', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
  afterEach(() => void vi.useRealTimers());

  it('does not resend writes that are only slow, and shares the status polls between them', async () => {
    const { write, respond, sent, status } = createSilentEtcd();
    const written = Array.from({ length: 100 }, (_, index) => write(`k${index}`));
    await vi.advanceTimersByTimeAsync(400);
    expect(sent()).toBe(100);
    expect(status.mock.calls.length).toBeLessThanOrEqual(101);
    for (const index of written.keys()) respond(index);
    await Promise.all(written);
    status.mockClear();
    await vi.advanceTimersByTimeAsync(10_000);
    expect(status).not.toHaveBeenCalled();
  });

  it.each([
    ['the leader has changed', { leaderId: 2n }],
    ['the same leader was reelected', { raftTerm: 3n }],
  ])('resends the write after the next status poll when %s', async (_, change) => {
    const { write, respond, sent, member } = createSilentEtcd();
    const written = write();
    await vi.advanceTimersByTimeAsync(50);
    Object.assign(member, change);
    await vi.advanceTimersByTimeAsync(5);
    expect(sent()).toBe(2);
    await vi.advanceTimersByTimeAsync(400);
    expect(sent()).toBe(2);
    respond(1);
    expect(await written).toMatchObject({ ok: true });
  });

  it('accepts a response that arrives while the timeout is being diagnosed', async () => {
    const { write, respond, get } = createSilentEtcd();
    get.mockImplementation(async () => respond(0) ?? null);
    const written = write();
    await vi.advanceTimersByTimeAsync(4_000);
    expect(get).toHaveBeenCalled();
    expect(await written).toMatchObject({ ok: true });
  });

  it.each([
    ['TIMEOUT', async () => ({ leaderId: 1n })],
    ['NO_QUORUM', async () => ({ leaderId: 0n })],
    ['ETCD_UNAVAILABLE', () => Promise.reject(new AppError('ETCD_UNAVAILABLE', { message: 'down' }))],
  ])('fails with %s after 3.5 seconds, or after the time that the caller allows', async (code, readStatus) => {
    const { write, status } = createSilentEtcd();
    status.mockImplementation(readStatus as () => Promise<EtcdStatus>);
    const failures: string[] = [];
    for (const totalMs of [300, undefined]) write('k', totalMs).catch((error: AppError) => failures.push(error.code));
    await vi.advanceTimersByTimeAsync(300);
    expect(failures).toEqual([code]);
    await vi.advanceTimersByTimeAsync(3_100);
    expect(failures).toEqual([code]);
    await vi.advanceTimersByTimeAsync(100);
    expect(failures).toEqual([code, code]);
  });

  it('polls less often once the wait is longer than any election', async () => {
    const { write, status } = createSilentEtcd();
    void write('k', 60_000);
    await vi.advanceTimersByTimeAsync(6_000);
    status.mockClear();
    await vi.advanceTimersByTimeAsync(1_000);
    expect(status).toHaveBeenCalledTimes(10);
  });

  it('does not resend the write while there is no leader', async () => {
    const { write, sent, member } = createSilentEtcd();
    void write();
    member.leaderId = 0n;
    await vi.advanceTimersByTimeAsync(400);
    expect(sent()).toBe(1);
  });

  it('resends after a long wait, and reports a conflict without waiting forever for the first attempt', async () => {
    const { write, respond, sent } = createSilentEtcd();
    const written = write();
    await vi.advanceTimersByTimeAsync(600);
    expect(sent()).toBe(2);
    respond(1, false);
    await vi.advanceTimersByTimeAsync(200);
    expect(await written).toEqual({ ok: false, reads: [] });
  });
});
