import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import type { Snapshot } from '@quorate/core/api/backups';
import { segmentName } from '@quorate/core/backup/continuous';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import type { Op } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openPass } from '@quorate/kit/testing/open-pass';
import { openClusterKey } from '@quorate/pki/seal';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { copyContinuously } from './continuous';
import { createContinuousStore } from './continuous-store';
import { listSegments, replaySegments } from './segments';
import { makeManifest } from './testing/backup-fixtures';

const signal = openPass(new AbortController().signal);
const AT = { place: 's3:b@store', folder: 'c1/', changes: 'c1.changes/' };
const SOON = { timeout: 15_000, interval: 30 };
const key = openClusterKey(randomBytes(32));
/** Its seconds are tenths. */
const clock = { ...systemClock, sleep: (ms: number, at: AbortSignal) => systemClock.sleep(ms / 10, at) };

let source: TestEtcd;
let target: TestEtcd;
let s3: TestStore;
let objects: ObjectStore;
let snapshots: Snapshot[];
const stops: (() => Promise<unknown>)[] = [];
const open = () =>
  openObjectStore({
    ...s3,
    bucket: 'backups',
    region: 'us-east-1',
    pathStyle: true,
    caPem: null,
    proxySettings: DIRECT,
  });
beforeAll(async () => {
  [source, target] = await Promise.all([
    startTestEtcd({ address: '127.0.142.1' }),
    startTestEtcd({ address: '127.0.142.2' }),
  ]);
});
afterAll(() => Promise.all([source?.stop(), target?.stop()]));
beforeEach(async () => {
  s3 = await startTestStore({ address: '127.0.142.3', bucket: 'backups' });
  objects = await open();
  snapshots = [];
});
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
  objects.close();
  await Promise.all([s3.stop(), source.clear(), target.clear()]);
});

const row = () => createContinuousStore(source.client).find(signal);
const write = async (...then: Op[]) => (await source.client.txn({ compares: [], then })).revision;
const put = (name: string, value: string | Buffer = name, lease = 0n): Op => ({
  kind: 'put',
  key: `/t/${name}`,
  value: Buffer.from(value),
  lease,
});
const brought = (revision: bigint) =>
  expect
    .poll(async () => (await listSegments(objects, AT.changes, signal)).some(({ last }) => last >= revision), SOON)
    .toBe(true);
const held = async ({ client }: TestEtcd) =>
  (await client.range({ prefix: '/t/' })).kvs.map(
    (kv) => [kv.key, Buffer.from(kv.value).toString('base64'), kv.lease] as const,
  );
const replay = async (after: string) =>
  replaySegments(
    { objects, key, folder: AT.changes, generation: 1 },
    { etcd: target.client, after: BigInt(after) },
    signal,
  );

/** As far as the copy looks at one: it lies there with its manifest. */
const takeSnapshot = async (): Promise<void> => {
  const name = snapshotNameAt(Date.now() + snapshots.length * 1_000);
  const revision = String((await source.client.status()).revision);
  const cluster = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n0', memberId: 'a1' };
  await objects.putText(`${AT.folder}${name}.json`, JSON.stringify(makeManifest({ name, revision, cluster })), signal);
  await objects.putText(AT.folder + name, '', signal);
  const copies = [{ replica: AT.place, isReachable: true }];
  snapshots.unshift({
    name,
    revision,
    generation: 1,
    isOfThisCluster: true,
    takenAt: new Date().toISOString(),
    copies,
  } as Snapshot);
};

const start = (replica: string) => {
  const over = new AbortController();
  const given = {
    open,
    takeSnapshot,
    clock,
    replica,
    generation: 1,
    logger: silentLogger,
    gate: { pass: openPass },
    clusterKey: () => key,
  };
  const around = {
    place: async () => AT,
    claim: async () => undefined,
    snapshots: async () => snapshots,
    onNews: () => undefined,
    elections: () => Readable.from([]),
  };
  const end = copyContinuously(
    { ...given, ...around, store: createContinuousStore(source.client) },
    openPass(over.signal),
  ).catch((error: unknown) => error);
  const stop = () => {
    over.abort();
    return end;
  };
  stops.push(stop);
  return { end, stop };
};
/** Resolves to the revision that it leads on from. */
const based = async (count = 1): Promise<string> => {
  await expect
    .poll(async () => snapshots.length === count && (await row())?.base === snapshots[0]?.name, SOON)
    .toBe(true);
  return snapshots[0]?.revision ?? '';
};

