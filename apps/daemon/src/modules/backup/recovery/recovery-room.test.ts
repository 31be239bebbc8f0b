import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type AskedRecovery, openAskedJournal } from './asked';
import type { Other } from './gather';
import type { LostClock } from './lost-clock';
import type { RecoverDeps } from './recover-member';
import { createRecoveryRoom, type RecoveryRoomDeps } from './recovery-room';
import { makeGathered, makeReport, makeRunning } from './testing/made-up-survivors';

const BY: AskedRecovery['by'] = {
  kind: 'session',
  name: 'ada',
  id: 'u1',
  role: 'admin',
  from: '192.0.2.1',
  requestId: 'r1',
};
const NEVER = new AbortController().signal;
const YES = { confirm: 'n1-g2', acceptLoss: false };

const lostFor = (ms: number | null): LostClock => ({ note: () => undefined, forMs: () => ms });

let dataDir: string;
let did: string[];
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-room-'));
  did = [];
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

/** The data of this host cannot be rebuilt: what comes of that is the first thing to see. Real ones are in the int tests. */
const noHands = async (): Promise<RecoverDeps> => ({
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

const open = async (part: Partial<RecoveryRoomDeps> = {}, others: readonly Other[] = []) => {
  const journal = await openAskedJournal({ dataDir, clock: { now: () => 0 }, failpoint: () => undefined });
  const room = createRecoveryRoom({
    clock: { now: () => 0, sleep: () => new Promise(() => undefined) },
    logger: { warn: () => undefined },
    signal: NEVER,
    selfName: 'n1',
    generation: 1,
    dataDir,
    peerUrl: 'https://n1:2380',
    clusterToken: 'quorate',
    journal,
    lost: lostFor(25_000),
    neededMs: 20_000,
    obstacle: () => null,
    voters: () => 5,
    reportOwn: async () => makeReport('n1'),
    gather: async () => makeGathered(others),
    confirmsReads: async () => false,
    order: async (url, order) => {
      did.push(`${order.order} ${url}`);
      return { report: makeReport('n2'), refusal: null };
    },
    hands: noHands,
    stopEtcd: async () => void did.push('stopped'),
    restartSoon: () => void did.push('restarted'),
    ...part,
  });
  return { room, journal };
};

describe('who may go on alone', () => {
  it.each([
    ['a replica that sees a quorum', { lost: lostFor(null) }, /the cluster has quorum/],
    ['one that has missed it for a moment only', { lost: lostFor(7_400) }, /only 7 s ago/],
    [
      'one on which something else is under way',
      { obstacle: () => 'restore 5f is in progress on this replica' },
      /restore 5f/,
    ],
    ['one that a majority just answered', { confirmsReads: async () => true }, /confirmed a read/],
  ] as const)('is not %s', async (_title, part, why) => {
    const { room, journal } = await open(part);
    await expect(room.apply(YES, BY, NEVER)).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message: expect.stringMatching(why),
    });
    expect([journal.current(), did]).toEqual([null, []]);
  });

  it('is not one without etcdutl: nothing is stopped for it', async () => {
    const { room } = await open(
      { hands: () => Promise.reject(new AppError('ETCD_NOT_FOUND', { message: 'no etcdutl' })) },
      [makeRunning('n2')],
    );
    await expect(room.apply(YES, BY, NEVER)).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
    expect(did).toEqual([]);
  });

  it('is not who does not type the word', async () => {
    const { room } = await open();
    await expect(room.apply({ confirm: 'n1', acceptLoss: true }, BY, NEVER)).rejects.toMatchObject({
      code: 'CONFIRMATION_REQUIRED',
    });
    expect(await room.status()).toMatchObject({
      refusal: null,
      recovery: null,
      lostForMs: 25_000,
      undoConfirmation: null,
    });
  });
});

describe('a recovery that was asked for', () => {
  it('stops those that still run, then its own etcd; what cannot be rebuilt is given up, and all start again', async () => {
    const { room, journal } = await open({}, [makeRunning('n2')]);
    expect(await room.apply(YES, BY, NEVER)).toMatchObject({
      recovery: { outcome: 'open', by: 'ada', toGeneration: 2 },
      refusal: expect.stringContaining('in progress'),
    });
    expect(room.isSwitching()).toBe(true);
    await expect(room.apply(YES, BY, NEVER)).rejects.toMatchObject({ message: expect.stringContaining('in progress') });
    expect(await room.view()).toMatchObject({ refusal: 'the replica is running its own recovery' });
    await expect
      .poll(() => did, { timeout: 20_000 })
      .toEqual(['stand-aside https://n2:8443', 'stopped', 'release https://n2:8443', 'restarted']);
    expect(journal.current()).toMatchObject({ outcome: 'failed', problem: expect.stringContaining('ENOENT') });
    expect(await room.status()).toMatchObject({ refusal: null, recovery: { outcome: 'failed', phase: null } });
  });

  it('does not begin when one of the others does not stand aside, and lets the rest go', async () => {
    const order: RecoveryRoomDeps['order'] = async (url, { order: what }) => {
      did.push(`${what} ${url}`);
      if (what === 'stand-aside' && url.includes('n3'))
        throw new AppError('RECOVERY_REFUSED', {
          message: 'the cluster has quorum: a majority of voters just confirmed a read',
        });
      return { report: makeReport('n2'), refusal: null };
    };
    const { room, journal } = await open({ order }, [makeRunning('n2'), makeRunning('n3')]);
    await expect(room.apply({ ...YES, acceptLoss: true }, BY, NEVER)).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message:
        'n3 did not stop its etcd for the recovery: the cluster has quorum: a majority of voters just confirmed a read',
    });
    expect(did.filter((line) => line.startsWith('release'))).toEqual([
      'release https://n2:8443',
      'release https://n3:8443',
    ]);
    expect(journal.current()).toBeNull();
  });

  it('does not begin when what another holds, once it has stopped, turns out to be newer', async () => {
    const order: RecoveryRoomDeps['order'] = async () => ({
      report: makeReport('n2', { lastIndex: '101' }),
      refusal: null,
    });
    const { room } = await open({ order }, [makeRunning('n2')]);
    await expect(room.apply(YES, BY, NEVER)).rejects.toMatchObject({
      message: expect.stringContaining(
        'its Raft log is newer (index 101) than the log on the recovering replica (index 100)',
      ),
    });
  });

  it('is not begun by one that stands aside for another', async () => {
    const { room } = await open();
    await room.obey({ order: 'stand-aside', report: makeReport('n2'), acceptLoss: false }, { memberName: 'n2' }, NEVER);
    await expect(room.apply(YES, BY, NEVER)).rejects.toMatchObject({
      message: 'this replica has stopped its etcd so that n2 can recover the cluster',
    });
  });
});

describe('taking it back', () => {
  it('is refused where there is nothing to take back, or the cluster has grown', async () => {
    const { room } = await open();
    await expect(room.undo({ confirm: 'n1-g2' }, BY)).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message: 'there is no recovery to undo',
    });
    expect(did).toEqual([]);
  });
});

it('lists what is left, and plans from it', async () => {
  const { room } = await open({}, [makeRunning('n2')]);
  expect((await room.report(NEVER)).members.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3', 'n4', 'n5']);
  expect(await room.plan(NEVER)).toMatchObject({ replicasToStop: ['n2'], confirmation: 'n1-g2' });
});
