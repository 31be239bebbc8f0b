// Tests how n2 "stands aside", that is, stops its etcd while another replica recovers the cluster.

import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { createStandAside, type StandAsideDeps } from './stand-aside';
import { makeReport } from './testing/fake-survivors';

const NEVER = new AbortController().signal;

const createSurvivor = (overrides: Partial<StandAsideDeps> = {}) => {
  const calls: string[] = [];
  let wake: () => void = () => undefined;
  const standAside = createStandAside({
    clock: {
      sleep: () =>
        new Promise((resolve) => {
          wake = resolve;
        }),
    },
    logger: { warn: () => undefined },
    signal: NEVER,
    getLocalReport: async () => makeReport('n2'),
    findStopBlocker: () => null,
    canReadWithQuorum: async () => false,
    stopEtcd: async () => void calls.push('stopped'),
    restartSoon: () => void calls.push('restarted'),
    ...overrides,
  });
  const orderStop = (memberName = 'n1', order = {}) =>
    standAside.handleOrder(
      { order: 'stop-etcd', report: makeReport(memberName), acceptLoss: false, ...order },
      { memberName },
      NEVER,
    );
  return { standAside, orderStop, calls, expireTimeout: () => wake() };
};

describe('a replica that is ordered to stand aside', () => {
  it('stops its etcd once and reports its last log index', async () => {
    const { standAside, orderStop, calls } = createSurvivor();
    expect(await standAside.view()).toMatchObject({ rejection: null, report: { memberName: 'n2' } });
    expect(await orderStop()).toMatchObject({ report: { lastIndex: '100' } });
    await orderStop();
    expect(calls).toEqual(['stopped']);
    expect(standAside.recoveringReplica()).toBe('n1');
  });

  it('refuses if it sees a quorum or a majority confirms a read', async () => {
    const withQuorum = createSurvivor({ findStopBlocker: () => 'the cluster has quorum, so no recovery is needed' });
    await expect(withQuorum.orderStop()).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message: expect.stringContaining('the cluster has quorum'),
    });
    expect(await withQuorum.standAside.view()).toMatchObject({
      rejection: expect.stringContaining('the cluster has quorum'),
    });
    const withConfirmedRead = createSurvivor({ canReadWithQuorum: async () => true });
    await expect(withConfirmedRead.orderStop()).rejects.toMatchObject({
      message: expect.stringContaining('confirmed a read'),
    });
    expect([...withQuorum.calls, ...withConfirmedRead.calls]).toEqual([]);
  });

  it('refuses if the recovering replica has an older log, unless the loss was accepted', async () => {
    const newer = createSurvivor({ getLocalReport: async () => makeReport('n2', { lastIndex: '101' }) });
    await expect(newer.orderStop()).rejects.toMatchObject({
      message: expect.stringContaining(
        'its Raft log is newer (index 101) than the log on the recovering host (index 100)',
      ),
    });
    await newer.orderStop('n1', { acceptLoss: true });
    expect(newer.calls).toEqual(['stopped']);
  });

  it('refuses an order from another generation or cluster', async () => {
    const { orderStop, calls } = createSurvivor();
    for (const report of [makeReport('n1', { generation: 2 }), makeReport('n1', { clusterId: 'f'.repeat(16) })])
      await expect(orderStop('n1', { report })).rejects.toBeInstanceOf(AppError);
    expect(calls).toEqual([]);
  });

  it('stands aside for only one replica, and restarts when that replica releases it', async () => {
    const { standAside, orderStop, calls } = createSurvivor();
    await orderStop('n1');
    await expect(orderStop('n3')).rejects.toMatchObject({
      message: expect.stringContaining('already stopped its etcd for a recovery on n1'),
    });
    await standAside.handleOrder({ order: 'release' }, { memberName: 'n3' }, NEVER);
    expect(calls).toEqual(['stopped']);
    await standAside.handleOrder({ order: 'release' }, { memberName: 'n1' }, NEVER);
    expect(calls).toEqual(['stopped', 'restarted']);
  });

  it('restarts if it is not released before the timeout', async () => {
    const { orderStop, calls, expireTimeout } = createSurvivor();
    await orderStop();
    expireTimeout();
    await expect.poll(() => calls, { timeout: 20_000 }).toEqual(['stopped', 'restarted']);
  });
});
