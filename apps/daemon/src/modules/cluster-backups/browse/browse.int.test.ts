// @module-tag extended
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { compareKeys } from '@quorate/core/browse/key-order';
import { createSnapshotOpener } from '@quorate/etcd/open-snapshot';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { fakeDecodeDeps } from '@quorate/etcd/testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { validateRecord } from '../../../main/records';
import { keys } from '../../../platform/store/keys';
import { credentialsCodec, userCodec } from '../../access/definitions/user';
import { createBrowseService } from './browse';
import { createSnapshotPool, type SnapshotPool } from './snapshot-pool';

const { signal } = new AbortController();
/** The tests run against a real etcd, of which three backups are created with different contents. */
const FIRST = 'quorate-20260101T000000Z.db';
const SECOND = 'quorate-20260102T000000Z.db';
const THIRD = 'quorate-20260103T000000Z.db';
const REMOTE = 'quorate-20260104T000000Z.db';
const CORRUPT = 'quorate-20260105T000000Z.db';

let etcd: TestEtcd;
let directory: string;
let snapshotPool: SnapshotPool;
let browse: ReturnType<typeof createBrowseService>;
let leaseId: bigint;
/** The record counts that are known without opening a backup. The same value is used for every backup. */
let cachedCounts: { revision: string; kinds: Record<string, number> } | null = null;

const user = (id: string, displayName: string) =>
  userCodec.encode({
    v: 1,
    id,
    userName: id,
    displayName,
    role: 'viewer',
    isDisabled: false,
    oidcSubject: null,
    createdAtMs: 1,
    createdBy: 'ada',
  });
const credentials = (id: string, password: string) =>
  credentialsCodec.encode({
    v: 1,
    id,
    password,
    mustChangePassword: false,
    epoch: 1,
    lastSignInAtMs: null,
    twoFactor: null,
    pending: null,
    resetTag: null,
  });
const put = (key: string, value: Uint8Array | string = '{"v":1}', lease = 0n) =>
  etcd.client.txn({
    compares: [],
    then: [{ kind: 'put', key, value: typeof value === 'string' ? new TextEncoder().encode(value) : value, lease }],
  });
const remove = (key: string) => etcd.client.txn({ compares: [], then: [{ kind: 'delete', key }] });
const save = (name: string) => etcdctl(etcd.flags, 'snapshot', 'save', join(directory, name));

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-browse-'));
  etcd = await startTestEtcd({ address: '127.0.85.4' });
  await put(keys.user('ada'), user('ada', 'Ada'));
  await put(keys.user('bob'), user('bob', 'Bob'));
  await put(keys.credentials('bob'), credentials('bob', '$scrypt$one'));
  await put(keys.schedule('nightly'), '{"v":2}');
  await put('/registry/secrets/a', '{"data":"c2VjcmV0"}');
  for (let index = 0; index < 30; index += 1) await put(keys.event(`e${index}`));
  leaseId = await etcd.client.leaseGrant(2);
  await put(keys.jobs.worker('w'), '{"v":1}', leaseId);
  save(FIRST);
  await remove(keys.user('bob'));
  await put(keys.user('cid'), user('cid', 'Cid'));
  save(SECOND);
  await put(keys.user('bob'), user('bob', 'Bobby'));
  await put(keys.credentials('bob'), credentials('bob', '$scrypt$two'));
  await put(keys.jobs.channel('n1'));
  save(THIRD);
  await remove(keys.user('bob'));
  await writeFile(join(directory, CORRUPT), 'not a snapshot');

  const opener = createSnapshotOpener({
    directory: join(directory, 'opened'),
    tools: async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') }),
    path: testPath(),
    ...fakeDecodeDeps,
    logger: silentLogger,
  });
  snapshotPool = createSnapshotPool(
    { open: opener.open, clock: systemClock, logger: silentLogger },
    { idleMs: 300_000, max: 2 },
  );
  browse = createBrowseService({
    validateRecord,
    snapshotPool,
    live: etcd.client,
    clock: systemClock,
    readCachedCounts: async () => cachedCounts,
    names: async () => [CORRUPT, REMOTE, THIRD, SECOND, FIRST],
    find: async (name) => {
      if (name === REMOTE) return { file: null, otherReplicas: ['n2', 'n3'] };
      return { file: [FIRST, SECOND, THIRD, CORRUPT].includes(name) ? join(directory, name) : null, otherReplicas: [] };
    },
  });
});
afterAll(async () => {
  await snapshotPool?.close();
  expect(await readdir(join(directory, 'opened')).catch(() => [])).toEqual([]);
  await etcd?.stop();
  await rm(directory, { recursive: true, force: true });
});

