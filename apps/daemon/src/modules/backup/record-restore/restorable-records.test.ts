import type { KeyValue } from '@quorate/etcd/api';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { credentialsCodec, userCodec } from '../../access/users/store';
import { scheduleCodec } from '../../jobs/schedules/store';
import { queueIdOfClass, queueIdOfName } from '../../jobs/store/queues-store';
import { queueCodec } from '../../jobs/store/records';
import type { JudgeContext, Judged } from './judged-record';
import { judgeRecord, saidIn, undoneRecord } from './restorable-records';
import { credentialsRow, queueRow, scheduleRow, userRow } from './testing/restorable-fixtures';

const NOW = 9_000_000;
const kv = (key: string, value: Uint8Array | string, modRevision = 7n): KeyValue => ({
  key,
  value: typeof value === 'string' ? Buffer.from(value) : value,
  createRevision: 1n,
  modRevision,
  lease: 0n,
});
const contextOf = (snapshot: readonly KeyValue[] = [], live: readonly KeyValue[] = []): JudgeContext => ({
  nowMs: NOW,
  mark: () => 77n,
  inSnapshot: async (key) => snapshot.find((one) => one.key === key) ?? null,
  inLive: async (key) => live.find((one) => one.key === key) ?? null,
});
const written = (judged: Judged) => {
  if (judged.action !== 'create' && judged.action !== 'change') throw new Error(`${judged.action} writes nothing`);
  return judged;
};
const json = (value: Uint8Array | null | undefined): unknown => JSON.parse(Buffer.from(value ?? []).toString());

const schedule = (...row: Parameters<typeof scheduleRow>) =>
  kv(keys.schedule(row[0]), scheduleCodec.encode(scheduleRow(...row)));
const queue = (...row: Parameters<typeof queueRow>) =>
  kv(keys.jobs.queue(queueIdOfName(row[0])), queueCodec.encode(queueRow(...row)));
const user = (...row: Parameters<typeof userRow>) => kv(keys.user(row[0]), userCodec.encode(userRow(...row)));
const credentials = (...row: Parameters<typeof credentialsRow>) =>
  kv(keys.credentials(row[0]), credentialsCodec.encode(credentialsRow(...row)));
const judge = (snapshot: KeyValue, live: KeyValue | null, context = contextOf()) =>
  judgeRecord({ snapshot, live }, context);