describe('the continuous copy', () => {
  it('gives back every value, deletion and lease, also of more than fits a segment, brought by one replica and then by another', async () => {
    const first = start('n0');
    const after = await based();
    start('n1');
    const long = await source.client.leaseGrant(5_000);
    const ended = await source.client.leaseGrant(5_000);
    await write(put('kept', 'a', long), put('ended', 'b', ended), put('gone'), put('empty', ''));
    for (let at = 0; at < 3; at += 1) await write(put(`large${at}`, randomBytes(1_100_000)));
    await brought(await write(...Array.from({ length: 300 }, (_, at) => put(`many/${at}`))));
    expect((await row())?.replica).toBe('n0');
    await first.stop();
    await source.client.leaseRevoke(ended);
    await brought(await write({ kind: 'delete', key: '/t/gone' }, put('many/7', 'changed')));
    expect(await replay(after)).toMatchObject({ stopped: null, completeAt: expect.any(String) });
    expect(await held(target)).toEqual(await held(source));
    expect(await target.client.leaseLeft(long)).toBeGreaterThan(4_000);
    expect(snapshots).toHaveLength(1);
  });

  it.each([
    ['missing', (name: string) => objects.remove(name, signal), /no segment contains revision/],
    [
      'damaged',
      async (name: string) =>
        objects.putText(
          name,
          `${await objects.getText(name, signal)}`.replace(/.(?=.{9}$)/, (one) => (one === 'A' ? 'B' : 'A')),
          signal,
        ),
      /is corrupt/,
    ],
  ])('is replayed up to a segment that is %s, and no further', async (_how, spoil, why) => {
    start('n0');
    const after = await based();
    const revisions: bigint[] = [];
    for (const name of ['a', 'b', 'c']) await brought(revisions[revisions.push(await write(put(name))) - 1] ?? 0n);
    const second = (await listSegments(objects, AT.changes, signal)).find(({ last }) => last >= (revisions[1] ?? 0n));
    await spoil(AT.changes + (second ? segmentName(second) : ''));
    expect(await replay(after)).toMatchObject({
      upToRevision: String((second?.first ?? 0n) - 1n),
      stopped: expect.stringMatching(why),
    });
    expect((await held(target)).map(([name]) => name)).toEqual(['/t/a']);
  });

  it('is replayed up to the replacing of a key, for a recovery kit of before', async () => {
    start('n0');
    const after = await based();
    const before = await write(put('before'));
    await write({ kind: 'put', key: keys.clusterKey, value: Buffer.from('{}') });
    await brought(await write(put('after')));
    const from = { objects, key, folder: AT.changes, generation: 1, keepsKeys: true };
    const replayed = await replaySegments(from, { etcd: target.client, after: BigInt(after) }, signal);
    expect(replayed).toMatchObject({
      upToRevision: String(before),
      stopped: expect.stringContaining('a newer recovery kit'),
    });
    expect(await target.client.get(keys.clusterKey)).toBeNull();
  });

  it('says why it fails and gives up its turn; the next one leaves nothing out', async () => {
    const first = start('n0');
    const after = await based();
    s3.refuse({ status: 403, code: 'AccessDenied' });
    const revision = await write(put('meanwhile'));
    expect(await first.end).toMatchObject({ code: 'OBJECT_STORE_DENIED' });
    expect((await row())?.problem).toEqual(expect.any(String));
    s3.refuse(null);
    start('n1');
    await brought(revision);
    await expect.poll(row, SOON).toMatchObject({ replica: 'n1', problem: null });
    await replay(after);
    expect(await held(target)).toEqual(await held(source));
  });

  it('begins with another snapshot where history is gone, and removes what the two newest do not need', async () => {
    const afters: bigint[] = [];
    for (const count of [1, 2, 3]) {
      const turn = start('n0');
      afters.push(BigInt(await based(count)));
      await brought(await write(put(`brought${count}`)));
      if (count === 3) break;
      await turn.stop();
      await write(put('lost'));
      await source.client.compact(await write(put('lost')));
    }
    await expect
      .poll(
        async () => (await listSegments(objects, AT.changes, signal)).filter(({ last }) => last <= (afters[1] ?? 0n)),
        SOON,
      )
      .toEqual([]);
    expect(await replay(String(afters[1]))).toMatchObject({ stopped: expect.stringContaining('no segment contains') });
    expect(await replay(String(afters[2]))).toMatchObject({ stopped: null });
    expect((await held(target)).map(([name]) => name)).toEqual(['/t/brought2', '/t/brought3']);
  });
});
