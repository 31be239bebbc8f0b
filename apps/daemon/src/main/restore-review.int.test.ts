// Restores an in-process replica and undoes the restore. The tests run in order and share the replica.

// @module-tag extended
import { CreateApiTokenOutputSchema, InitOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import {
  RestoreChangesPageSchema,
  RestorePlanSchema,
  RestoreStatusOutputSchema,
  UndoPlanSchema,
} from '@quorate/core/api/restore';
import type { RestoreChange } from '@quorate/core/cluster-restore/restore/review';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const ADDRESS = '127.0.103.41';
const PASSWORD = 'correct horse battery staple';
const POLL = { timeout: 60_000 };

let replica: LocalReplica;
let run: Run;
let name: string;
let revokedToken: string;
let validToken: string;

const mutate = (procedure: string, input?: unknown) => replica.call('mutation', procedure, input);
const createToken = async (tokenName: string) =>
  CreateApiTokenOutputSchema.parse(await mutate('access.tokens.create', { name: tokenName, role: 'viewer' }));
const getReview = async () => RestoreStatusOutputSchema.parse(await replica.call('query', 'restore.status')).review;
const summarize = (changes: readonly RestoreChange[] = []) =>
  changes.map((change) => `${change.kind} ${change.name.split(' ')[0]} ${change.action}`);
const request = (token: string, path = '/v1/restore') =>
  fetch(`http://${ADDRESS}:8080${path}`, { headers: { authorization: `Bearer ${token}` } });
const signIn = async (userName: string) => {
  const body = JSON.stringify({ userName, password: PASSWORD });
  const headers = { 'content-type': 'application/json' };
  return (await fetch(`http://${ADDRESS}:8080/trpc/session.signIn`, { method: 'POST', headers, body })).status;
};

/**
 * Starts the replica after it has stopped to switch its data. Sends the revoked token until the response has
 * `finalStatus`, and returns all HTTP statuses that the token got.
 */
const restartWhileProbing = async (finalStatus: number): Promise<ReadonlySet<number>> => {
  expect(await run.end).toBe('restart');
  const statuses = new Set<number>();
  const serving = replica.serve();
  const probe = async () => {
    const response = await request(revokedToken).catch(() => null);
    await response?.arrayBuffer();
    return [...statuses.add(response?.status ?? 0)];
  };
  await expect.poll(probe, { ...POLL, interval: 1 }).toContain(finalStatus);
  run = await serving;
  return statuses;
};

beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  run = await replica.serve();
  const { user } = InitOutputSchema.parse(await mutate('access.init', { userName: 'ada', password: PASSWORD }));
  const revoked = await createToken('leaked');
  revokedToken = revoked.plaintext;
  validToken = (await createToken('monitoring')).plaintext;
  // The request is rejected until the replica has reported that it can take backups.
  await vi.waitFor(() => mutate('backups.create'), POLL);
  const findBackup = async () =>
    ListSnapshotsOutputSchema.parse(await replica.call('query', 'backups.list')).snapshots[0];
  await vi.waitUntil(findBackup, POLL);
  name = (await findBackup())?.name ?? '';

  await mutate('access.tokens.revoke', { id: revoked.token.id });
  await mutate('securityGroups.create', { metadata: { name: 'db' }, spec: { selector: 'tier=db' } });
  await mutate('access.users.create', { userName: 'eve', role: 'admin', password: PASSWORD });
  await mutate('access.users.remove', { id: user.id });
}, 180_000);
afterAll(() => replica?.remove());

it('names rules and credentials in the plan, but no credentials for a viewer', async () => {
  const { preview } = RestorePlanSchema.parse(await replica.call('query', 'restore.plan', { name }));
  expect(summarize(preview?.changes)).toEqual([
    'compute/security-groups db removed',
    'access/api-tokens leaked revoked',
    'access/credentials ada revoked',
    'access/credentials eve removed',
    'access/users ada revoked',
    'access/users eve removed',
  ]);
  expect(preview).toMatchObject({ hasAdministrator: false, newerState: 'known' });
  const response = await request(validToken, `/v1/restore/changes?name=${name}`);
  expect(summarize(RestoreChangesPageSchema.parse(await response.json()).changes)).toEqual([
    'compute/security-groups db removed',
  ]);
  const plan = RestorePlanSchema.parse(await (await request(validToken, `/v1/restore/plan?name=${name}`)).json());
  expect(summarize(plan.preview?.changes)).toEqual(['compute/security-groups db removed']);
});

it('finishes without acceptance, and never accepts the revoked token', { timeout: 180_000 }, async () => {
  await mutate('restore.start', { name, confirm: name });
  // No administrator is left, so invalid credentials are rejected with `SETUP_NEEDED`.
  expect(await restartWhileProbing(409)).not.toContain(200);
  expect((await request(validToken)).status).toBe(200);
  expect(await getReview()).toMatchObject({ state: 'pending', counts: { total: 6, decisions: 1 } });
});

it('cancels the job that created the backup, which the restored data contains as running', async () => {
  const error = expect.objectContaining({ message: expect.stringContaining('the job has succeeded') });
  await expect
    .poll(() => replica.call('query', 'jobs.list', { queue: 'backup', phase: 'cancelled' }), POLL)
    .toMatchObject({ jobs: expect.arrayContaining([expect.objectContaining({ kind: 'backup.snapshot', error })]) });
});

it('lets root create an administrator when none is left', async () => {
  expect([await signIn('ada'), await signIn('eve')]).toEqual([401, 401]);
  await mutate('access.init', { userName: 'ada', password: PASSWORD });
  expect(await signIn('ada')).toBe(200);
});

it('reports the pending review until it is accepted, and audits the acceptance', async () => {
  const getStatus = async () => JSON.stringify(await replica.call('query', 'cluster.status'));
  await expect.poll(getStatus, POLL).toContain('CLUSTER_ON_HOLD');
  const id = (await getReview())?.id;
  await mutate('restore.accept', { id, rollBack: 'all' });
  await expect.poll(getStatus, POLL).not.toContain('CLUSTER_ON_HOLD');
  await expect
    .poll(() => replica.call('query', 'audit.list', { action: 'restore.accept' }), POLL)
    .toMatchObject({ entries: [{ target: id, result: 'done' }] });
});

it('plans the undo, which returns what the restore had withheld', { timeout: 180_000 }, async () => {
  const id = (await getReview())?.id;
  const { preview } = UndoPlanSchema.parse(await replica.call('query', 'restore.planUndo', { id }));
  expect(summarize(preview.changes)).toEqual(
    expect.arrayContaining(['access/users eve added', 'compute/security-groups db added']),
  );
  await mutate('restore.undo', { id, confirm: id, accept: true });
  expect(await restartWhileProbing(401)).not.toContain(200);
  expect([await signIn('eve'), (await getReview())?.state]).toEqual([200, 'accepted']);
});
