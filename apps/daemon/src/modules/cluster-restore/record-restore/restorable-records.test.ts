import type { KeyValue } from '@quorate/etcd/api';
import { describe, expect, it } from 'vitest';
import { keys, keysForAudit } from '../../../platform/store/keys';
import { credentialsCodec, userCodec } from '../../access/definitions/user';
import { scheduleCodec } from '../../jobs/schedules/store';
import { queueIdOfClass, queueIdOfName } from '../../jobs/store/queues-store';
import { queueCodec } from '../../jobs/store/records';
import type { EvaluationContext, RecordEvaluation } from './evaluation';
import { evaluateRecord, getEditFingerprint, getValueAfterUndo } from './restorable-records';
import { makeCredentials, makeQueue, makeSchedule, makeUser } from './testing/restorable-fixtures';

const NOW = 9_000_000;
const kv = (key: string, value: Uint8Array | string, modRevision = 7n): KeyValue => ({
  key,
  value: typeof value === 'string' ? Buffer.from(value) : value,
  createRevision: 1n,
  modRevision,
  lease: 0n,
});
const createContext = (snapshot: readonly KeyValue[] = [], live: readonly KeyValue[] = []): EvaluationContext => ({
  nowMs: NOW,
  mark: () => 77n,
  inSnapshot: async (key) => snapshot.find((record) => record.key === key) ?? null,
  inLive: async (key) => live.find((record) => record.key === key) ?? null,
});
const expectWrite = (evaluation: RecordEvaluation) => {
  if (evaluation.action !== 'create' && evaluation.action !== 'change')
    throw new Error(`${evaluation.action} writes nothing`);
  return evaluation;
};
const json = (value: Uint8Array | null | undefined): unknown => JSON.parse(Buffer.from(value ?? []).toString());

const schedule = (...args: Parameters<typeof makeSchedule>) =>
  kv(keys.schedule(args[0]), scheduleCodec.encode(makeSchedule(...args)));
const queue = (...args: Parameters<typeof makeQueue>) =>
  kv(keys.jobs.queue(queueIdOfName(args[0])), queueCodec.encode(makeQueue(...args)));
const user = (...args: Parameters<typeof makeUser>) => kv(keys.user(args[0]), userCodec.encode(makeUser(...args)));
const credentials = (...args: Parameters<typeof makeCredentials>) =>
  kv(keys.credentials(args[0]), credentialsCodec.encode(makeCredentials(...args)));
const evaluate = (snapshot: KeyValue, live: KeyValue | null, context = createContext()) =>
  evaluateRecord({ snapshot, live }, context);

