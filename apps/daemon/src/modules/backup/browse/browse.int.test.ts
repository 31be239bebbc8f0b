// @module-tag extended
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { compareKeys } from '@quorate/core/browse/key-order';
import { createSnapshotOpener } from '@quorate/etcd/open-snapshot';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { storedDeps } from '@quorate/etcd/testing/stored';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formProblemOf } from '../../../main/records';
import { keys } from '../../../platform/store/keys';
import { credentialsCodec, userCodec } from '../../access/users/store';
import { createBrowse } from './browse';
import { createOpenedSnapshots, type OpenedSnapshots } from './opened-snapshots';

const { signal } = new AbortController();
const FIRST = 'quorate-20260101T000000Z.db';
const SECOND = 'quorate-20260102T000000Z.db';
const THIRD = 'quorate-20260103T000000Z.db';
const AWAY = 'quorate-20260104T000000Z.db';
const BROKEN = 'quorate-20260105T000000Z.db';

let etcd: TestEtcd;
let directory: string;
let opened: OpenedSnapshots;
let browse: ReturnType<typeof createBrowse>;
let leased: bigint;
/** What is known of any snapshot without opening it. */
let counted: { revision: string; kinds: Record<string, number> } | null = null;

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
    secondFactor: null,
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
  for (let at = 0; at < 30; at += 1) await put(keys.event(`e${at}`));
  leased = await etcd.client.leaseGrant(2);
  await put(keys.jobs.worker('w'), '{"v":1}', leased);
  save(FIRST);
  await remove(keys.user('bob'));
  await put(keys.user('cid'), user('cid', 'Cid'));
  save(SECOND);
  await put(keys.user('bob'), user('bob', 'Bobby'));
  await put(keys.credentials('bob'), credentials('bob', '$scrypt$two'));
  await put(keys.jobs.lane('n1'));
  save(THIRD);
  await remove(keys.user('bob'));
  await writeFile(join(directory, BROKEN), 'not a snapshot');

  const opener = createSnapshotOpener({
    directory: join(directory, 'opened'),
    tools: async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') }),
    path: testPath(),
    ...storedDeps,
    logger: silentLogger,
  });
  opened = createOpenedSnapshots(
    { open: opener.open, clock: systemClock, logger: silentLogger },
    { idleMs: 300_000, max: 2 },
  );
  browse = createBrowse({
    formProblemOf,
    opened,
    live: etcd.client,
    clock: systemClock,
    counted: async () => counted,
    names: async () => [BROKEN, AWAY, THIRD, SECOND, FIRST],
    find: async (name) => {
      if (name === AWAY) return { file: null, elsewhere: ['n2', 'n3'] };
      return { file: [FIRST, SECOND, THIRD, BROKEN].includes(name) ? join(directory, name) : null, elsewhere: [] };
    },
  });
});
afterAll(async () => {
  await opened?.close();
  expect(await readdir(join(directory, 'opened')).catch(() => [])).toEqual([]);
  await etcd?.stop();
  await rm(directory, { recursive: true, force: true });
});

const diffWish = { name: FIRST, against: 'live', prefix: '', includeInternal: false, limit: 50 };
const short = (differences: readonly { change: string; path: string }[]) =>
  differences.map(({ change, path }) => `${change} ${path}`);