const diffInput = { name: FIRST, against: 'live', prefix: '', includeInternal: false, limit: 50 };
const summarize = (differences: readonly { change: string; path: string }[]) =>
  differences.map(({ change, path }) => `${change} ${path}`);

describe('browsing a backup', () => {
  it('counts records by kind, with their sizes', async () => {
    const { snapshot, kinds } = await browse.kinds(FIRST, signal);
    expect(snapshot.name).toBe(FIRST);
    const byKind = new Map(kinds.map((kind) => [kind.kind, kind]));
    expect(byKind.get('access/users')).toMatchObject({ family: 'access', records: 2, isInternal: false });
    expect(byKind.get('events')).toMatchObject({ records: 30, bytes: expect.any(Number) });
    expect(byKind.get('other')).toMatchObject({ family: 'other', records: 1 });
    expect(byKind.get('jobs/workers')).toMatchObject({ isInternal: true });
  });

  it('returns cached counts immediately while the backup opens in the background', async () => {
    await browse.kinds(FIRST, signal);
    await browse.kinds(SECOND, signal);
    cachedCounts = { revision: '7', kinds: { events: 3 } };
    try {
      // This backup is not open, because only two can be open at a time.
      expect(await browse.kinds(THIRD, signal)).toEqual({
        snapshot: { name: THIRD, revision: '7' },
        kinds: [{ kind: 'events', family: 'events', records: 3, bytes: null, isInternal: false }],
      });
      const records = async () =>
        (await browse.kinds(THIRD, signal)).kinds.find(({ kind }) => kind === 'events')?.records;
      await expect.poll(records, { timeout: 20_000 }).toBe(30);
      await browse.kinds(CORRUPT, signal);
      await expect
        .poll(
          () =>
            browse.kinds(CORRUPT, signal).then(
              () => null,
              ({ code }) => code,
            ),
          { timeout: 20_000 },
        )
        .toBe('SNAPSHOT_CORRUPT');
    } finally {
      cachedCounts = null;
    }
  });

  it('lists records in pages, filtered by prefix or text', async () => {
    const input = { name: FIRST, prefix: 'events/', limit: 20 };
    const first = await browse.list(input, signal);
    const second = await browse.list({ ...input, cursor: first.nextCursor ?? '' }, signal);
    const listed = [...first.records, ...second.records].map(({ path }) => path);
    expect(listed).toEqual(Array.from({ length: 30 }, (_, index) => `events/e${index}`).toSorted(compareKeys));
    expect(second.nextCursor).toBeNull();
    const found = await browse.list({ name: FIRST, prefix: '', text: 'bob', limit: 20 }, signal);
    expect(found.records.map(({ path }) => path)).toEqual(['access/credentials/bob', 'access/users/bob']);
    expect(found.searched).toBeGreaterThan(30);
  });

  it("redacts a record's secrets unless they are requested", async () => {
    const input = { name: FIRST, path: 'access/credentials/bob' };
    expect((await browse.show(input, { secrets: false, signal })).record).toMatchObject({
      value: { id: 'bob', password: '[redacted]' },
      isRedacted: true,
    });
    expect((await browse.show(input, { secrets: true, signal })).record).toMatchObject({
      value: { password: '$scrypt$one' },
    });
    expect(
      (await browse.show({ name: FIRST, path: 'schedules/nightly' }, { secrets: false, signal })).record.problem,
    ).toContain('nightly');
    await expect(
      browse.show({ name: FIRST, path: 'access/users/cid' }, { secrets: false, signal }),
    ).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('still shows a record whose lease has expired since the backup', async () => {
    await browse.kinds(FIRST, signal);
    // The two-second lease also expires in the temporary etcd that serves the backup.
    await expect
      .poll(async () => (await etcd.client.get(keys.jobs.worker('w'))) === null, { timeout: 20_000 })
      .toBe(true);
    expect((await browse.list({ name: FIRST, prefix: 'jobs/workers/', limit: 5 }, signal)).records).toMatchObject([
      { path: 'jobs/workers/w', isLeased: true },
    ]);
  });

  it('reports a backup that is on other replicas, missing or corrupt', async () => {
    await expect(browse.kinds(REMOTE, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_NOT_LOCAL',
      data: { replicas: ['n2', 'n3'] },
    });
    await expect(browse.kinds('quorate-20200101T000000Z.db', signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(browse.kinds(CORRUPT, signal)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });
});

describe('comparing a backup', () => {
  it('lists added, removed and changed records, and omits internal records by default', async () => {
    const { differences, before, after, nextCursor } = await browse.diff(diffInput, signal);
    expect(summarize(differences)).toEqual([
      'changed access/credentials/bob',
      'removed access/users/bob',
      'added access/users/cid',
    ]);
    expect([before.name, after.name, nextCursor]).toEqual([FIRST, 'live', null]);
    const all = await browse.diff({ ...diffInput, includeInternal: true, prefix: 'jobs/' }, signal);
    expect(summarize(all.differences)).toEqual(['added jobs/lanes/n1', 'removed jobs/workers/w']);
  });

  it('compares two backups in either direction', async () => {
    const forward = await browse.diff({ ...diffInput, against: SECOND }, signal);
    expect(summarize(forward.differences)).toEqual(['removed access/users/bob', 'added access/users/cid']);
    const backward = await browse.diff({ ...diffInput, name: SECOND, against: FIRST }, signal);
    expect(summarize(backward.differences)).toEqual(['added access/users/bob', 'removed access/users/cid']);
    expect((await browse.diff({ ...diffInput, against: FIRST }, signal)).differences).toEqual([]);
  });

  it('uses the same live revision for all pages, and filters by change and prefix', async () => {
    const first = await browse.diff({ ...diffInput, limit: 1 }, signal);
    await put(keys.user('zoe'), user('zoe', 'Zoe'));
    const rest = await browse.diff({ ...diffInput, cursor: first.nextCursor ?? '' }, signal);
    expect(summarize([...first.differences, ...rest.differences])).toEqual([
      'changed access/credentials/bob',
      'removed access/users/bob',
      'added access/users/cid',
    ]);
    expect(rest.after.revision).toBe(first.after.revision);
    const added = await browse.diff({ ...diffInput, prefix: 'access/users/', change: 'added' }, signal);
    expect(summarize(added.differences)).toEqual(['added access/users/cid', 'added access/users/zoe']);
    await expect(browse.diff({ ...diffInput, cursor: '.x' }, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('compares the fields of one record', async () => {
    const changed = await browse.compare({ name: FIRST, against: THIRD, path: 'access/users/bob' }, signal);
    expect(changed.fields).toEqual([{ field: 'displayName', before: 'Bob', after: 'Bobby' }]);
    const secret = await browse.compare({ name: FIRST, against: 'live', path: 'access/credentials/bob' }, signal);
    expect(secret.fields).toEqual([{ field: 'password', before: '[redacted]', after: '[redacted]' }]);
    const removed = await browse.compare({ name: FIRST, against: 'live', path: 'access/users/bob' }, signal);
    expect(removed.records.after).toBeNull();
    expect(removed.fields).toMatchObject([{ field: '', before: { displayName: 'Bob' } }]);
    await expect(
      browse.compare({ name: FIRST, against: 'live', path: 'access/users/nobody' }, signal),
    ).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('fails with STALE_EDIT if the live revision has been compacted', async () => {
    const first = await browse.diff({ ...diffInput, limit: 1 }, signal);
    const { revision } = await put(keys.user('late'), user('late', 'Late'));
    await etcd.client.compact(revision);
    await expect(browse.diff({ ...diffInput, cursor: first.nextCursor ?? '' }, signal)).rejects.toMatchObject({
      code: 'STALE_EDIT',
    });
  });
});

describe('finding the latest backup that contains a record', () => {
  it('searches from newest to oldest, and skips backups that lack the record, are remote or are corrupt', async () => {
    const found = await browse.lastSeen({ name: CORRUPT, path: 'access/users/bob', limit: 5 }, signal);
    expect(found.found).toMatchObject({ name: THIRD, record: { path: 'access/users/bob' } });
    expect(found.searched.map(({ outcome }) => outcome)).toEqual(['corrupt', 'not-local', 'found']);
    const before = await browse.lastSeen({ name: SECOND, path: 'access/users/bob', limit: 5 }, signal);
    expect(before).toMatchObject({ found: { name: FIRST }, nextName: null });
  });

  it('stops at the limit and returns the backup to continue with', async () => {
    const found = await browse.lastSeen({ name: THIRD, path: 'access/users/nobody', limit: 2 }, signal);
    expect(found).toMatchObject({ found: null, nextName: FIRST });
    expect((await browse.lastSeen({ name: FIRST, path: 'access/users/nobody', limit: 2 }, signal)).nextName).toBeNull();
  });
});
