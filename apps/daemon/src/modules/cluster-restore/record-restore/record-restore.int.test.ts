// Tests restoring individual records against a real etcd. One backup of the `BEFORE` records is created at the start.
// The tests then change the live data in order and restore from that backup.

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
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { adminsCodec, createUsersStore, credentialsCodec, userCodec } from '../../access/definitions/user';
import { withSide } from '../../cluster-backups/browse/sides';
import { createSnapshotPool, type SnapshotPool } from '../../cluster-backups/browse/snapshot-pool';
import { createSchedulesStore, scheduleCodec } from '../../jobs/schedules/store';
import { queueIdOfName } from '../../jobs/store/queues-store';
import { queueCodec } from '../../jobs/store/records';
import { createRecordRestoreService, type RecordRestoreDeps } from './record-restore';
import { createRecordRestoresStore } from './store';
import { makeCredentials, makeQueue, makeSchedule, makeUser } from './testing/restorable-fixtures';

const { signal } = new AbortController();
const NAME = 'quorate-20260101T000000Z.db';
const MANY = 1_000;

let etcd: TestEtcd;
let directory: string;
let snapshotPool: SnapshotPool;
let events: { type: string; subject: string; detail: string }[];
let deps: RecordRestoreDeps;

const putAll = async (entries: readonly (readonly [string, Uint8Array | string])[]) => {
  for (let index = 0; index < entries.length; index += 100) {
    const then = entries
      .slice(index, index + 100)
      .map(([key, value]): Op => ({ kind: 'put', key, value: typeof value === 'string' ? Buffer.from(value) : value }));
    await etcd.client.txn({ compares: [], then });
  }
};
const put = (key: string, value: Uint8Array | string) => putAll([[key, value]]);
const schedule = (name: string, overrides: Parameters<typeof makeSchedule>[1] = {}) =>
  [keys.schedule(name), scheduleCodec.encode(makeSchedule(name, overrides))] as const;
const user = (id: string, overrides: Parameters<typeof makeUser>[1] = {}) =>
  [keys.user(id), userCodec.encode(makeUser(id, overrides))] as const;
const clear = (prefix: string) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'delete', key: prefix, through: `${prefix}\u{10ffff}` }] });
const read = async (prefix: string): Promise<ReadonlyMap<string, string>> =>
  new Map((await etcd.client.range({ prefix })).kvs.map(({ key, value }) => [key, Buffer.from(value).toString()]));

/** Creates a mutation context as the API layer does. Contexts with the same `key` represent the same request. */
const createMutation = (key: string, overrides: Partial<AuditedMutationContext<JobCaller>> = {}) => {
  const notes: { target?: string; before?: unknown; after?: unknown }[] = [];
  const mutation: AuditedMutationContext<JobCaller> = {
    actor: { name: 'ada', role: 'admin', scopes: null },
    idempotency: { seed: (label) => createHash('sha256').update(`${key} ${label}`).digest(), isRetry: false },
    audit: { change: (note) => void notes.push(note) },
    signal,
    ...overrides,
  };
  return {
    change: mutation,
    noted: () => Object.assign({}, ...notes) as { target?: string; before?: unknown; after?: unknown },
  };
};
const service = (overrides: Partial<RecordRestoreDeps> = {}) => createRecordRestoreService({ ...deps, ...overrides });
const applyPlan = async (
  plan: RecordRestorePlan,
  selection: { paths?: string[]; prefix?: string },
  key: string,
  overrides: Partial<RecordRestoreDeps> = {},
) => service(overrides).apply({ name: NAME, ...selection, revision: plan.live.revision }, createMutation(key).change);
const depsFor = (client: EtcdClient): Partial<RecordRestoreDeps> => ({
  live: client,
  store: createRecordRestoresStore(client),
});

