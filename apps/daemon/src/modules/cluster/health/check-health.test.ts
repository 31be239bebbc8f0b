import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdStatus } from '@quorate/etcd/api';
import { describe, expect, it } from 'vitest';
import { checkHealth } from './check-health';

const SELF = 1n;
type Seen = Pick<EtcdStatus, 'leaderId' | 'raftTerm'>;

/** `statuses`: what etcd says of itself, one after the other. */
const check = (statuses: Seen[], confirm: (signal: AbortSignal) => Promise<bigint>) => {
  const status = async () => ({ memberId: SELF, isLearner: false, ...statuses.shift() }) as EtcdStatus;
  const here = {
    etcd: { status },
    isServing: () => true,
    observer: { feed: { get: () => ({ members: [] }) } },
    stores: { ca: { confirm } },
  };
  return checkHealth(here, { isStopping: () => false, isActive: async () => false }, new AbortController().signal);
};

describe('whether this replica leads', () => {
  const leading = { leaderId: SELF, raftTerm: 4n };

  it('is so when a read is confirmed in its term', async () => {
    expect(await check([leading], async () => 4n)).toMatchObject({ ready: true, isLeader: true });
  });

  it('is not so when nobody confirms a read', async () => {
    expect(await check([leading], () => Promise.reject(new AppError('TIMEOUT', { message: 'late' })))).toMatchObject({
      ready: false,
      isLeader: false,
    });
  });

  it('is not so when it thought so, and its successor confirmed the read', async () => {
    expect(await check([leading, { leaderId: 2n, raftTerm: 5n }], async () => 5n)).toMatchObject({
      ready: true,
      isLeader: false,
    });
  });

  it('is not so as soon as etcd loses its leader while the read is outstanding', async () => {
    expect(await check([leading, { leaderId: 0n, raftTerm: 4n }], () => new Promise(() => undefined))).toMatchObject({
      hasQuorum: false,
      reason: 'the cluster has no leader',
    });
  });

  it('is said at once without a leader, and the read is given up', async () => {
    const asked: AbortSignal[] = [];
    const health = await check([{ leaderId: 0n, raftTerm: 4n }], (signal) => new Promise(() => asked.push(signal)));
    expect([health.reason, asked.map(({ aborted }) => aborted)]).toEqual(['the cluster has no leader', [true]]);
  });
});
