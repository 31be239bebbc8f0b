import { createHash } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RecordRestorePlan } from '@quorate/core/api/record-restore';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { createSnapshotOpener } from '@quorate/etcd/open-snapshot';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import type { AuditedChange } from '../../../platform/store/txn';
import { adminsCodec, createUsersStore, credentialsCodec, userCodec } from '../../access/users/store';
import { createSchedulesStore, scheduleCodec } from '../../jobs/schedules/store';
import { queueIdOfName } from '../../jobs/store/queues-store';
import { queueCodec } from '../../jobs/store/records';
import { createOpenedSnapshots, type OpenedSnapshots } from '../browse/opened-snapshots';
import { withSide } from '../browse/sides';
import { createRecordRestore, type RecordRestoreDeps } from './record-restore';
import { createRecordRestoresStore } from './store';
import { credentialsRow, queueRow, scheduleRow, userRow } from './testing/restorable-fixtures';

const { signal } = new AbortController();
const NAME = 'quorate-20260101T000000Z.db';
const MANY = 1_000;

let etcd: TestEtcd;
let directory: string;
let opened: OpenedSnapshots;
let events: { type: string; subject: string; detail: string }[];
let deps: RecordRestoreDeps;

const putAll = async (rows: readonly (readonly [string, Uint8Array | string])[]) => {
  for (let at = 0; at < rows.length; at += 100) {
    const then = rows
      .slice(at, at + 100)
      .map(([key, value]): Op => ({ kind: 'put', key, value: typeof value === 'string' ? Buffer.from(value) : value }));
    await etcd.client.txn({ compares: [], then });
  }
};
const put = (key: string, value: Uint8Array | string) => putAll([[key, value]]);
const schedule = (name: string, part: Parameters<typeof scheduleRow>[1] = {}) =>
  [keys.schedule(name), scheduleCodec.encode(scheduleRow(name, part))] as const;
const user = (id: string, part: Parameters<typeof userRow>[1] = {}) =>
  [keys.user(id), userCodec.encode(userRow(id, part))] as const;
const clear = (prefix: string) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'delete', key: prefix, through: `${prefix}\u{10ffff}` }] });
const read = async (prefix: string): Promise<ReadonlyMap<string, string>> =>
  new Map((await etcd.client.range({ prefix })).kvs.map(({ key, value }) => [key, Buffer.from(value).toString()]));

/** A change as the edge makes it; the same `key` is the same request. */
const changeOf = (key: string, part: Partial<AuditedChange<JobCaller>> = {}) => {
  const notes: { target?: string; before?: unknown; after?: unknown }[] = [];
  const change: AuditedChange<JobCaller> = {
    actor: { name: 'ada', role: 'admin', scopes: null },
    once: { seed: (label) => createHash('sha256').update(`${key} ${label}`).digest(), isRepeat: false },
    audit: { change: (note) => void notes.push(note) },
    signal,
    ...part,
  };
  return { change, noted: () => Object.assign({}, ...notes) as { target?: string; before?: unknown; after?: unknown } };
};
const room = (part: Partial<RecordRestoreDeps> = {}) => createRecordRestore({ ...deps, ...part });
const applied = async (
  plan: RecordRestorePlan,
  wish: { paths?: string[]; prefix?: string },
  key: string,
  part: Partial<RecordRestoreDeps> = {},
) => room(part).apply({ name: NAME, ...wish, revision: plan.live.revision }, changeOf(key).change);
const depsFor = (client: EtcdClient): Partial<RecordRestoreDeps> => ({
  live: client,
  store: createRecordRestoresStore(client),
});

