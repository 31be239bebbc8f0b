// @module-tag extended
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateUserOutputSchema, ListUsersOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import {
  ApplyRecordRestoreOutputSchema,
  ListRecordRestoresOutputSchema,
  RecordRestorePlanSchema,
} from '@quorate/core/api/record-restore';
import { ListSchedulesOutputSchema } from '@quorate/core/api/schedules';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const NAME = 'quorate-20260101T000000Z.db';
const ADDRESS = '127.0.103.20';
const PASSWORD = 'correct horse battery staple';
const PREFIX = { name: NAME, prefix: 'schedules/' };

let dir: string;
let replica: LocalReplica;
let run: Run;
let fails: boolean;
let graceId: string;

const save = (): void => {
  const pki = (file: string) => join(replica.dataDir, 'pki', file);
  const tls = [`--cacert=${pki('client-ca.crt')}`, `--cert=${pki('client.crt')}`, `--key=${pki('client.key')}`];
  execFileSync(
    findEtcdTool('etcdctl'),
    [`--endpoints=https://${ADDRESS}:2379`, ...tls, 'snapshot', 'save', join(dir, NAME)],
    { env: {}, stdio: 'ignore' },
  );
};
const putSchedule = (name: string, every: string) =>
  replica.call('mutation', 'schedules.put', {
    name,
    timing: { every },
    job: { kind: 'http.request', payload: { url: `http://${ADDRESS}:1/` } },
  });
const names = async () =>
  ListSchedulesOutputSchema.parse(await replica.call('query', 'schedules.list', {})).schedules.map(({ name }) => name);
const remove = (name: string) => replica.call('mutation', 'schedules.remove', { name });
const plan = async () => RecordRestorePlanSchema.parse(await replica.call('mutation', 'recordRestore.plan', PREFIX));
/** As a client asks that repeats itself. */
const start = async (key: string, revision: string) =>
  requestJson({
    method: 'POST',
    url: 'http://localhost/trpc/recordRestore.start',
    socketPath: join(replica.dataDir, 's'),
    headers: { 'idempotency-key': key },
    body: { ...PREFIX, revision },
    signal: AbortSignal.timeout(60_000),
    timeoutMs: 60_000,
  });
const serve = async () =>
  replica.serve(
    { workers: { backup: { dir } } },
    {
      failpoint: (point) => {
        if (point === 'record-restore:part' && fails) throw new Error('it failed here');
      },
    },
  );
const users = async () =>
  ListUsersOutputSchema.parse(await replica.call('query', 'access.users.list', { limit: 50 })).users.map(
    ({ userName }) => userName,
  );
const entries = async (action: string) =>
  ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { action })).entries;

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-record-restore-'));
  replica = await createLocalReplica(ADDRESS, 'n0');
  fails = false;
  run = await serve();
  await putSchedule('nightly', '24h');
  await putSchedule('weekly', '168h');
  await replica.call('mutation', 'access.init', { userName: 'ada', password: PASSWORD });
  const made = await replica.call('mutation', 'access.users.create', {
    userName: 'grace',
    role: 'admin',
    password: PASSWORD,
  });
  graceId = CreateUserOutputSchema.parse(made).user.id;
  save();
}, 90_000);
afterAll(async () => {
  await replica?.remove();
  await rm(dir, { recursive: true, force: true });
});

