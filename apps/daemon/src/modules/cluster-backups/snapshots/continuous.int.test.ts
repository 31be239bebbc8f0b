// Tests continuous backup with two real etcd servers and a test S3 server. Changes in `source` are uploaded as segments
// and then replayed into `target`.

import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { segmentName } from '@quorate/core/cluster-backups/snapshots/continuous';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import type { Op } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { runContinuousBackup } from './continuous';
import { createContinuousStore } from './continuous-store';
import { listSegments, replaySegments } from './segments';
import { makeManifest } from './testing/backup-fixtures';

const signal = createTestPass(new AbortController().signal);
const LOCATION = { place: 's3:b@store', folder: 'c1/', segmentFolder: 'c1.changes/' };
const POLL_OPTIONS = { timeout: 15_000, interval: 30 };
const key = clusterKeyFromBytes(randomBytes(32));
/** A clock that sleeps for only a tenth of the requested time. */
const clock = { ...systemClock, sleep: (ms: number, at: AbortSignal) => systemClock.sleep(ms / 10, at) };

let source: TestEtcd;
let target: TestEtcd;
let s3: TestStore;
let objects: ObjectStore;
let snapshots: Snapshot[];
const stops: (() => Promise<unknown>)[] = [];
const connect = () =>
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
    startTestEtcd({ address: '127.0.142.4' }),
    startTestEtcd({ address: '127.0.142.2' }),
  ]);
});
afterAll(() => Promise.all([source?.stop(), target?.stop()]));
beforeEach(async () => {
  s3 = await startTestStore({ address: '127.0.142.3', bucket: 'backups' });
  objects = await connect();
  snapshots = [];
});
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
  objects.close();
  await Promise.all([s3.stop(), source.clear(), target.clear()]);
});

const readProgress = () => createContinuousStore(source.client).find(signal);
const write = async (...then: Op[]) => (await source.client.txn({ compares: [], then })).revision;
const put = (name: string, value: string | Buffer = name, lease = 0n): Op => ({
  kind: 'put',
  key: `/t/${name}`,
  value: Buffer.from(value),
  lease,
});
const waitForUpload = (revision: bigint) =>
  expect
    .poll(
      async () => (await listSegments(objects, LOCATION.segmentFolder, signal)).some(({ last }) => last >= revision),
      POLL_OPTIONS,
    )
    .toBe(true);
const readTestKeys = async ({ client }: TestEtcd) =>
  (await client.range({ prefix: '/t/' })).kvs.map(
    (kv) => [kv.key, Buffer.from(kv.value).toString('base64'), kv.lease] as const,
  );
const replay = async (after: string) =>
  replaySegments(
    { objects, key, folder: LOCATION.segmentFolder, generation: 1 },
    { etcd: target.client, after: BigInt(after) },
    signal,
  );

/** Fakes a base snapshot: an empty object with a manifest, which is all that the uploader reads. */
const takeSnapshot = async (): Promise<void> => {
  const name = formatSnapshotName(Date.now() + snapshots.length * 1_000);
  const revision = String((await source.client.status()).revision);
  const cluster = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n0', memberId: 'a1' };
  await objects.putText(
    `${LOCATION.folder}${name}.json`,
    JSON.stringify(makeManifest({ name, revision, cluster })),
    signal,
  );
  await objects.putText(LOCATION.folder + name, '', signal);
  const copies = [{ replica: LOCATION.place, isReachable: true }];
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
  const controller = new AbortController();
  const baseDeps = {
    openObjectStore: connect,
    takeSnapshot,
    clock,
    replica,
    generation: 1,
    logger: silentLogger,
    gate: { pass: createTestPass },
    clusterKey: () => key,
  };
  const fakeDeps = {
    getLocation: async () => LOCATION,
    renewOwnership: async () => undefined,
    snapshots: async () => snapshots,
    onStatusChange: () => undefined,
    elections: () => Readable.from([]),
  };
  const end = runContinuousBackup(
    { ...baseDeps, ...fakeDeps, store: createContinuousStore(source.client) },
    createTestPass(controller.signal),
  ).catch((error: unknown) => error);
  const stop = () => {
    controller.abort();
    return end;
  };
  stops.push(stop);
  return { end, stop };
};
/** Waits until there are `count` snapshots and the newest is the base. Returns its revision. */
const waitForBase = async (count = 1): Promise<string> => {
  await expect
    .poll(async () => snapshots.length === count && (await readProgress())?.base === snapshots[0]?.name, POLL_OPTIONS)
    .toBe(true);
  return snapshots[0]?.revision ?? '';
};