const BEFORE = [
  schedule('nightly'),
  schedule('weekly'),
  schedule('same'),
  [keys.jobs.queue(queueIdOfName('mail')), queueCodec.encode(queueRow('mail', { clusterLimit: 2 }))],
  user('ada', { role: 'admin' }),
  user('bob', { role: 'admin', displayName: 'Bob' }),
  [keys.credentials('ada'), credentialsCodec.encode(credentialsRow('ada'))],
  [keys.credentials('bob'), credentialsCodec.encode(credentialsRow('bob'))],
  [keys.userName('name-ada'), '{"v":1,"id":"ada"}'],
  [keys.userName('name-bob'), '{"v":1,"id":"bob"}'],
  [keys.admins, adminsCodec.encode({ v: 1, ids: ['ada', 'bob'] })],
  [keys.session('s1'), '{"v":1}'],
  [keys.event('e1'), '{"v":1}'],
  ['/registry/pods/a', '{}'],
  ...Array.from({ length: MANY }, (_, at) => user(`m${String(at).padStart(4, '0')}`)),
] as const;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-record-restore-'));
  etcd = await startTestEtcd({ address: '127.0.103.4' });
  await putAll(BEFORE);
  etcdctl(etcd.flags, 'snapshot', 'save', join(directory, NAME));
  const opener = createSnapshotOpener({
    directory: join(directory, 'opened'),
    tools: async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') }),
    path: testPath(),
    freeBytes: async () => 1e12,
    keys: { open: () => Promise.reject(new Error('nothing is encrypted here')) },
    logger: silentLogger,
  });
  opened = createOpenedSnapshots(
    { open: opener.open, clock: systemClock, logger: silentLogger },
    { idleMs: 300_000, max: 2 },
  );
  const find = async (name: string) => ({ file: join(directory, name), elsewhere: [] });
  events = [];
  deps = {
    withSnapshot: (name, act, within) => withSide({ opened, find, live: etcd.client }, { name, signal: within }, act),
    live: etcd.client,
    store: createRecordRestoresStore(etcd.client),
    clock: systemClock,
    recordEvent: (event) => void events.push(event),
    failpoint: () => undefined,
    limits: { schedules: 1_000 },
  };
}, 60_000);
afterAll(async () => {
  await opened?.close();
  await etcd?.stop();
  await rm(directory, { recursive: true, force: true });
});