describe('browsing a snapshot', () => {
  it('counts records by kind, with their sizes', async () => {
    const { snapshot, kinds } = await browse.kinds(FIRST, signal);
    expect(snapshot.name).toBe(FIRST);
    const byKind = new Map(kinds.map((kind) => [kind.kind, kind]));
    expect(byKind.get('access/users')).toMatchObject({ family: 'access', records: 2, isInternal: false });
    expect(byKind.get('events')).toMatchObject({ records: 30, bytes: expect.any(Number) });
    expect(byKind.get('other')).toMatchObject({ family: 'other', records: 1 });
    expect(byKind.get('jobs/workers')).toMatchObject({ isInternal: true });
  });

  it('answers at once where its records were counted before, while it opens', async () => {
    await browse.kinds(FIRST, signal);
    await browse.kinds(SECOND, signal);
    counted = { revision: '7', kinds: { events: 3 } };
    try {
      // Not open: there is room for two.
      expect(await browse.kinds(THIRD, signal)).toEqual({
        snapshot: { name: THIRD, revision: '7' },
        kinds: [{ kind: 'events', family: 'events', records: 3, bytes: null, isInternal: false }],
      });
      const records = async () =>
        (await browse.kinds(THIRD, signal)).kinds.find(({ kind }) => kind === 'events')?.records;
      await expect.poll(records, { timeout: 20_000 }).toBe(30);
      await browse.kinds(BROKEN, signal);
      await expect
        .poll(
          () =>
            browse.kinds(BROKEN, signal).then(
              () => null,
              ({ code }) => code,
            ),
          { timeout: 20_000 },
        )
        .toBe('SNAPSHOT_CORRUPT');
    } finally {
      counted = null;
    }
  });

  it('lists records in pages, by prefix and by text', async () => {
    const wish = { name: FIRST, prefix: 'events/', limit: 20 };
    const first = await browse.list(wish, signal);
    const second = await browse.list({ ...wish, cursor: first.nextCursor ?? '' }, signal);
    const listed = [...first.records, ...second.records].map(({ path }) => path);
    expect(listed).toEqual(Array.from({ length: 30 }, (_, at) => `events/e${at}`).toSorted(compareKeys));
    expect(second.nextCursor).toBeNull();
    const found = await browse.list({ name: FIRST, prefix: '', text: 'bob', limit: 20 }, signal);
    expect(found.records.map(({ path }) => path)).toEqual(['access/credentials/bob', 'access/users/bob']);
    expect(found.searched).toBeGreaterThan(30);
  });

  it('shows a record without its secrets, and with them when they are asked for', async () => {
    const wish = { name: FIRST, path: 'access/credentials/bob' };
    expect((await browse.show(wish, { secrets: false, signal })).record).toMatchObject({
      value: { id: 'bob', password: '[redacted]' },
      isRedacted: true,
    });
    expect((await browse.show(wish, { secrets: true, signal })).record).toMatchObject({
      value: { password: '$scrypt$one' },
    });
    expect(
      (await browse.show({ name: FIRST, path: 'schedules/nightly' }, { secrets: false, signal })).record.problem,
    ).toContain('nightly');
    await expect(
      browse.show({ name: FIRST, path: 'access/users/cid' }, { secrets: false, signal }),
    ).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('still shows what has lost its lease since', async () => {
    await browse.kinds(FIRST, signal);
    // Its lease is one of two seconds, in the throwaway etcd too.
    await expect
      .poll(async () => (await etcd.client.get(keys.jobs.worker('w'))) === null, { timeout: 20_000 })
      .toBe(true);
    expect((await browse.list({ name: FIRST, prefix: 'jobs/workers/', limit: 5 }, signal)).records).toMatchObject([
      { path: 'jobs/workers/w', isLeased: true },
    ]);
  });

  it('says where a snapshot lies that is not here, and that there is none, and that one is broken', async () => {
    await expect(browse.kinds(AWAY, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_NOT_LOCAL',
      data: { replicas: ['n2', 'n3'] },
    });
    await expect(browse.kinds('quorate-20200101T000000Z.db', signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(browse.kinds(BROKEN, signal)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });
});

describe('comparing a snapshot', () => {
  it('with the live store tells what is new, gone and changed, without what the daemon keeps for itself', async () => {
    const { differences, before, after, nextCursor } = await browse.diff(diffWish, signal);
    expect(short(differences)).toEqual([
      'changed access/credentials/bob',
      'removed access/users/bob',
      'added access/users/cid',
    ]);
    expect([before.name, after.name, nextCursor]).toEqual([FIRST, 'live', null]);
    const all = await browse.diff({ ...diffWish, includeInternal: true, prefix: 'jobs/' }, signal);
    expect(short(all.differences)).toEqual(['added jobs/lanes/n1', 'removed jobs/workers/w']);
  });

  it('with another snapshot does the same, either way', async () => {
    const there = await browse.diff({ ...diffWish, against: SECOND }, signal);
    expect(short(there.differences)).toEqual(['removed access/users/bob', 'added access/users/cid']);
    const back = await browse.diff({ ...diffWish, name: SECOND, against: FIRST }, signal);
    expect(short(back.differences)).toEqual(['added access/users/bob', 'removed access/users/cid']);
    expect((await browse.diff({ ...diffWish, against: FIRST }, signal)).differences).toEqual([]);
  });

  it('goes on page by page as of the revision it began with, by kind of change and prefix', async () => {
    const first = await browse.diff({ ...diffWish, limit: 1 }, signal);
    await put(keys.user('zoe'), user('zoe', 'Zoe'));
    const rest = await browse.diff({ ...diffWish, cursor: first.nextCursor ?? '' }, signal);
    expect(short([...first.differences, ...rest.differences])).toEqual([
      'changed access/credentials/bob',
      'removed access/users/bob',
      'added access/users/cid',
    ]);
    expect(rest.after.revision).toBe(first.after.revision);
    const added = await browse.diff({ ...diffWish, prefix: 'access/users/', change: 'added' }, signal);
    expect(short(added.differences)).toEqual(['added access/users/cid', 'added access/users/zoe']);
    await expect(browse.diff({ ...diffWish, cursor: '.x' }, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('shows one record side by side', async () => {
    const changed = await browse.compare({ name: FIRST, against: THIRD, path: 'access/users/bob' }, signal);
    expect(changed.fields).toEqual([{ field: 'displayName', before: 'Bob', after: 'Bobby' }]);
    const secret = await browse.compare({ name: FIRST, against: 'live', path: 'access/credentials/bob' }, signal);
    expect(secret.fields).toEqual([{ field: 'password', before: '[redacted]', after: '[redacted]' }]);
    const gone = await browse.compare({ name: FIRST, against: 'live', path: 'access/users/bob' }, signal);
    expect(gone.records.after).toBeNull();
    expect(gone.fields).toMatchObject([{ field: '', before: { displayName: 'Bob' } }]);
    await expect(
      browse.compare({ name: FIRST, against: 'live', path: 'access/users/nobody' }, signal),
    ).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('tells when the store has forgotten what it was compared with', async () => {
    const first = await browse.diff({ ...diffWish, limit: 1 }, signal);
    const { revision } = await put(keys.user('late'), user('late', 'Late'));
    await etcd.client.compact(revision);
    await expect(browse.diff({ ...diffWish, cursor: first.nextCursor ?? '' }, signal)).rejects.toMatchObject({
      code: 'STALE_EDIT',
    });
  });
});

describe('the last snapshot that has a record', () => {
  it('is found from newest to oldest, over gaps, other replicas and broken files', async () => {
    const found = await browse.lastSeen({ name: BROKEN, path: 'access/users/bob', limit: 5 }, signal);
    expect(found.found).toMatchObject({ name: THIRD, record: { path: 'access/users/bob' } });
    expect(found.searched.map(({ outcome }) => outcome)).toEqual(['broken', 'elsewhere', 'there']);
    const before = await browse.lastSeen({ name: SECOND, path: 'access/users/bob', limit: 5 }, signal);
    expect(before).toMatchObject({ found: { name: FIRST }, nextName: null });
  });

  it('is looked for in so many snapshots, and then says where to go on', async () => {
    const found = await browse.lastSeen({ name: THIRD, path: 'access/users/nobody', limit: 2 }, signal);
    expect(found).toMatchObject({ found: null, nextName: FIRST });
    expect((await browse.lastSeen({ name: FIRST, path: 'access/users/nobody', limit: 2 }, signal)).nextName).toBeNull();
  });
});
