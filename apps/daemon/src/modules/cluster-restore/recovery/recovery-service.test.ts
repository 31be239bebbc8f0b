// Tests the quorum recovery service as n1 in a cluster of five voters. The journal is a real file. etcd and the other
// replicas are fakes, which log their calls in `calls`.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openRecoveryJournal, type RecoveryRequest } from './journal';
import type { PeerState } from './plan';
import type { QuorumLossTimer } from './quorum-loss-timer';
import type { RecoverDeps } from './recover-member';
import { createRecoveryService, type RecoveryServiceDeps } from './recovery-service';
import { makeReport, makeRunningPeer, makeSurvey } from './testing/fake-survivors';

const REQUESTER: RecoveryRequest['by'] = {
  kind: 'session',
  name: 'ada',
  id: 'u1',
  role: 'admin',
  from: '192.0.2.1',
  requestId: 'r1',
};
const NEVER = new AbortController().signal;
const CONFIRMED = { confirm: 'n1-g2', acceptLoss: false };

const lostFor = (ms: number | null): QuorumLossTimer => ({ note: () => undefined, elapsedMs: () => ms });

let dataDir: string;
let calls: string[];
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-room-'));
  calls = [];
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

/** Returns dependencies with which the rebuild always fails. The integration tests cover successful rebuilds. */
const createFailingDeps = async (): Promise<RecoverDeps> => ({
  etcd: '/bin/false',
  etcdutl: '/bin/false',
  searchPath: '',
  failpoint: () => undefined,
  report: () => undefined,
  signal: NEVER,
  clock: { now: () => 0 },
  paths: { dataDir, etcdDir: join(dataDir, 'etcd'), pkiDir: join(dataDir, 'pki') },
  writeIdentity: async () => undefined,
});

const createService = async (overrides: Partial<RecoveryServiceDeps> = {}, others: readonly PeerState[] = []) => {
  const journal = await openRecoveryJournal({ dataDir, clock: { now: () => 0 }, failpoint: () => undefined });
  const service = createRecoveryService({
    clock: { now: () => 0, sleep: () => new Promise(() => undefined) },
    logger: { warn: () => undefined },
    signal: NEVER,
    selfName: 'n1',
    generation: 1,
    dataDir,
    peerUrl: 'https://n1:2380',
    clusterToken: 'quorate',
    journal,
    lossTimer: lostFor(25_000),
    neededMs: 20_000,
    findBlocker: () => null,
    getLocalReport: async () => makeReport('n1'),
    surveyCluster: async () => makeSurvey(others),
    canReadWithQuorum: async () => false,
    order: async (url, order) => {
      calls.push(`${order.order} ${url}`);
      return { report: makeReport('n2'), rejection: null };
    },
    createRecoverDeps: createFailingDeps,
    stopEtcd: async () => void calls.push('stopped'),
    restartSoon: () => void calls.push('restarted'),
    ...overrides,
  });
  return { service, journal };
};

describe('the preconditions of a recovery', () => {
  it.each([
    ['a replica that sees a quorum', { lossTimer: lostFor(null) }, /the cluster has quorum/],
    ['a replica that has only just lost quorum', { lossTimer: lostFor(7_400) }, /only 7 s ago/],
    [
      'a replica with another operation in progress',
      { findBlocker: () => 'restore 5f is in progress on this host' },
      /restore 5f/,
    ],
    ['a replica whose read a majority just confirmed', { canReadWithQuorum: async () => true }, /confirmed a read/],
  ] as const)('rejects a recovery on %s', async (_title, overrides, expectedMessage) => {
    const { service, journal } = await createService(overrides);
    await expect(service.apply(CONFIRMED, REQUESTER, NEVER)).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message: expect.stringMatching(expectedMessage),
    });
    expect([journal.current(), calls]).toEqual([null, []]);
  });

  it('rejects a recovery without stopping anything if etcdutl is missing', async () => {
    const { service } = await createService(
      { createRecoverDeps: () => Promise.reject(new AppError('ETCD_NOT_FOUND', { message: 'no etcdutl' })) },
      [makeRunningPeer('n2')],
    );
    await expect(service.apply(CONFIRMED, REQUESTER, NEVER)).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
    expect(calls).toEqual([]);
  });

  it('rejects a recovery with the wrong confirmation text', async () => {
    const { service } = await createService();
    await expect(service.apply({ confirm: 'n1', acceptLoss: true }, REQUESTER, NEVER)).rejects.toMatchObject({
      code: 'CONFIRMATION_REQUIRED',
    });
    expect(await service.status()).toMatchObject({
      rejection: null,
      recovery: null,
      lostForMs: 25_000,
    });
  });
});