describe('schedules', () => {
  it("are restored, and their restore is undone, only with the scope of the schedule's old and new job kind", async () => {
    const changeWith = (scopes: JobCaller['scopes']) =>
      changeOf(`scopes ${scopes}`, { actor: { name: 'ci', role: 'admin', scopes } }).change;
    const job = { ...scheduleRow('same').job, kind: 'vm.backup' };
    await putAll([schedule('same', { job, edit: 'e9' })]);
    const paths = ['schedules/same'];
    const input = { name: NAME, paths, revision: (await room().plan({ name: NAME, paths }, signal)).live.revision };
    await expect(room().apply(input, changeWith(['backups', 'jobs']))).rejects.toMatchObject({
      data: { neededScope: 'vms' },
    });
    await expect(room().apply(input, changeWith(['backups', 'vms']))).rejects.toMatchObject({
      data: { neededScope: 'jobs' },
    });
    const { restore } = await room({ recordEvent: () => undefined }).apply(
      input,
      changeWith(['backups', 'jobs', 'vms']),
    );
    const undo = room().undo({ id: restore?.id ?? '', skipChanged: true }, changeWith(['backups', 'jobs']));
    await expect(undo).rejects.toMatchObject({ data: { neededScope: 'vms' } });
    await putAll([schedule('same')]);
    await clear(keys.recordRestores);
  });

  it('are planned, put back as planned, and undone', async () => {
    await clear(keys.schedule('weekly'));
    await putAll([schedule('nightly', { isPaused: true, edit: 'e2' }), schedule('new')]);
    const before = await read(keys.schedules);
    const plan = await room().plan({ name: NAME, prefix: 'schedules/' }, signal);
    expect(plan.counts).toEqual({ create: 1, change: 1, equal: 1, refused: 0 });
    expect(plan.records.map(({ action, path, fields }) => [action, path, ...fields])).toEqual([
      ['change', 'schedules/nightly', 'isPaused'],
      ['create', 'schedules/weekly'],
    ]);
    expect([plan.onlyLive, plan.refusedKinds]).toEqual([1, []]);
    expect(await read(keys.schedules)).toEqual(before);

    const { restore, counts } = await applied(plan, { prefix: 'schedules/' }, 'k1');
    expect([restore?.planned, restore?.written, counts]).toEqual([2, 2, { equal: 1, refused: 0 }]);
    const store = createSchedulesStore(etcd.client);
    expect((await store.find('nightly', signal))?.stored?.value).toMatchObject({ isPaused: false });
    expect((await store.find('weekly', signal))?.stored?.value).toMatchObject({ createdBy: 'ada', last: null });
    expect(await store.find('new', signal)).not.toBeNull();
    expect((await room().plan({ name: NAME, prefix: 'schedules/' }, signal)).counts).toEqual({
      create: 0,
      change: 0,
      equal: 3,
      refused: 0,
    });
    expect(events.at(-1)).toMatchObject({
      type: 'records.restored',
      subject: NAME,
      detail: expect.stringContaining('schedules/* by ada: 2 of 2'),
    });
    expect((await room().list(signal)).restores[0]).toMatchObject({
      id: restore?.id,
      selection: 'schedules/*',
      by: 'ada',
      written: 2,
      undone: 0,
    });

    // A tick of the schedule is no change of a person: it stands in the way of nothing.
    const ticked = (await store.find('weekly', signal))?.stored;
    if (ticked === undefined || ticked === null) throw new Error('weekly is not there');
    await store.put({ ...ticked.value, doneMs: ticked.value.doneMs + 1 }, ticked.modRevision, { signal });
    const undone = await room().undo({ id: restore?.id ?? '', skipChanged: false }, changeOf('k2').change);
    expect(undone).toMatchObject({ skipped: [], restore: { written: 2, undone: 2, undoUntil: null } });
    expect(await store.find('weekly', signal)).toBeNull();
    expect((await store.find('nightly', signal))?.stored?.value).toMatchObject({ isPaused: true });
    expect(events.at(-1)).toMatchObject({ type: 'records.restore-undone' });
    expect((await read(keys.recordUndos(restore?.id ?? ''))).size).toBe(0);
    expect(await room().undo({ id: restore?.id ?? '', skipChanged: false }, changeOf('k3').change)).toMatchObject({
      restore: { undone: 2 },
    });
  });

  it('that somebody changed since the plan are not overwritten, and nothing else is written either', async () => {
    await clear(keys.schedules);
    const plan = await room().plan({ name: NAME, prefix: 'schedules/' }, signal);
    await putAll([schedule('nightly', { edit: 'manual' })]);
    const before = await read(keys.schedules);
    await expect(applied(plan, { prefix: 'schedules/' }, 'k4')).rejects.toMatchObject({
      code: 'STALE_EDIT',
      data: { paths: ['schedules/nightly'] },
    });
    expect(await read(keys.schedules)).toEqual(before);
    // One record alone, the same.
    await expect(applied(plan, { paths: ['schedules/nightly'] }, 'k5')).rejects.toMatchObject({ code: 'STALE_EDIT' });
    expect((await applied(plan, { paths: ['schedules/weekly'] }, 'k6')).restore).toMatchObject({
      written: 1,
      selection: 'schedules/weekly',
    });
  });

  it('that only ticked since the plan are put back as they stand now', async () => {
    await clear(keys.schedules);
    await putAll([schedule('nightly', { isPaused: true, edit: 'p', doneMs: 5 })]);
    const plan = await room().plan({ name: NAME, paths: ['schedules/nightly'] }, signal);
    await putAll([schedule('nightly', { isPaused: true, edit: 'p', doneMs: 6, missedTicks: 8 })]);
    await applied(plan, { paths: ['schedules/nightly'] }, 'k7');
    expect(JSON.parse([...(await read(keys.schedule('nightly'))).values()][0] ?? '')).toMatchObject({
      isPaused: false,
      missedTicks: 8,
    });
  });

  it('that somebody changed since they were put back stay as they are when it is undone', async () => {
    await clear(keys.schedules);
    const plan = await room().plan({ name: NAME, prefix: 'schedules/' }, signal);
    const { restore } = await applied(plan, { prefix: 'schedules/' }, 'k8');
    const id = restore?.id ?? '';
    await putAll([schedule('weekly', { edit: 'manual' })]);
    await expect(room().undo({ id, skipChanged: false }, changeOf('k9').change)).rejects.toMatchObject({
      code: 'STALE_EDIT',
      data: { paths: ['schedules/weekly'] },
    });
    expect((await read(keys.schedules)).size).toBe(3);
    const undone = await room().undo({ id, skipChanged: true }, changeOf('k10').change);
    expect(undone).toMatchObject({
      skipped: ['schedules/weekly'],
      restore: { written: 3, undone: 2, undoUntil: null },
    });
    expect([...(await read(keys.schedules)).keys()]).toEqual([keys.schedule('weekly')]);
  });

  it('are not more than there may be', async () => {
    await clear(keys.schedules);
    const plan = await room({ limits: { schedules: 2 } }).plan({ name: NAME, prefix: 'schedules/' }, signal);
    expect(plan.counts).toMatchObject({ create: 2, refused: 1 });
    expect(plan.records.at(-1)).toMatchObject({
      path: 'schedules/weekly',
      action: 'refused',
      reason: expect.stringContaining('the limit of 2 records'),
    });
  });
});

