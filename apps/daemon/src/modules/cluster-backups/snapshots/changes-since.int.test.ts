// Tests change detection against a real etcd.

import { getPageName } from '@quorate/core/jobs/job-id';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { queueIdOfClass } from '../../jobs/store/queues-store';
import { createBookkeepingPredicate, REVISIONS_MAX, scanForChanges } from './changes-since';

let etcd: ServiceEtcd;
const { signal } = new AbortController();
const put = async (...all: string[]): Promise<bigint> => {
  const then = all.map((key) => ({ kind: 'put' as const, key, value: new Uint8Array([1]) }));
  return (await etcd.client.txn({ compares: [], then })).revision;
};
const isInternal = createBookkeepingPredicate('backup', ['n1']);
const scan = (from: bigint) => scanForChanges(etcd.client, { from, isInternal }, signal);

beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.81.6' });
});
afterAll(() => etcd.stop());

describe('scanForChanges', () => {
  it('finds no changes after the latest revision', async () => {
    const now = await put(keys.ca);
    expect(await scan(now + 1n)).toEqual({ isChanged: false, upTo: now });
    expect(await scan(now)).toMatchObject({ isChanged: true });
  });

  it('ignores bookkeeping keys, and continues from the last examined revision', async () => {
    const before = await put(keys.ca);
    await put(keys.backupState('n1'), `${keys.root}events/1`);
    const now = await put(keys.jobs.channel('n1-e0'));
    expect(await scan(before + 1n)).toEqual({ isChanged: false, upTo: now });
    await put(keys.backupState('n1'), keys.user('a'));
    expect(await scan(now + 1n)).toMatchObject({ isChanged: true });
  });

  it('assumes a change without opening a watch if the history is long', async () => {
    const before = await put(keys.ca);
    for (let offset = 0n; offset < REVISIONS_MAX; offset += 100n)
      await Promise.all(Array.from({ length: 100 }, () => put(keys.backupState('n1'))));
    expect(await scan(before + 1n)).toMatchObject({ isChanged: false });
    const watch = () => expect.unreachable('no watch should be opened');
    expect(await scanForChanges({ ...etcd.client, watch }, { from: before, isInternal }, signal)).toMatchObject({
      isChanged: true,
    });
  });

  it('counts deletions and keys that do not belong to Quorate as changes', async () => {
    const before = await put(keys.user('a'));
    await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.user('a') }] });
    expect(await scan(before + 1n)).toMatchObject({ isChanged: true });
    const now = await put('/foreign');
    expect(await scan(now)).toMatchObject({ isChanged: true });
  });

  it('assumes a change if the history was compacted', async () => {
    const before = await put(keys.backupState('n1'));
    const now = await put(keys.backupState('n1'));
    await etcd.client.compact(now);
    expect(await scan(before)).toMatchObject({ isChanged: true });
  });

  it('rejects when the signal is aborted', async () => {
    const stopping = new AbortController();
    stopping.abort(new Error('enough'));
    await expect(scanForChanges(etcd.client, { from: 1n, isInternal }, stopping.signal)).rejects.toThrow();
  });
});

describe('createBookkeepingPredicate', () => {
  const idOf = (queue: string, replica: string | null): string =>
    `${queueIdOfClass({ queue, kind: null, replica })}0a5${'0'.repeat(17)}`;
  const backupJobId = idOf('backup', null);
  const targeted = idOf('backup', 'n1');
  const foreign = idOf('default', null);
  const elsewhere = idOf('backup', 'n9');

  it.each<[string, string[], boolean]>([
    ['internal status records', [keys.snapshot('n1', 's.db'), `${keys.root}replicas/a`, `${keys.root}events/1`], true],
    [
      'workers and job counters',
      [keys.jobs.worker('n1-a'), keys.jobs.count('n1-e0', 'q'), keys.jobs.claim('n1-a', 1)],
      true,
    ],
    [
      'backup jobs',
      [
        keys.jobs.standalone(backupJobId),
        keys.jobs.waiting(backupJobId),
        keys.jobs.finished('succeeded', targeted),
        keys.jobs.logs(targeted),
      ],
      true,
    ],
    [
      'pages of the backup queue',
      [
        keys.jobs.page(getPageName(backupJobId)),
        `${keys.jobs.pageCompletions(getPageName(backupJobId))}0`,
        keys.jobs.standalone(backupJobId),
        keys.jobs.open(backupJobId),
      ],
      true,
    ],
    ['pages of other queues', [keys.jobs.page(getPageName(foreign))], false],
    ['the backup queue', [keys.jobs.queue(backupJobId.slice(0, 7)), keys.jobs.queue(targeted.slice(0, 7))], true],
    ['jobs of other queues', [keys.jobs.standalone(foreign), keys.jobs.finished('failed', foreign)], false],
    ['jobs for unknown replicas', [keys.jobs.standalone(elsewhere)], false],
    [
      'user data and settings',
      [keys.user('a'), keys.ca, keys.clusterKey, `${keys.root}schedules/x`, keys.jobs.queue(foreign.slice(0, 7))],
      false,
    ],
    ['keys that do not belong to Quorate', ['/foreign', 'x', '/quorate/v2/events/1'], false],
  ])('classifies %s', (_, all, expected) => {
    expect(all.map((key) => [key, isInternal(key)])).toEqual(all.map((key) => [key, expected]));
  });
});