describe('a replica that puts records of a snapshot back', () => {
  it('does it once for a key, ticks on, and tells it in the audit log and as an event', async () => {
    await remove('weekly');
    const { live, counts } = await plan();
    expect(counts).toEqual({ create: 1, change: 0, equal: 1, refused: 0 });
    const first = await start('click-1', live.revision);
    expect([first.status, await names()]).toEqual([200, ['nightly', 'weekly']]);
    expect((await start('click-1', live.revision)).json).toEqual(first.json);
    const back = ListSchedulesOutputSchema.parse(await replica.call('query', 'schedules.list', {})).schedules.find(
      ({ name }) => name === 'weekly',
    );
    expect(back).toMatchObject({ isPaused: false, timing: { everyMs: 604_800_000 }, missedTicks: 0 });
    expect(back?.next).toHaveLength(5);

    const [entry, ...more] = await entries('recordRestore.start');
    expect([entry?.result, entry?.target, more.length]).toEqual(['done', `${NAME} schedules/*`, 0]);
    expect([JSON.parse(entry?.before ?? ''), JSON.parse(entry?.after ?? '')]).toMatchObject([null, { name: 'weekly' }]);
    expect(await entries('recordRestore.plan')).toEqual([]);
    const told = async () =>
      ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { limit: 50 })).events.filter(
        ({ subject }) => subject === NAME,
      );
    await expect
      .poll(async () => (await told()).map(({ type }) => type), { timeout: 20_000 })
      .toEqual(['records.restored']);

    const { restores } = ListRecordRestoresOutputSchema.parse(await replica.call('query', 'recordRestore.list'));
    await replica.call('mutation', 'recordRestore.undo', { id: restores[0]?.id });
    expect(await names()).toEqual(['nightly']);
    expect((await entries('recordRestore.undo'))[0]).toMatchObject({
      result: 'done',
      before: '{"written":1,"undone":0}',
    });
    await expect.poll(async () => (await told())[0]?.type, { timeout: 20_000 }).toBe('records.restore-undone');
  });

  it('finishes after a restart, for the same key, what it had begun', async () => {
    await remove('nightly');
    const { live } = await plan();
    fails = true;
    expect((await start('click-2', live.revision)).status).toBe(500);
    await run.stop();
    fails = false;
    run = await serve();
    // Written, and not told: whoever repeats the request hears of it.
    expect(await names()).toEqual(['nightly', 'weekly']);
    const answer = await start('click-2', live.revision);
    const done = ApplyRecordRestoreOutputSchema.parse((answer.json as { result?: { data: unknown } }).result?.data);
    expect(done.restore).toMatchObject({ planned: 2, written: 2 });
    expect((await entries('recordRestore.start'))[0]).toMatchObject({ result: 'done', target: `${NAME} schedules/*` });
    await replica.call('mutation', 'recordRestore.undo', { id: done.restore?.id });
    expect(await names()).toEqual([]);
  });

  it('lets a user in again who was removed, with the old password, once', async () => {
    const signIn = async () => {
      const body = JSON.stringify({ userName: 'grace', password: PASSWORD });
      const answer = await fetch(`http://${ADDRESS}:8080/trpc/session.signIn`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      });
      return [
        answer.status,
        ((await answer.json()) as { result?: { data: { user: { mustChangePassword: boolean } } } }).result?.data.user
          .mustChangePassword,
      ];
    };
    expect(await signIn()).toEqual([200, true]);
    await replica.call('mutation', 'access.users.remove', { id: graceId });
    expect((await signIn())[0]).toBe(401);
    const wish = { name: NAME, paths: [`access/users/${graceId}`] };
    const { live } = RecordRestorePlanSchema.parse(await replica.call('mutation', 'recordRestore.plan', wish));
    const done = ApplyRecordRestoreOutputSchema.parse(
      await replica.call('mutation', 'recordRestore.start', { ...wish, revision: live.revision }),
    );
    // Whoever tries too early is slowed down: first the replica must know.
    await expect.poll(() => users(), { timeout: 20_000 }).toContain('grace');
    expect(await signIn()).toEqual([200, true]);
    expect(JSON.stringify(await entries('recordRestore'))).not.toContain('scrypt');
    await replica.call('mutation', 'recordRestore.undo', { id: done.restore?.id });
    await expect.poll(() => users(), { timeout: 20_000 }).not.toContain('grace');
    expect((await signIn())[0]).toBe(401);
  });

  it('does not put back who may sign in how, nor what belongs to the cluster', async () => {
    const paths = ['ca', 'access/admins', 'audit-head', 'cluster-key'];
    const { records } = RecordRestorePlanSchema.parse(
      await replica.call('mutation', 'recordRestore.plan', { name: NAME, paths }),
    );
    expect(records.map(({ path, action }) => [path, action])).toEqual(paths.map((path) => [path, 'refused']));
    await expect(replica.call('mutation', 'recordRestore.start', { name: NAME, paths, revision: '1' })).rejects.toThrow(
      'INVALID_INPUT',
    );
  });
});