describe('users', () => {
  const store = () => createUsersStore(etcd.client);

  it('come back with all that belongs to them, also as administrators, and go again', async () => {
    const bob = await store().get('bob', signal);
    if (bob === null) throw new Error('bob is not there');
    const admins = await store().admins(signal);
    await store().remove(bob.user, { admins: { stored: admins, ids: ['ada'] } }, { signal });
    const plan = await room().plan({ name: NAME, paths: ['access/users/bob'] }, signal);
    expect(plan.records).toMatchObject([{ action: 'create', path: 'access/users/bob', liveRevision: null }]);
    const { change, noted } = changeOf('u1');
    const { restore } = await room().apply(
      { name: NAME, paths: ['access/users/bob'], revision: plan.live.revision },
      change,
    );
    const back = await store().byName('name-bob', signal);
    expect(back?.user.value).toMatchObject({ displayName: 'Bob', role: 'admin' });
    expect(back?.credentials.value).toMatchObject({
      mustChangePassword: true,
      epoch: 4,
      secondFactor: { recovery: [] },
    });
    expect((await store().admins(signal))?.value.ids).toEqual(['ada', 'bob']);
    expect(noted()).toMatchObject({ target: `${NAME} access/users/bob`, before: null, after: { displayName: 'Bob' } });
    expect(JSON.stringify(noted())).not.toContain('scrypt');

    await room().undo({ id: restore?.id ?? '', skipChanged: false }, changeOf('u2').change);
    expect([await store().byName('name-bob', signal), await store().get('bob', signal)]).toEqual([null, null]);
    expect((await store().admins(signal))?.value.ids).toEqual(['ada']);
  });

  it('never leave the cluster without an administrator', async () => {
    await putAll([
      user('ada', { role: 'viewer' }),
      user('cid', { role: 'admin' }),
      [keys.admins, adminsCodec.encode({ v: 1, ids: ['cid'] })],
    ]);
    const back = await room().plan({ name: NAME, paths: ['access/users/ada'] }, signal);
    const { restore } = await applied(back, { paths: ['access/users/ada'] }, 'u3');
    expect((await store().admins(signal))?.value.ids).toEqual(['cid', 'ada']);
    await put(keys.admins, adminsCodec.encode({ v: 1, ids: ['ada'] }));
    await expect(
      room().undo({ id: restore?.id ?? '', skipChanged: false }, changeOf('u4').change),
    ).rejects.toMatchObject({ code: 'LAST_ADMIN' });
    expect((await store().get('ada', signal))?.user.value.role).toBe('admin');
  });
});