describe('a schedule that is put back', () => {
  it('begins with its next tick when it was gone: what was missed meanwhile is not made up for', async () => {
    const { action, writes, admin } = written(
      await judge(schedule('a', { last: { tickMs: 1, jobId: 'j' }, missedTicks: 4 }), null),
    );
    expect([action, admin, writes.length]).toEqual(['create', null, 1]);
    expect(writes[0]).toMatchObject({ key: keys.schedule('a'), expected: 0n, before: null });
    expect(json(writes[0]?.value)).toMatchObject({
      name: 'a',
      doneMs: NOW,
      edit: '77',
      last: null,
      missedTicks: 0,
      createdBy: 'ada',
    });
  });

  it('goes on where it stands while its ticks stay the same', async () => {
    const now = schedule('a', {
      isPaused: false,
      job: { kind: 'x', payload: {}, queue: 'q', priority: 1 },
      doneMs: 5_000,
      createdBy: 'bob',
      missedTicks: 2,
    });
    const { fields, writes } = written(await judge(schedule('a'), now));
    expect(fields).toEqual(['job.kind', 'job.payload.url', 'job.queue', 'job.priority']);
    expect(writes[0]).toMatchObject({ expected: 7n, before: now.value });
    expect(json(writes[0]?.value)).toMatchObject({
      doneMs: 5_000,
      createdBy: 'bob',
      missedTicks: 2,
      job: { kind: 'http.request' },
    });
    const other = written(await judge(schedule('a'), schedule('a', { timing: { everyMs: 60_000 }, doneMs: 5_000 })));
    expect([other.fields, json(other.writes[0]?.value)]).toMatchObject([['timing.everyMs'], { doneMs: NOW }]);
    const paused = written(await judge(schedule('a'), schedule('a', { isPaused: true, doneMs: 5_000 })));
    expect(json(paused.writes[0]?.value)).toMatchObject({ isPaused: false, doneMs: NOW });
  });

  it('is equal while people said the same, however many ticks were done', async () => {
    expect(
      await judge(
        schedule('a'),
        schedule('a', { doneMs: 99, edit: 'e9', last: { tickMs: 1, jobId: 'j' }, missedTicks: 5 }),
      ),
    ).toEqual({ action: 'equal' });
  });

  it('is refused when the record cannot be read, or is that of another name', async () => {
    expect(await judge(kv(keys.schedule('a'), '{"v":9}'), null)).toMatchObject({
      action: 'refused',
      reason: expect.stringContaining('form'),
    });
    expect(await judge(kv(keys.schedule('b'), scheduleCodec.encode(scheduleRow('a'))), null)).toEqual({
      action: 'refused',
      reason: 'contains a name that does not match its key',
    });
  });

  it('takes the place of a live record that cannot be read', async () => {
    const { action, fields, writes } = written(await judge(schedule('a'), kv(keys.schedule('a'), 'torn', 12n)));
    expect([action, fields]).toEqual(['change', ['record']]);
    expect(writes[0]).toMatchObject({ expected: 12n, before: Buffer.from('torn') });
  });

  it('has the same said as long as only the daemon writes it', () => {
    expect(saidIn(schedule('a'))).toBe(saidIn(schedule('a', { doneMs: 9, missedTicks: 1 })));
    expect(saidIn(schedule('a'))).not.toBe(saidIn(schedule('a', { edit: 'e2' })));
    expect(saidIn(kv(keys.schedule('a'), 'torn', 12n))).toBe('revision 12');
    expect(saidIn(kv(keys.event('a'), '{}', 13n))).toBe('revision 13');
  });
});

describe('a queue that is put back', () => {
  it('gets its rules, and nothing else', async () => {
    const { action, fields, writes } = written(
      await judge(queue('mail', { clusterLimit: 3 }), queue('mail', { isPaused: true, mark: 'm' })),
    );
    expect([action, fields]).toEqual(['change', ['isPaused', 'clusterLimit']]);
    expect(json(writes[0]?.value)).toEqual({
      v: 1,
      name: 'mail',
      isPaused: false,
      replicaLimit: null,
      clusterLimit: 3,
      mark: '4d',
    });
    expect(await judge(queue('mail', { mark: 'a' }), queue('mail', { mark: 'b' }))).toEqual({ action: 'equal' });
    expect(written(await judge(queue('mail'), null)).action).toBe('create');
  });

  it('is refused when it is the record of a class, or of another name', async () => {
    const key = keys.jobs.queue(queueIdOfClass({ queue: 'mail', kind: 'x', replica: null }));
    expect(await judge(kv(key, queueCodec.encode(queueRow('mail', { kind: 'x' }))), null)).toMatchObject({
      action: 'refused',
    });
    expect(await judge(kv(keys.jobs.queue('q1'), queueCodec.encode(queueRow('mail'))), null)).toMatchObject({
      action: 'refused',
    });
  });
});

describe('what was made and is undone', () => {
  it('goes, but for a queue: nothing is said about it any more', () => {
    expect([undoneRecord(schedule('a'), 1n), undoneRecord(user('u1'), 1n)]).toEqual([null, null]);
    expect(json(undoneRecord(queue('mail', { isPaused: true, clusterLimit: 3 }), 255n))).toEqual({
      v: 1,
      name: 'mail',
      isPaused: false,
      replicaLimit: null,
      clusterLimit: null,
      mark: 'ff',
    });
  });
});

