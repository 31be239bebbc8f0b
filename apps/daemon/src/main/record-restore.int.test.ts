// Restores individual records from a snapshot of an in-process replica. The tests run in order and share the replica.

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
let shouldFail: boolean;
let graceId: string;

const saveSnapshot = (): void => {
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
const listScheduleNames = async () =>
  ListSchedulesOutputSchema.parse(await replica.call('query', 'schedules.list', {})).schedules.map(({ name }) => name);
const removeSchedule = (name: string) => replica.call('mutation', 'schedules.remove', { name });
const plan = async () => RecordRestorePlanSchema.parse(await replica.call('mutation', 'recordRestore.plan', PREFIX));
/** Starts the restore with an idempotency key, as a client that retries would. */
const startRestore = async (key: string, revision: string) =>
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
        if (point === 'record-restore:part' && shouldFail) throw new Error('injected failure');
      },
    },
  );
const listUserNames = async () =>
  ListUsersOutputSchema.parse(await replica.call('query', 'access.users.list', { limit: 50 })).users.map(
    ({ userName }) => userName,
  );
const listAuditEntries = async (action: string) =>
  ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { action })).entries;

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-record-restore-'));
  replica = await createLocalReplica(ADDRESS, 'n0');
  shouldFail = false;
  run = await serve();
  await putSchedule('nightly', '24h');
  await putSchedule('weekly', '168h');
  await replica.call('mutation', 'access.init', { userName: 'ada', password: PASSWORD });
  const created = await replica.call('mutation', 'access.users.create', {
    userName: 'grace',
    role: 'admin',
    password: PASSWORD,
  });
  graceId = CreateUserOutputSchema.parse(created).user.id;
  saveSnapshot();
}, 90_000);
afterAll(async () => {
  await replica?.remove();
  await rm(dir, { recursive: true, force: true });
});

describe('restoring records from a snapshot', () => {
  it('restores a schedule once per idempotency key, resumes it, and records an audit entry and an event', async () => {
    await removeSchedule('weekly');
    const { live, counts } = await plan();
    expect(counts).toEqual({ create: 1, change: 0, equal: 1, refused: 0 });
    const first = await startRestore('click-1', live.revision);
    expect([first.status, await listScheduleNames()]).toEqual([200, ['nightly', 'weekly']]);
    expect((await startRestore('click-1', live.revision)).json).toEqual(first.json);
    const restoredSchedule = ListSchedulesOutputSchema.parse(
      await replica.call('query', 'schedules.list', {}),
    ).schedules.find(({ name }) => name === 'weekly');
    expect(restoredSchedule).toMatchObject({ isPaused: false, timing: { everyMs: 604_800_000 }, missedTicks: 0 });
    expect(restoredSchedule?.next).toHaveLength(5);

    const [entry, ...otherEntries] = await listAuditEntries('recordRestore.start');
    expect([entry?.result, entry?.target, otherEntries.length]).toEqual(['done', `${NAME} schedules/*`, 0]);
    expect([JSON.parse(entry?.before ?? ''), JSON.parse(entry?.after ?? '')]).toMatchObject([null, { name: 'weekly' }]);
    expect(await listAuditEntries('recordRestore.plan')).toEqual([]);
    const listEvents = async () =>
      ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { limit: 50 })).events.filter(
        ({ subject }) => subject === NAME,
      );
    await expect
      .poll(async () => (await listEvents()).map(({ type }) => type), { timeout: 20_000 })
      .toEqual(['records.restored']);

    const { restores } = ListRecordRestoresOutputSchema.parse(await replica.call('query', 'recordRestore.list'));
    await replica.call('mutation', 'recordRestore.undo', { id: restores[0]?.id });
    expect(await listScheduleNames()).toEqual(['nightly']);
    expect((await listAuditEntries('recordRestore.undo'))[0]).toMatchObject({
      result: 'done',
      before: '{"written":1,"undone":0}',
    });
    await expect.poll(async () => (await listEvents())[0]?.type, { timeout: 20_000 }).toBe('records.restore-undone');
  });

  it('completes an interrupted restore after a restart when the request is retried with the same key', async () => {
    await removeSchedule('nightly');
    const { live } = await plan();
    shouldFail = true;
    expect((await startRestore('click-2', live.revision)).status).toBe(500);
    await run.stop();
    shouldFail = false;
    run = await serve();
    // The records are written but not yet reported. The retried request returns the result.
    expect(await listScheduleNames()).toEqual(['nightly', 'weekly']);
    const response = await startRestore('click-2', live.revision);
    const applied = ApplyRecordRestoreOutputSchema.parse(
      (response.json as { result?: { data: unknown } }).result?.data,
    );
    expect(applied.restore).toMatchObject({ planned: 2, written: 2 });
    expect((await listAuditEntries('recordRestore.start'))[0]).toMatchObject({
      result: 'done',
      target: `${NAME} schedules/*`,
    });
    await replica.call('mutation', 'recordRestore.undo', { id: applied.restore?.id });
    expect(await listScheduleNames()).toEqual([]);
  });

  it('restores a deleted user, whose old password stays invalid, and can undo that', async () => {
    const signIn = async (password = PASSWORD) => {
      const body = JSON.stringify({ userName: 'grace', password });
      const response = await fetch(`http://${ADDRESS}:8080/trpc/session.signIn`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      });
      return [
        response.status,
        ((await response.json()) as { result?: { data: { user: { mustChangePassword: boolean } } } }).result?.data.user
          .mustChangePassword,
      ];
    };
    expect(await signIn()).toEqual([200, true]);
    await replica.call('mutation', 'access.users.remove', { id: graceId });
    expect((await signIn())[0]).toBe(401);
    const input = { name: NAME, paths: [`access/users/${graceId}`] };
    const { live, records } = RecordRestorePlanSchema.parse(
      await replica.call('mutation', 'recordRestore.plan', input),
    );
    expect(records[0]?.warning).toContain('opens access: recreates the deleted user grace with the admin role');
    const applied = ApplyRecordRestoreOutputSchema.parse(
      await replica.call('mutation', 'recordRestore.start', { ...input, revision: live.revision }),
    );
    // Failed sign-ins are throttled, so wait until the replica has loaded the user.
    await expect.poll(() => listUserNames(), { timeout: 20_000 }).toContain('grace');
    expect((await signIn())[0]).toBe(401);
    const reset = await replica.call('mutation', 'access.users.resetPassword', { id: graceId });
    const password = CreateUserOutputSchema.parse(reset).password ?? '';
    expect(await signIn(password)).toEqual([200, true]);
    expect(JSON.stringify(await listAuditEntries('recordRestore'))).not.toContain('scrypt');
    await replica.call('mutation', 'recordRestore.undo', { id: applied.restore?.id });
    await expect.poll(() => listUserNames(), { timeout: 20_000 }).not.toContain('grace');
    expect((await signIn(password))[0]).toBe(401);
  });

  it("rejects the list of administrators and the cluster's own records", async () => {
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
