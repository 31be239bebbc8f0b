import { pageOf } from '@quorate/core/jobs/job-id';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { queueIdOfClass } from '../../jobs/store/queues-store';
import { createBookkeepingTest, lookForChanges, REVISIONS_MAX } from './changes-since';

let etcd: TestEtcd;
const { signal } = new AbortController();
const put = async (...all: string[]): Promise<bigint> => {
  const then = all.map((key) => ({ kind: 'put' as const, key, value: new Uint8Array([1]) }));
  return (await etcd.client.txn({ compares: [], then })).revision;
};
const isInternal = createBookkeepingTest('backup', ['n1']);
const look = (from: bigint) => lookForChanges(etcd.client, { from, isInternal }, signal);

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.6' });
});
afterAll(() => etcd.stop());

describe('changes since a revision', () => {
  it('are none where the history ends', async () => {
    const now = await put(keys.ca);
    expect(await look(now + 1n)).toEqual({ isChanged: false, upTo: now });
    expect(await look(now)).toMatchObject({ isChanged: true });
  });

  it('do not count what is bookkeeping, and are read on from there', async () => {
    const before = await put(keys.ca);
    await put(keys.backupState('n1'), `${keys.root}events/1`);
    const now = await put(keys.jobs.lane('n1-e0'));
    expect(await look(before + 1n)).toEqual({ isChanged: false, upTo: now });
    await put(keys.backupState('n1'), keys.user('a'));
    expect(await look(now + 1n)).toMatchObject({ isChanged: true });
  });

  it('are taken for granted where the history is long: etcd is not made to read it', async () => {
    const before = await put(keys.ca);
    for (let at = 0n; at < REVISIONS_MAX; at += 100n)
      await Promise.all(Array.from({ length: 100 }, () => put(keys.backupState('n1'))));
    expect(await look(before + 1n)).toMatchObject({ isChanged: false });
    const watch = () => expect.unreachable('it was watched');
    expect(await lookForChanges({ ...etcd.client, watch }, { from: before, isInternal }, signal)).toMatchObject({
      isChanged: true,
    });
  });

  it('count a deletion, and a foreign key', async () => {
    const before = await put(keys.user('a'));
    await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.user('a') }] });
    expect(await look(before + 1n)).toMatchObject({ isChanged: true });
    const now = await put('/foreign');
    expect(await look(now)).toMatchObject({ isChanged: true });
  });

  it('are taken for granted where the history is gone', async () => {
    const before = await put(keys.backupState('n1'));
    const now = await put(keys.backupState('n1'));
    await etcd.client.compact(now);
    expect(await look(before)).toMatchObject({ isChanged: true });
  });

  it('ends with the signal', async () => {
    const stopping = new AbortController();
    stopping.abort(new Error('enough'));
    await expect(lookForChanges(etcd.client, { from: 1n, isInternal }, stopping.signal)).rejects.toThrow();
  });
});

describe('bookkeeping', () => {
  const idOf = (queue: string, replica: string | null): string =>
    `${queueIdOfClass({ queue, kind: null, replica })}0a5${'0'.repeat(17)}`;
  const own = idOf('backup', null);
  const targeted = idOf('backup', 'n1');
  const foreign = idOf('default', null);
  const elsewhere = idOf('backup', 'n9');

  it.each<[string, string[], boolean]>([
    [
      'what Quorate notes about itself',
      [keys.snapshot('n1', 's.db'), `${keys.root}replicas/a`, `${keys.root}events/1`],
      true,
    ],
    [
      'who works, and what is counted',
      [
        keys.jobs.worker('n1-a'),
        keys.jobs.owner('0a'),
        keys.jobs.count('n1-e0', 'q', 'live'),
        keys.jobs.claim('n1-a', 1),
      ],
      true,
    ],
    [
      'jobs of the backups themselves',
      [keys.jobs.live(own), keys.jobs.waiting(own), keys.jobs.over('succeeded', targeted), keys.jobs.logs(targeted)],
      true,
    ],
    [
      'their pages',
      [keys.jobs.page(pageOf(own)), `${keys.jobs.ends(pageOf(own))}0`, keys.jobs.own(own), keys.jobs.open(own)],
      true,
    ],
    ['a page of others', [keys.jobs.page(pageOf(foreign))], false],
    ['the queue of the backups', [keys.jobs.queue(own.slice(0, 7)), keys.jobs.queue(targeted.slice(0, 7))], true],
    ['jobs of others', [keys.jobs.live(foreign), keys.jobs.over('failed', foreign)], false],
    ['jobs for replicas that nobody knows', [keys.jobs.live(elsewhere)], false],
    [
      'what people set',
      [keys.user('a'), keys.ca, keys.clusterKey, `${keys.root}schedules/x`, keys.jobs.queue(foreign.slice(0, 7))],
      false,
    ],
    ['what is not ours', ['/foreign', 'x', '/quorate/v2/events/1'], false],
  ])('%s', (_, all, expected) => {
    expect(all.map((key) => [key, isInternal(key)])).toEqual(all.map((key) => [key, expected]));
  });
});