const BEFORE = [
  schedule('nightly'),
  schedule('weekly'),
  schedule('same'),
  [keys.jobs.queue(queueIdOfName('mail')), queueCodec.encode(makeQueue('mail', { clusterLimit: 2 }))],
  user('ada', { role: 'admin' }),
  user('bob', { role: 'admin', displayName: 'Bob' }),
  [keys.credentials('ada'), credentialsCodec.encode(makeCredentials('ada'))],
  [keys.credentials('bob'), credentialsCodec.encode(makeCredentials('bob'))],
  [keys.userName('name-ada'), '{"v":1,"id":"ada"}'],
  [keys.userName('name-bob'), '{"v":1,"id":"bob"}'],
  [keys.admins, adminsCodec.encode({ v: 1, ids: ['ada', 'bob'] })],
  [keys.session('s1'), '{"v":1}'],
  [keys.event('e1'), '{"v":1}'],
  ['/registry/pods/a', '{}'],
  ...Array.from({ length: MANY }, (_, index) => user(`m${String(index).padStart(4, '0')}`)),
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
    keys: { getIdentity: () => Promise.reject(new Error('nothing is encrypted here')) },
    logger: silentLogger,
  });
  snapshotPool = createSnapshotPool(
    { open: opener.open, clock: systemClock, logger: silentLogger },
    { idleMs: 300_000, max: 2 },
  );
  const find = async (name: string) => ({ file: join(directory, name), otherReplicas: [] });
  events = [];
  deps = {
    withSnapshot: (name, callback, callSignal) =>
      withSide({ snapshotPool, find, live: etcd.client }, { name, signal: callSignal }, callback),
    live: etcd.client,
    store: createRecordRestoresStore(etcd.client),
    clock: systemClock,
    recordEvent: (event) => void events.push(event),
    failpoint: () => undefined,
    limits: { schedules: 1_000 },
  };
}, 60_000);
afterAll(async () => {
  await snapshotPool?.close();
  await etcd?.stop();
  await rm(directory, { recursive: true, force: true });
});