describe('queues', () => {
  it('get their limits back; one that was made stays when it is undone, without them: jobs may lie in it', async () => {
    const key = keys.jobs.queue(queueIdOfName('mail'));
    const limits = async () => JSON.parse([...(await read(key)).values()][0] ?? '{}');
    const paths = [`jobs/queues/${queueIdOfName('mail')}`];
    await put(key, queueCodec.encode(queueRow('mail', { isPaused: true, mark: 'm' })));
    const plan = await room().plan({ name: NAME, paths }, signal);
    expect(plan.records).toMatchObject([{ action: 'change', fields: ['isPaused', 'clusterLimit'] }]);
    const changed = await applied(plan, { paths }, 'q1');
    expect(await limits()).toMatchObject({ isPaused: false, clusterLimit: 2 });
    await room().undo({ id: changed.restore?.id ?? '', skipChanged: false }, changeOf('q2').change);
    expect(await limits()).toMatchObject({ isPaused: true, clusterLimit: null });

    await clear(key);
    const made = await applied(await room().plan({ name: NAME, paths }, signal), { paths }, 'q3');
    expect(await limits()).toMatchObject({ clusterLimit: 2 });
    await room().undo({ id: made.restore?.id ?? '', skipChanged: false }, changeOf('q4').change);
    expect(await limits()).toMatchObject({ name: 'mail', isPaused: false, clusterLimit: null });
    await put(key, queueCodec.encode(queueRow('mail', { clusterLimit: 2 })));
  });
});