describe('restoring a schedule', () => {
  it('recreates a deleted schedule without catching up on missed ticks', async () => {
    const { action, writes, admin } = expectWrite(
      await evaluate(schedule('a', { last: { tickMs: 1, jobId: 'j' }, missedTicks: 4 }), null),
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

  it('keeps the run state unless the timing changes or the schedule was paused', async () => {
    const live = schedule('a', {
      isPaused: false,
      job: { kind: 'x', payload: {}, queue: 'q', priority: 1 },
      doneMs: 5_000,
      createdBy: 'bob',
      missedTicks: 2,
    });
    const { fields, writes } = expectWrite(await evaluate(schedule('a'), live));
    expect(fields).toEqual(['job.kind', 'job.payload.url', 'job.queue', 'job.priority']);
    expect(writes[0]).toMatchObject({ expected: 7n, before: live.value });
    expect(json(writes[0]?.value)).toMatchObject({
      doneMs: 5_000,
      createdBy: 'bob',
      missedTicks: 2,
      job: { kind: 'http.request' },
    });
    const retimed = expectWrite(
      await evaluate(schedule('a'), schedule('a', { timing: { everyMs: 60_000 }, doneMs: 5_000 })),
    );
    expect([retimed.fields, json(retimed.writes[0]?.value)]).toMatchObject([['timing.everyMs'], { doneMs: NOW }]);
    const paused = expectWrite(await evaluate(schedule('a'), schedule('a', { isPaused: true, doneMs: 5_000 })));
    expect(json(paused.writes[0]?.value)).toMatchObject({ isPaused: false, doneMs: NOW });
  });

  it('treats a schedule with the same settings as equal, regardless of its run state', async () => {
    expect(
      await evaluate(
        schedule('a'),
        schedule('a', { doneMs: 99, edit: 'e9', last: { tickMs: 1, jobId: 'j' }, missedTicks: 5 }),
      ),
    ).toEqual({ action: 'equal' });
  });

  it('rejects a record that is unreadable or whose name does not match its key', async () => {
    expect(await evaluate(kv(keys.schedule('a'), '{"v":9}'), null)).toMatchObject({
      action: 'refused',
      reason: expect.stringContaining('form'),
    });
    expect(await evaluate(kv(keys.schedule('b'), scheduleCodec.encode(makeSchedule('a'))), null)).toEqual({
      action: 'refused',
      reason: 'contains a name that does not match its key',
    });
  });

  it('replaces an unreadable live record', async () => {
    const { action, fields, writes } = expectWrite(await evaluate(schedule('a'), kv(keys.schedule('a'), 'torn', 12n)));
    expect([action, fields]).toEqual(['change', ['record']]);
    expect(writes[0]).toMatchObject({ expected: 12n, before: Buffer.from('torn') });
  });

  it('keeps the same edit fingerprint while only the daemon writes the record', () => {
    expect(getEditFingerprint(schedule('a'))).toBe(getEditFingerprint(schedule('a', { doneMs: 9, missedTicks: 1 })));
    expect(getEditFingerprint(schedule('a'))).not.toBe(getEditFingerprint(schedule('a', { edit: 'e2' })));
    expect(getEditFingerprint(kv(keys.schedule('a'), 'torn', 12n))).toBe('revision 12');
    expect(getEditFingerprint(kv(keys.event('a'), '{}', 13n))).toBe('revision 13');
  });
});

describe('restoring a queue', () => {
  it('restores only the pause state and the limits', async () => {
    const { action, fields, writes } = expectWrite(
      await evaluate(queue('mail', { clusterLimit: 3 }), queue('mail', { isPaused: true, mark: 'm' })),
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
    expect(await evaluate(queue('mail', { mark: 'a' }), queue('mail', { mark: 'b' }))).toEqual({ action: 'equal' });
    expect(expectWrite(await evaluate(queue('mail'), null)).action).toBe('create');
  });

  it('rejects the record of a job class, and a record whose name does not match its key', async () => {
    const key = keys.jobs.queue(queueIdOfClass({ queue: 'mail', kind: 'x', replica: null }));
    expect(await evaluate(kv(key, queueCodec.encode(makeQueue('mail', { kind: 'x' }))), null)).toMatchObject({
      action: 'refused',
    });
    expect(await evaluate(kv(keys.jobs.queue('q1'), queueCodec.encode(makeQueue('mail'))), null)).toMatchObject({
      action: 'refused',
    });
  });
});

describe('undoing the creation of a record', () => {
  it('deletes a schedule or a user, but only resets the settings of a queue', () => {
    expect([getValueAfterUndo(schedule('a'), 1n), getValueAfterUndo(user('u1'), 1n)]).toEqual([null, null]);
    expect(json(getValueAfterUndo(queue('mail', { isPaused: true, clusterLimit: 3 }), 255n))).toEqual({
      v: 1,
      name: 'mail',
      isPaused: false,
      replicaLimit: null,
      clusterLimit: null,
      mark: 'ff',
    });
  });
});

describe('restoring a user', () => {
  it('recreates a deleted user, and invalidates the old password, sessions, recovery codes and resets', async () => {
    const snapshot = [user('u1', { oidcSubject: 'https://id sub', role: 'operator' }), credentials('u1')];
    const evaluation = expectWrite(
      await evaluate(user('u1', { oidcSubject: 'https://id sub', role: 'operator' }), null, createContext(snapshot)),
    );
    expect([evaluation.action, evaluation.admin, evaluation.fields]).toEqual(['create', null, []]);
    expect(evaluation.writes.map(({ key }) => key)).toEqual([
      keys.user('u1'),
      keys.credentials('u1'),
      keys.userName('name-u1'),
      expect.stringMatching(/oidc-subjects\/[0-9a-f]{64}$/),
    ]);
    expect(evaluation.writes.every(({ expected, before }) => expected === 0n && before === null)).toBe(true);
    expect(json(evaluation.writes[1]?.value)).toMatchObject({
      password: null,
      epoch: 4,
      twoFactor: { ciphertext: 'qs1.x', recovery: [] },
      pending: null,
      resetTag: null,
    });
  });

  it('warns that a higher role opens access', async () => {
    const evaluation = expectWrite(await evaluate(user('u1', { role: 'admin' }), user('u1'), createContext([])));
    expect(evaluation.warning).toBe('opens access: raises the role of name-u1 from viewer to admin');
  });

  it('does not require a password change for a user without a password', async () => {
    const evaluation = expectWrite(
      await evaluate(user('u1'), null, createContext([credentials('u1', { password: null, twoFactor: null })])),
    );
    expect(json(evaluation.writes[1]?.value)).toMatchObject({
      password: null,
      mustChangePassword: false,
      twoFactor: null,
    });
  });

  it('rejects a user whose name is taken, whose credentials are unusable, or whose ID does not match the key', async () => {
    const taken = createContext([credentials('u1')], [kv(keys.userName('name-u1'), '{"v":1,"id":"u2"}')]);
    expect(await evaluate(user('u1'), null, taken)).toMatchObject({
      action: 'refused',
      reason: expect.stringContaining('name-u1'),
    });
    expect(await evaluate(user('u1'), null)).toEqual({ action: 'refused', reason: 'has no credentials in the backup' });
    expect(await evaluate(user('u1'), null, createContext([kv(keys.credentials('u1'), 'torn')]))).toMatchObject({
      action: 'refused',
    });
    expect(await evaluate(kv(keys.user('u2'), userCodec.encode(makeUser('u1'))), null)).toMatchObject({
      action: 'refused',
    });
  });

  it('restores only the display name and the role of an existing user', async () => {
    const evaluation = expectWrite(await evaluate(user('u1', { role: 'admin' }), user('u1', { displayName: 'Other' })));
    expect([evaluation.action, evaluation.fields, evaluation.admin]).toEqual([
      'change',
      ['displayName', 'role'],
      { id: 'u1', isAdmin: true },
    ]);
    expect(evaluation.writes.map(({ key }) => key)).toEqual([keys.user('u1')]);
    const disabled = expectWrite(await evaluate(user('u1', { role: 'admin' }), user('u1', { isDisabled: true })));
    expect([disabled.fields, disabled.admin, json(disabled.writes[0]?.value)]).toMatchObject([
      ['role'],
      null,
      { isDisabled: true, role: 'admin' },
    ]);
    expect(await evaluate(user('u1'), user('u1', { isDisabled: true }))).toEqual({ action: 'equal' });
    expect(await evaluate(user('u1', { isDisabled: true }), user('u1'))).toEqual({ action: 'equal' });
    const demoted = expectWrite(await evaluate(user('u1'), user('u1', { role: 'admin' })));
    expect([demoted.fields, demoted.admin]).toEqual([['role'], { id: 'u1', isAdmin: false }]);
    expect(await evaluate(user('u1'), user('u1', { createdBy: 'x' }))).toEqual({ action: 'equal' });
    expect(await evaluate(user('u1'), user('u1', { userName: 'other' }))).toMatchObject({
      action: 'refused',
      reason: expect.stringContaining('other'),
    });
    expect(await evaluate(user('u1'), kv(keys.user('u1'), 'torn'))).toMatchObject({ action: 'refused' });
  });
});

describe('other kinds of records', () => {
  it.each([
    keys.ca,
    keys.session('s'),
    keys.apiToken('t'),
    keys.admins,
    keys.replica('1'),
    keys.event('e'),
    keysForAudit('security').entry(1),
    '/registry/pods/a',
  ])('rejects %s', async (key) => {
    expect(await evaluate(kv(key, '{"v":1}'), null)).toMatchObject({
      action: 'refused',
      reason: expect.stringMatching(/./),
    });
  });
});