describe('starting a recovery', () => {
  it('stops etcd on the other replicas and then locally, and restarts all of them if the rebuild fails', async () => {
    const { service, journal } = await createService({}, [makeRunningPeer('n2')]);
    expect(await service.apply(CONFIRMED, REQUESTER, NEVER)).toMatchObject({
      recovery: { outcome: 'open', by: 'ada', toGeneration: 2 },
      rejection: expect.stringContaining('in progress'),
    });
    expect(service.isSwitching()).toBe(true);
    await expect(service.apply(CONFIRMED, REQUESTER, NEVER)).rejects.toMatchObject({
      message: expect.stringContaining('in progress'),
    });
    expect(await service.view()).toMatchObject({ rejection: 'the host is running its own recovery' });
    await expect
      .poll(() => calls, { timeout: 20_000 })
      .toEqual(['stop-etcd https://n2:8443', 'stopped', 'release https://n2:8443', 'restarted']);
    expect(journal.current()).toMatchObject({ outcome: 'failed', problem: expect.stringContaining('ENOENT') });
    expect(await service.status()).toMatchObject({ rejection: null, recovery: { outcome: 'failed', phase: null } });
  });

  it('releases all replicas and does not start if one of them refuses to stop', async () => {
    const order: RecoveryServiceDeps['order'] = async (url, { order: orderName }) => {
      calls.push(`${orderName} ${url}`);
      if (orderName === 'stop-etcd' && url.includes('n3'))
        throw new AppError('RECOVERY_REFUSED', {
          message: 'the cluster has quorum: a majority of voters just confirmed a read',
        });
      return { report: makeReport('n2'), rejection: null };
    };
    const { service, journal } = await createService({ order }, [makeRunningPeer('n2'), makeRunningPeer('n3')]);
    await expect(service.apply({ ...CONFIRMED, acceptLoss: true }, REQUESTER, NEVER)).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message:
        'n3 did not stop its etcd for the recovery: the cluster has quorum: a majority of voters just confirmed a read',
    });
    expect(calls.filter((line) => line.startsWith('release'))).toEqual([
      'release https://n2:8443',
      'release https://n3:8443',
    ]);
    expect(journal.current()).toBeNull();
  });

  it("does not start if another replica's log turns out to be newer after it has stopped", async () => {
    const order: RecoveryServiceDeps['order'] = async () => ({
      report: makeReport('n2', { lastIndex: '101' }),
      rejection: null,
    });
    const { service } = await createService({ order }, [makeRunningPeer('n2')]);
    await expect(service.apply(CONFIRMED, REQUESTER, NEVER)).rejects.toMatchObject({
      message: expect.stringContaining(
        'its Raft log is newer (index 101) than the log on the recovering host (index 100)',
      ),
    });
  });

  it("does not start on a replica that has stopped its etcd for another replica's recovery", async () => {
    const { service } = await createService();
    await service.handleOrder(
      { order: 'stop-etcd', report: makeReport('n2'), acceptLoss: false },
      { memberName: 'n2' },
      NEVER,
    );
    await expect(service.apply(CONFIRMED, REQUESTER, NEVER)).rejects.toMatchObject({
      message: 'this host has stopped its etcd so that n2 can recover the cluster',
    });
    expect(await service.status()).toMatchObject({ recoveringHost: 'n2' });
  });
});

it('lists the members and plans the recovery from their state', async () => {
  const { service } = await createService({}, [makeRunningPeer('n2')]);
  expect((await service.report(NEVER)).members.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3', 'n4', 'n5']);
  expect(await service.plan(NEVER)).toMatchObject({ replicasToStop: ['n2'], confirmation: 'n1-g2' });
});