describe('a user who is put back', () => {
  it('comes back as a whole when gone: must choose another password, and no session, recovery code or reset of then is good', async () => {
    const snapshot = [user('u1', { oidcSubject: 'https://id sub', role: 'operator' }), credentials('u1')];
    const judged = written(
      await judge(user('u1', { oidcSubject: 'https://id sub', role: 'operator' }), null, contextOf(snapshot)),
    );
    expect([judged.action, judged.admin, judged.fields]).toEqual(['create', null, []]);
    expect(judged.writes.map(({ key }) => key)).toEqual([
      keys.user('u1'),
      keys.credentials('u1'),
      keys.userName('name-u1'),
      expect.stringMatching(/oidc-subjects\/[0-9a-f]{64}$/),
    ]);
    expect(judged.writes.every(({ expected, before }) => expected === 0n && before === null)).toBe(true);
    expect(json(judged.writes[1]?.value)).toMatchObject({
      mustChangePassword: true,
      epoch: 4,
      secondFactor: { sealed: 'qs1.x', recovery: [] },
      pending: null,
      resetTag: null,
    });
  });

  it('has no password to change where it had none', async () => {
    const judged = written(
      await judge(user('u1'), null, contextOf([credentials('u1', { password: null, secondFactor: null })])),
    );
    expect(json(judged.writes[1]?.value)).toMatchObject({
      password: null,
      mustChangePassword: false,
      secondFactor: null,
    });
  });

  it('is refused when the name is taken, or what proves who it is is missing', async () => {
    const taken = contextOf([credentials('u1')], [kv(keys.userName('name-u1'), '{"v":1,"id":"u2"}')]);
    expect(await judge(user('u1'), null, taken)).toMatchObject({
      action: 'refused',
      reason: expect.stringContaining('name-u1'),
    });
    expect(await judge(user('u1'), null)).toEqual({ action: 'refused', reason: 'has no credentials in the backup' });
    expect(await judge(user('u1'), null, contextOf([kv(keys.credentials('u1'), 'torn')]))).toMatchObject({
      action: 'refused',
    });
    expect(await judge(kv(keys.user('u2'), userCodec.encode(userRow('u1'))), null)).toMatchObject({
      action: 'refused',
    });
  });

  it('gets name and role back when still there; whether and how to sign in stays', async () => {
    const judged = written(await judge(user('u1', { role: 'admin' }), user('u1', { displayName: 'Other' })));
    expect([judged.action, judged.fields, judged.admin]).toEqual([
      'change',
      ['displayName', 'role'],
      { id: 'u1', isAdmin: true },
    ]);
    expect(judged.writes.map(({ key }) => key)).toEqual([keys.user('u1')]);
    const disabled = written(await judge(user('u1', { role: 'admin' }), user('u1', { isDisabled: true })));
    expect([disabled.fields, disabled.admin, json(disabled.writes[0]?.value)]).toMatchObject([
      ['role'],
      null,
      { isDisabled: true, role: 'admin' },
    ]);
    expect(await judge(user('u1'), user('u1', { isDisabled: true }))).toEqual({ action: 'equal' });
    expect(await judge(user('u1', { isDisabled: true }), user('u1'))).toEqual({ action: 'equal' });
    const less = written(await judge(user('u1'), user('u1', { role: 'admin' })));
    expect([less.fields, less.admin]).toEqual([['role'], { id: 'u1', isAdmin: false }]);
    expect(await judge(user('u1'), user('u1', { createdBy: 'x' }))).toEqual({ action: 'equal' });
    expect(await judge(user('u1'), user('u1', { userName: 'other' }))).toMatchObject({
      action: 'refused',
      reason: expect.stringContaining('other'),
    });
    expect(await judge(user('u1'), kv(keys.user('u1'), 'torn'))).toMatchObject({ action: 'refused' });
  });
});

describe('every other record', () => {
  it.each([
    keys.ca,
    keys.session('s'),
    keys.apiToken('t'),
    keys.admins,
    keys.replica('1'),
    keys.event('e'),
    keys.auditEntry(1),
    '/registry/pods/a',
  ])('is refused: %s', async (key) => {
    expect(await judge(kv(key, '{"v":1}'), null)).toMatchObject({
      action: 'refused',
      reason: expect.stringMatching(/./),
    });
  });
});