describe('what belongs to the cluster', () => {
  it('is refused, one by one and below a prefix, and never written', async () => {
    const paths = [
      'access/sessions/s1',
      'events/e1',
      'access/admins',
      'access/credentials/ada',
      'other:/registry/pods/a',
      'schedules/never',
    ];
    const plan = await room().plan({ name: NAME, paths }, signal);
    expect(plan.records.map(({ action }) => action)).toEqual(paths.map(() => 'refused'));
    expect(plan.records.at(-1)?.reason).toBe('is not in the backup');
    await expect(applied(plan, { paths }, 'r1')).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      message: expect.stringContaining('access/sessions/s1'),
    });

    const below = await room().plan({ name: NAME, prefix: 'access/' }, signal);
    expect(below.refusedKinds.map(({ kind, records }) => [kind, records])).toEqual([
      ['access/admins', 1],
      ['access/credentials', 2],
      ['access/sessions', 1],
      ['access/user-names', 2],
    ]);
    expect((await room().plan({ name: NAME, prefix: 'other:/registry/' }, signal)).refusedKinds).toMatchObject([
      { kind: 'other', records: 1 },
    ]);
    expect((await room().plan({ name: NAME, prefix: 'events/e' }, signal)).refusedKinds).toMatchObject([
      { kind: 'events', records: 1 },
    ]);
    await expect(applied(below, { prefix: 'events/' }, 'r2')).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('is told when there is nothing to do, and when the plan is of another time', async () => {
    const paths = ['jobs/queues/'.concat(queueIdOfName('mail'))];
    const plan = await room().plan({ name: NAME, paths }, signal);
    expect(plan.records).toMatchObject([{ action: 'equal' }]);
    expect(await applied(plan, { paths }, 'r3')).toEqual({ restore: null, counts: { equal: 1, refused: 0 } });
    await expect(
      room().apply({ name: NAME, paths, revision: '999999999' }, changeOf('r4').change),
    ).rejects.toMatchObject({ code: 'STALE_EDIT' });
    await expect(room().undo({ id: 'f'.repeat(32), skipChanged: false }, changeOf('r5').change)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });
});

describe('a thousand records', () => {
  const prefix = 'access/users/m';
  const lost = async () => {
    const then: Op[] = [{ kind: 'delete', key: keys.user('m'), through: `${keys.user('m')}\u{10ffff}` }];
    await etcd.client.txn({ compares: [], then });
    await putAll(
      Array.from({ length: MANY }, (_, at) => user(`m${String(at).padStart(4, '0')}`, { displayName: 'changed' })),
    );
  };
  const changed = async () =>
    [...(await read(keys.user('m'))).values()].filter((text) => text.includes('"changed"')).length;

  it('are put back and undone, all of them', async () => {
    await lost();
    const before = await read(keys.user('m'));
    const plan = await room().plan({ name: NAME, prefix }, signal);
    expect([plan.counts.change, plan.records.length]).toEqual([MANY, MANY]);
    const { restore } = await applied(plan, { prefix }, 'm1');
    expect([restore?.written, await changed()]).toEqual([MANY, 0]);
    await room().undo({ id: restore?.id ?? '', skipChanged: false }, changeOf('m2').change);
    expect(await read(keys.user('m'))).toEqual(before);
  }, 60_000);

  it('are put back to a known point when the caller is cut off, and the same request goes on from there', async () => {
    await lost();
    const plan = await room().plan({ name: NAME, prefix }, signal);
    const cut = new AbortController();
    let parts = 0;
    const failpoint = () => {
      parts += 1;
      if (parts === 3) cut.abort();
    };
    const stopped = room({ failpoint }).apply(
      { name: NAME, prefix, revision: plan.live.revision },
      { ...changeOf('m3').change, signal: cut.signal },
    );
    await expect(stopped).rejects.toMatchObject({ data: { written: 300, planned: MANY } });
    expect(await changed()).toBe(700);
    const [head] = (await room().list(signal)).restores;
    expect(head).toMatchObject({ written: 300, planned: MANY, undone: 0 });
    expect(events.at(-1)?.detail).toContain('300 of 1000');

    const again = { ...changeOf('m3').change, once: { ...changeOf('m3').change.once, isRepeat: true } };
    expect(await room().apply({ name: NAME, prefix, revision: plan.live.revision }, again)).toMatchObject({
      restore: { id: head?.id, written: MANY },
    });
    expect(await changed()).toBe(0);
    await room().undo({ id: head?.id ?? '', skipChanged: false }, changeOf('m4').change);
    expect(await changed()).toBe(MANY);
  }, 60_000);

  it('are put back part by part when etcd dies in the middle: what is written is exactly what can be undone', async () => {
    await lost();
    const plan = await room().plan({ name: NAME, prefix }, signal);
    const client = etcd.connect();
    let parts = 0;
    const failpoint = () => {
      parts += 1;
      if (parts === 4) etcd.kill();
    };
    await expect(applied(plan, { prefix }, 'm5', { ...depsFor(client), failpoint })).rejects.toMatchObject({
      data: { written: 400, planned: MANY },
    });
    client.close();
    await etcd.restart();
    await expect.poll(() => changed(), { timeout: 30_000 }).toBe(600);
    const [head] = (await room().list(signal)).restores;
    expect(head).toMatchObject({ written: 400, planned: MANY });
    await room().undo({ id: head?.id ?? '', skipChanged: false }, changeOf('m6').change);
    expect(await changed()).toBe(MANY);
  }, 90_000);
});

it('remembers the newest twenty', async () => {
  for (let at = 0; at < 22; at += 1) {
    await clear(keys.schedule('weekly'));
    const plan = await room().plan({ name: NAME, paths: ['schedules/weekly'] }, signal);
    await applied(plan, { paths: ['schedules/weekly'] }, `n${at}`);
  }
  expect((await room().list(signal)).restores).toHaveLength(20);
});