describe('schedules', () => {
  it('require the scopes of both the old and the new job kind for a restore and its undo', async () => {
    const changeWith = (scopes: JobCaller['scopes']) =>
      createMutation(`scopes ${scopes}`, { actor: { name: 'ci', role: 'admin', scopes } }).change;
    const job = { ...makeSchedule('same').job, kind: 'vm.backup' };
    await putAll([schedule('same', { job, edit: 'e9' })]);
    const paths = ['schedules/same'];
    const input = { name: NAME, paths, revision: (await service().plan({ name: NAME, paths }, signal)).live.revision };
    await expect(service().apply(input, changeWith(['backups', 'jobs']))).rejects.toMatchObject({
      data: { neededScope: 'vms' },
    });
    await expect(service().apply(input, changeWith(['backups', 'vms']))).rejects.toMatchObject({
      data: { neededScope: 'jobs' },
    });
    const { restore } = await service({ recordEvent: () => undefined }).apply(
      input,
      changeWith(['backups', 'jobs', 'vms']),
    );
    const undo = service().undo({ id: restore?.id ?? '', skipChanged: true }, changeWith(['backups', 'jobs']));
    await expect(undo).rejects.toMatchObject({ data: { neededScope: 'vms' } });
    await putAll([schedule('same')]);
    await clear(keys.recordRestores);
  });

  it('are planned, restored as planned, and undone', async () => {
    await clear(keys.schedule('weekly'));
    await putAll([schedule('nightly', { isPaused: true, edit: 'e2' }), schedule('new')]);
    const before = await read(keys.schedules);
    const plan = await service().plan({ name: NAME, prefix: 'schedules/' }, signal);
    expect(plan.counts).toEqual({ create: 1, change: 1, equal: 1, refused: 0 });
    expect(plan.records.map(({ action, path, fields }) => [action, path, ...fields])).toEqual([
      ['change', 'schedules/nightly', 'isPaused'],
      ['create', 'schedules/weekly'],
    ]);
    expect([plan.onlyLive, plan.rejectedKinds]).toEqual([1, []]);
    expect(await read(keys.schedules)).toEqual(before);

    const { restore, counts } = await applyPlan(plan, { prefix: 'schedules/' }, 'k1');
    expect([restore?.planned, restore?.written, counts]).toEqual([2, 2, { equal: 1, refused: 0 }]);
    const store = createSchedulesStore(etcd.client);
    expect((await store.find('nightly', signal))?.stored?.value).toMatchObject({ isPaused: false });
    expect((await store.find('weekly', signal))?.stored?.value).toMatchObject({ createdBy: 'ada', last: null });
    expect(await store.find('new', signal)).not.toBeNull();
    expect((await service().plan({ name: NAME, prefix: 'schedules/' }, signal)).counts).toEqual({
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
    expect((await service().list(signal)).restores[0]).toMatchObject({
      id: restore?.id,
      selection: 'schedules/*',
      by: 'ada',
      written: 2,
      undone: 0,
    });

    // A tick of the schedule is not a user's edit, so it does not block the undo.
    const ticked = (await store.find('weekly', signal))?.stored;
    if (ticked === undefined || ticked === null) throw new Error('weekly is not there');
    await store.put({ ...ticked.value, doneMs: ticked.value.doneMs + 1 }, ticked.modRevision, { signal });
    const undone = await service().undo({ id: restore?.id ?? '', skipChanged: false }, createMutation('k2').change);
    expect(undone).toMatchObject({ skipped: [], restore: { written: 2, undone: 2, undoUntil: null } });
    expect(await store.find('weekly', signal)).toBeNull();
    expect((await store.find('nightly', signal))?.stored?.value).toMatchObject({ isPaused: true });
    expect(events.at(-1)).toMatchObject({ type: 'records.restore-undone' });
    expect((await read(keys.recordUndos(restore?.id ?? ''))).size).toBe(0);
    expect(
      await service().undo({ id: restore?.id ?? '', skipChanged: false }, createMutation('k3').change),
    ).toMatchObject({
      restore: { undone: 2 },
    });
  });

  it('are not restored at all if a user edited one of them after the plan was made', async () => {
    await clear(keys.schedules);
    const plan = await service().plan({ name: NAME, prefix: 'schedules/' }, signal);
    await putAll([schedule('nightly', { edit: 'manual' })]);
    const before = await read(keys.schedules);
    await expect(applyPlan(plan, { prefix: 'schedules/' }, 'k4')).rejects.toMatchObject({
      code: 'STALE_EDIT',
      data: { paths: ['schedules/nightly'] },
    });
    expect(await read(keys.schedules)).toEqual(before);
    // The same applies to a restore of that record alone.
    await expect(applyPlan(plan, { paths: ['schedules/nightly'] }, 'k5')).rejects.toMatchObject({ code: 'STALE_EDIT' });
    expect((await applyPlan(plan, { paths: ['schedules/weekly'] }, 'k6')).restore).toMatchObject({
      written: 1,
      selection: 'schedules/weekly',
    });
  });

  it('are restored with their current run state if they only ticked after the plan was made', async () => {
    await clear(keys.schedules);
    await putAll([schedule('nightly', { isPaused: true, edit: 'p', doneMs: 5 })]);
    const plan = await service().plan({ name: NAME, paths: ['schedules/nightly'] }, signal);
    await putAll([schedule('nightly', { isPaused: true, edit: 'p', doneMs: 6, missedTicks: 8 })]);
    await applyPlan(plan, { paths: ['schedules/nightly'] }, 'k7');
    expect(JSON.parse([...(await read(keys.schedule('nightly'))).values()][0] ?? '')).toMatchObject({
      isPaused: false,
      missedTicks: 8,
    });
  });

  it('are not reverted by an undo if a user edited them after the restore', async () => {
    await clear(keys.schedules);
    const plan = await service().plan({ name: NAME, prefix: 'schedules/' }, signal);
    const { restore } = await applyPlan(plan, { prefix: 'schedules/' }, 'k8');
    const id = restore?.id ?? '';
    await putAll([schedule('weekly', { edit: 'manual' })]);
    await expect(service().undo({ id, skipChanged: false }, createMutation('k9').change)).rejects.toMatchObject({
      code: 'STALE_EDIT',
      data: { paths: ['schedules/weekly'] },
    });
    expect((await read(keys.schedules)).size).toBe(3);
    const undone = await service().undo({ id, skipChanged: true }, createMutation('k10').change);
    expect(undone).toMatchObject({
      skipped: ['schedules/weekly'],
      restore: { written: 3, undone: 2, undoUntil: null },
    });
    expect([...(await read(keys.schedules)).keys()]).toEqual([keys.schedule('weekly')]);
  });

  it('are rejected beyond the limit on the number of schedules', async () => {
    await clear(keys.schedules);
    const plan = await service({ limits: { schedules: 2 } }).plan({ name: NAME, prefix: 'schedules/' }, signal);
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

  it('are restored with their credentials and administrator status, and are deleted by the undo', async () => {
    const bob = await store().get('bob', signal);
    if (bob === null) throw new Error('bob is not there');
    const admins = await store().admins(signal);
    await store().remove(bob.user, { admins: { stored: admins, ids: ['ada'] } }, { signal });
    const plan = await service().plan({ name: NAME, paths: ['access/users/bob'] }, signal);
    expect(plan.records).toMatchObject([{ action: 'create', path: 'access/users/bob', liveRevision: null }]);
    const { change: mutation, noted } = createMutation('u1');
    const { restore } = await service().apply(
      { name: NAME, paths: ['access/users/bob'], revision: plan.live.revision },
      mutation,
    );
    const restored = await store().byName('name-bob', signal);
    expect(restored?.user.value).toMatchObject({ displayName: 'Bob', role: 'admin' });
    expect(restored?.credentials.value).toMatchObject({
      password: null,
      epoch: 4,
      twoFactor: { recovery: [] },
    });
    expect((await store().admins(signal))?.value.ids).toEqual(['ada', 'bob']);
    expect(noted()).toMatchObject({ target: `${NAME} access/users/bob`, before: null, after: { displayName: 'Bob' } });
    expect(JSON.stringify(noted())).not.toContain('scrypt');

    await service().undo({ id: restore?.id ?? '', skipChanged: false }, createMutation('u2').change);
    expect([await store().byName('name-bob', signal), await store().get('bob', signal)]).toEqual([null, null]);
    expect((await store().admins(signal))?.value.ids).toEqual(['ada']);
  });

  it('cannot be reverted if that would remove the last administrator', async () => {
    await putAll([
      user('ada', { role: 'viewer' }),
      user('cid', { role: 'admin' }),
      [keys.admins, adminsCodec.encode({ v: 1, ids: ['cid'] })],
    ]);
    const restored = await service().plan({ name: NAME, paths: ['access/users/ada'] }, signal);
    const { restore } = await applyPlan(restored, { paths: ['access/users/ada'] }, 'u3');
    expect((await store().admins(signal))?.value.ids).toEqual(['cid', 'ada']);
    await put(keys.admins, adminsCodec.encode({ v: 1, ids: ['ada'] }));
    await expect(
      service().undo({ id: restore?.id ?? '', skipChanged: false }, createMutation('u4').change),
    ).rejects.toMatchObject({ code: 'LAST_ADMIN' });
    expect((await store().get('ada', signal))?.user.value.role).toBe('admin');
  });
});

describe('queues', () => {
  it('get their limits restored, and a recreated queue only loses its limits on undo because it may hold jobs', async () => {
    const key = keys.jobs.queue(queueIdOfName('mail'));
    const limits = async () => JSON.parse([...(await read(key)).values()][0] ?? '{}');
    const paths = [`jobs/queues/${queueIdOfName('mail')}`];
    await put(key, queueCodec.encode(makeQueue('mail', { isPaused: true, mark: 'm' })));
    const plan = await service().plan({ name: NAME, paths }, signal);
    expect(plan.records).toMatchObject([{ action: 'change', fields: ['isPaused', 'clusterLimit'] }]);
    const changed = await applyPlan(plan, { paths }, 'q1');
    expect(await limits()).toMatchObject({ isPaused: false, clusterLimit: 2 });
    await service().undo({ id: changed.restore?.id ?? '', skipChanged: false }, createMutation('q2').change);
    expect(await limits()).toMatchObject({ isPaused: true, clusterLimit: null });

    await clear(key);
    const created = await applyPlan(await service().plan({ name: NAME, paths }, signal), { paths }, 'q3');
    expect(await limits()).toMatchObject({ clusterLimit: 2 });
    await service().undo({ id: created.restore?.id ?? '', skipChanged: false }, createMutation('q4').change);
    expect(await limits()).toMatchObject({ name: 'mail', isPaused: false, clusterLimit: null });
    await put(key, queueCodec.encode(makeQueue('mail', { clusterLimit: 2 })));
  });
});

describe('selections with nothing to restore', () => {
  it('rejects internal records, whether they are selected by path or by prefix', async () => {
    const paths = [
      'access/sessions/s1',
      'events/e1',
      'access/admins',
      'access/credentials/ada',
      'other:/registry/pods/a',
      'schedules/never',
    ];
    const plan = await service().plan({ name: NAME, paths }, signal);
    expect(plan.records.map(({ action }) => action)).toEqual(paths.map(() => 'refused'));
    expect(plan.records.at(-1)?.reason).toBe('is not in the backup');
    await expect(applyPlan(plan, { paths }, 'r1')).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      message: expect.stringContaining('access/sessions/s1'),
    });

    const prefixPlan = await service().plan({ name: NAME, prefix: 'access/' }, signal);
    expect(prefixPlan.rejectedKinds.map(({ kind, records }) => [kind, records])).toEqual([
      ['access/admins', 1],
      ['access/credentials', 2],
      ['access/sessions', 1],
      ['access/user-names', 2],
    ]);
    expect((await service().plan({ name: NAME, prefix: 'other:/registry/' }, signal)).rejectedKinds).toMatchObject([
      { kind: 'other', records: 1 },
    ]);
    expect((await service().plan({ name: NAME, prefix: 'events/e' }, signal)).rejectedKinds).toMatchObject([
      { kind: 'events', records: 1 },
    ]);
    await expect(applyPlan(prefixPlan, { prefix: 'events/' }, 'r2')).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('writes nothing for equal records, and rejects an invalid revision or an unknown restore ID', async () => {
    const paths = ['jobs/queues/'.concat(queueIdOfName('mail'))];
    const plan = await service().plan({ name: NAME, paths }, signal);
    expect(plan.records).toMatchObject([{ action: 'equal' }]);
    expect(await applyPlan(plan, { paths }, 'r3')).toEqual({ restore: null, counts: { equal: 1, refused: 0 } });
    await expect(
      service().apply({ name: NAME, paths, revision: '999999999' }, createMutation('r4').change),
    ).rejects.toMatchObject({ code: 'STALE_EDIT' });
    await expect(
      service().undo({ id: 'f'.repeat(32), skipChanged: false }, createMutation('r5').change),
    ).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });
});

describe('a thousand records', () => {
  const prefix = 'access/users/m';
  const changeAllUsers = async () => {
    const then: Op[] = [{ kind: 'delete', key: keys.user('m'), through: `${keys.user('m')}\u{10ffff}` }];
    await etcd.client.txn({ compares: [], then });
    await putAll(
      Array.from({ length: MANY }, (_, index) =>
        user(`m${String(index).padStart(4, '0')}`, { displayName: 'changed' }),
      ),
    );
  };
  const changed = async () =>
    [...(await read(keys.user('m'))).values()].filter((text) => text.includes('"changed"')).length;

  it('are all restored and undone', async () => {
    await changeAllUsers();
    const before = await read(keys.user('m'));
    const plan = await service().plan({ name: NAME, prefix }, signal);
    expect([plan.counts.change, plan.records.length]).toEqual([MANY, MANY]);
    const { restore } = await applyPlan(plan, { prefix }, 'm1');
    expect([restore?.written, await changed()]).toEqual([MANY, 0]);
    await service().undo({ id: restore?.id ?? '', skipChanged: false }, createMutation('m2').change);
    expect(await read(keys.user('m'))).toEqual(before);
  }, 60_000);

  it('are partly restored if the request is canceled, and a retry continues from there', async () => {
    await changeAllUsers();
    const plan = await service().plan({ name: NAME, prefix }, signal);
    const cancel = new AbortController();
    let parts = 0;
    const failpoint = () => {
      parts += 1;
      if (parts === 3) cancel.abort();
    };
    const stopped = service({ failpoint }).apply(
      { name: NAME, prefix, revision: plan.live.revision },
      { ...createMutation('m3').change, signal: cancel.signal },
    );
    await expect(stopped).rejects.toMatchObject({ data: { written: 300, planned: MANY } });
    expect(await changed()).toBe(700);
    const [latest] = (await service().list(signal)).restores;
    expect(latest).toMatchObject({ written: 300, planned: MANY, undone: 0 });
    expect(events.at(-1)?.detail).toContain('300 of 1000');

    const retry = {
      ...createMutation('m3').change,
      idempotency: { ...createMutation('m3').change.idempotency, isRetry: true },
    };
    expect(await service().apply({ name: NAME, prefix, revision: plan.live.revision }, retry)).toMatchObject({
      restore: { id: latest?.id, written: MANY },
    });
    expect(await changed()).toBe(0);
    await service().undo({ id: latest?.id ?? '', skipChanged: false }, createMutation('m4').change);
    expect(await changed()).toBe(MANY);
  }, 60_000);

  it('are partly restored if etcd dies, and the undo reverts exactly the written records', async () => {
    await changeAllUsers();
    const plan = await service().plan({ name: NAME, prefix }, signal);
    const client = etcd.connect();
    let parts = 0;
    const failpoint = () => {
      parts += 1;
      if (parts === 4) etcd.kill();
    };
    await expect(applyPlan(plan, { prefix }, 'm5', { ...depsFor(client), failpoint })).rejects.toMatchObject({
      data: { written: 400, planned: MANY },
    });
    client.close();
    await etcd.restart();
    await expect.poll(() => changed(), { timeout: 30_000 }).toBe(600);
    const [latest] = (await service().list(signal)).restores;
    expect(latest).toMatchObject({ written: 400, planned: MANY });
    await service().undo({ id: latest?.id ?? '', skipChanged: false }, createMutation('m6').change);
    expect(await changed()).toBe(MANY);
  }, 90_000);
});

it('keeps only the 20 latest restores', async () => {
  for (let index = 0; index < 22; index += 1) {
    await clear(keys.schedule('weekly'));
    const plan = await service().plan({ name: NAME, paths: ['schedules/weekly'] }, signal);
    await applyPlan(plan, { paths: ['schedules/weekly'] }, `n${index}`);
  }
  expect((await service().list(signal)).restores).toHaveLength(20);
});