describe('continuous backup', () => {
  it('restores all values, deletions and leases across several segments and a change of uploader', async () => {
    const first = start('n0');
    const after = await waitForBase();
    start('n1');
    const long = await source.client.leaseGrant(5_000);
    const revoked = await source.client.leaseGrant(5_000);
    await write(put('kept', 'a', long), put('ended', 'b', revoked), put('gone'), put('empty', ''));
    for (let at = 0; at < 3; at += 1) await write(put(`large${at}`, randomBytes(1_100_000)));
    await waitForUpload(await write(...Array.from({ length: 300 }, (_, at) => put(`many/${at}`))));
    expect((await readProgress())?.replica).toBe('n0');
    await first.stop();
    await source.client.leaseRevoke(revoked);
    await waitForUpload(await write({ kind: 'delete', key: '/t/gone' }, put('many/7', 'changed')));
    expect(await replay(after)).toMatchObject({ stopped: null, completeAt: expect.any(String) });
    expect(await readTestKeys(target)).toEqual(await readTestKeys(source));
    expect(await target.client.leaseTimeToLive(long)).toBeGreaterThan(4_000);
    expect(snapshots).toHaveLength(1);
  });

  it('creates a new base if a segment disappears from the bucket', async () => {
    const first = start('n0');
    await waitForBase();
    const revision = await write(put('lost'));
    await expect.poll(async () => BigInt((await readProgress())?.upTo ?? 0) >= revision, POLL_OPTIONS).toBe(true);
    await first.stop();
    for (const segment of await listSegments(objects, LOCATION.segmentFolder, signal))
      await objects.remove(LOCATION.segmentFolder + segmentName(segment), signal);
    start('n1');
    expect(BigInt(await waitForBase(2))).toBeGreaterThanOrEqual(revision);
  });

  it.each([
    ['missing', (name: string) => objects.remove(name, signal), /no segment contains revision/],
    [
      'corrupt',
      async (name: string) =>
        objects.putText(
          name,
          `${await objects.getText(name, signal)}`.replace(/.(?=.{9}$)/, (character) =>
            character === 'A' ? 'B' : 'A',
          ),
          signal,
        ),
      /is corrupt/,
    ],
  ])('stops the replay at a segment that is %s', async (_name, breakSegment, expectedReason) => {
    start('n0');
    const after = await waitForBase();
    const revisions: bigint[] = [];
    for (const name of ['a', 'b', 'c'])
      await waitForUpload(revisions[revisions.push(await write(put(name))) - 1] ?? 0n);
    const second = (await listSegments(objects, LOCATION.segmentFolder, signal)).find(
      ({ last }) => last >= (revisions[1] ?? 0n),
    );
    await breakSegment(LOCATION.segmentFolder + (second ? segmentName(second) : ''));
    expect(await replay(after)).toMatchObject({
      upToRevision: String((second?.first ?? 0n) - 1n),
      stopped: expect.stringMatching(expectedReason),
    });
    expect((await readTestKeys(target)).map(([name]) => name)).toEqual(['/t/a']);
  });

  it('stops the replay before a key rotation if the recovery kit is older', async () => {
    start('n0');
    const after = await waitForBase();
    const before = await write(put('before'));
    const rotation = await write({ kind: 'put', key: keys.clusterKey, value: Buffer.from('{}') });
    await waitForUpload(await write(put('after')));
    const from = { objects, key, folder: LOCATION.segmentFolder, generation: 1, keepsKeys: true };
    const replayed = await replaySegments(from, { etcd: target.client, after: BigInt(after) }, signal);
    expect(replayed.stopped).toContain('a newer recovery kit');
    // The uploader can record its progress between the two writes.
    expect(Number(replayed.upToRevision)).toBeGreaterThanOrEqual(Number(before));
    expect(Number(replayed.upToRevision)).toBeLessThan(Number(rotation));
    expect(await target.client.get(keys.clusterKey)).toBeNull();
  });

  it('records an upload failure and releases the lock, and the next uploader leaves no gap', async () => {
    const first = start('n0');
    const after = await waitForBase();
    s3.failWrites({ status: 403, code: 'AccessDenied' });
    const revision = await write(put('meanwhile'));
    expect(await first.end).toMatchObject({ code: 'OBJECT_STORE_DENIED' });
    expect((await readProgress())?.problem).toEqual(expect.any(String));
    s3.failWrites(null);
    start('n1');
    await waitForUpload(revision);
    await expect.poll(readProgress, POLL_OPTIONS).toMatchObject({ replica: 'n1', problem: null });
    await replay(after);
    expect(await readTestKeys(target)).toEqual(await readTestKeys(source));
  });

  it('creates a new base snapshot after a compaction, and deletes the segments that the two newest do not need', async () => {
    const baseRevisions: bigint[] = [];
    for (const count of [1, 2, 3]) {
      const uploader = start('n0');
      baseRevisions.push(BigInt(await waitForBase(count)));
      await waitForUpload(await write(put(`brought${count}`)));
      if (count === 3) break;
      await uploader.stop();
      await write(put('lost'));
      await source.client.compact(await write(put('lost')));
    }
    await expect
      .poll(
        async () =>
          (await listSegments(objects, LOCATION.segmentFolder, signal)).filter(
            ({ last }) => last <= (baseRevisions[1] ?? 0n),
          ),
        POLL_OPTIONS,
      )
      .toEqual([]);
    expect(await replay(String(baseRevisions[1]))).toMatchObject({
      stopped: expect.stringContaining('no segment contains'),
    });
    expect(await replay(String(baseRevisions[2]))).toMatchObject({ stopped: null });
    expect((await readTestKeys(target)).map(([name]) => name)).toEqual(['/t/brought2', '/t/brought3']);
  });
});
