import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdStatus } from '@quorate/etcd/api';
import { describe, expect, it } from 'vitest';
import { checkReadiness } from './readiness';

const SELF = 1n;
type LeaderStatus = Pick<EtcdStatus, 'leaderId' | 'raftTerm'>;

/** Runs `checkReadiness` against a fake etcd that returns `statuses` in order. `confirm` is the linearizable read. */
const check = (
  statuses: LeaderStatus[],
  confirm: (signal: AbortSignal) => Promise<bigint>,
  blockReason: AppError | null = null,
) => {
  const status = async () => ({ memberId: SELF, isLearner: false, ...statuses.shift() }) as EtcdStatus;
  const context = {
    access: { getBlockReason: () => blockReason },
    etcd: { status },
    isServing: () => true,
    observer: { feed: { get: () => ({ members: [] }) } },
    stores: { ca: { confirm } },
  };
  return checkReadiness(
    context,
    { isStopping: () => false, isActive: async () => false },
    new AbortController().signal,
  );
};

it('reports a replica that rejects all credentials as not ready, with the reason and the remedy', async () => {
  const reason = new AppError('STARTING', { message: 'waiting for n1', hint: 'Start n1.' });
  expect(await check([{ leaderId: SELF, raftTerm: 4n }], async () => 4n, reason)).toMatchObject({
    ready: false,
    hasQuorum: true,
    reason: 'waiting for n1. Start n1.',
  });
});

describe('leader detection in checkReadiness', () => {
  const leaderStatus = { leaderId: SELF, raftTerm: 4n };

  it("reports leadership if a read is confirmed in the leader's term", async () => {
    expect(await check([leaderStatus], async () => 4n)).toMatchObject({ ready: true, isLeader: true });
  });

  it('reports no leadership if the read times out', async () => {
    expect(
      await check([leaderStatus], () => Promise.reject(new AppError('TIMEOUT', { message: 'late' }))),
    ).toMatchObject({
      ready: false,
      isLeader: false,
    });
  });

  it('reports no leadership if a newer leader confirmed the read', async () => {
    expect(await check([leaderStatus, { leaderId: 2n, raftTerm: 5n }], async () => 5n)).toMatchObject({
      ready: true,
      isLeader: false,
    });
  });

  it('reports lost quorum as soon as etcd loses its leader during the read', async () => {
    expect(
      await check([leaderStatus, { leaderId: 0n, raftTerm: 4n }], () => new Promise(() => undefined)),
    ).toMatchObject({
      hasQuorum: false,
      reason: 'the cluster has no leader',
    });
  });

  it('responds immediately and cancels the read if there is no leader', async () => {
    const readSignals: AbortSignal[] = [];
    const health = await check(
      [{ leaderId: 0n, raftTerm: 4n }],
      (signal) => new Promise(() => readSignals.push(signal)),
    );
    expect([health.reason, readSignals.map(({ aborted }) => aborted)]).toEqual(['the cluster has no leader', [true]]);
  });
});
