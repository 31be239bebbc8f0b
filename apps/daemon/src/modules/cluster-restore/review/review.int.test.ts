// Tests storing and accepting a review with real etcd. One etcd has the replaced data, and the other the restored data.

import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ProtectionState } from '@quorate/core/consequences/protection-state';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createConsent } from '../../../platform/consent/consent';
import { createRestoreHold } from '../../../platform/restore-hold';
import { keys } from '../../../platform/store/keys';
import { keyToPath } from '../../../platform/store/walk-records';
import { acceptReview } from './accept';
import { beginReview, type DataSwitch, reviewDataSwitch } from './apply-review';
import { takePage } from './change-list';
import { readChanges, readOffers } from './store';
import { apiToken, joinToken, network, type Records, toDataSet, user, vm } from './testing/data';

const ID = '00112233445566aa';
const NEXT_ID = '00112233445566bb';
const signal = AbortSignal.timeout(600_000);

let previous: TestEtcd;
let restored: TestEtcd;
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-review-'));
  previous = await startTestEtcd({ address: '127.0.101.31' });
  restored = await startTestEtcd({ address: '127.0.101.32' });
});
afterAll(async () => {
  await Promise.all([previous?.stop(), restored?.stop()]);
  await rm(directory, { recursive: true, force: true });
});
beforeEach(async () => {
  await Promise.all([previous.clear(), restored.clear()]);
});

const write = async ({ client }: TestEtcd, records: Records): Promise<void> => {
  const then = [...toDataSet(records).values()].map(({ key, value }) => ({ kind: 'put' as const, key, value }));
  await client.txn({ compares: [], then });
};
/** Returns a copy of the database file. A defragmentation writes all pending changes to it. */
const saveDatabase = async ({ client, flags }: TestEtcd): Promise<string> => {
  await client.defragment();
  const file = join(await mkdtemp(join(directory, 'db-')), 'db');
  await copyFile(databaseFilePath(flags.dataDir), file);
  return file;
};
const review = (options: Partial<DataSwitch>, etcd: EtcdClient = restored.client) =>
  reviewDataSwitch(
    { etcd, clock: systemClock, logger: silentLogger },
    { id: ID, previousDatabase: null, acceptedBy: null, ...options },
    signal,
  );
const begin = (id = ID) =>
  beginReview({ etcd: restored.client, clock: systemClock, logger: silentLogger }, { id, acceptedBy: null }, signal);
const listChanges = async (id = ID) => {
  const list = readChanges(restored.client, { id }, signal);
  const { changes } = await takePage(list, { limit: 1_000, showsCredentials: true });
  return changes.map(({ kind, name, action }) => `${kind} ${name} ${action}`);
};
const isOnHold = async () => (await createRestoreHold(restored.client).read(signal)) !== null;
const readDenied = async (name: string) => {
  const kv = await restored.client.get(`${keys.root}compute/networks/${name}`);
  return kv && JSON.parse(Buffer.from(kv.value).toString()).rules.deny;
};
const accept = (id: string, rollBack: 'all' | string[] = [], consent?: ReturnType<typeof createConsent>) => {
  const toPut = async () => ({ kind: 'put', key: keys.event('e'), value: Buffer.from('{}') }) as const;
  const context = { etcd: restored.client, clock: systemClock, events: { toPut } };
  return acceptReview(context, { id, rollBack, consent, by: 'ada', isRetry: false }, signal);
};

it('keeps the newer records, and rolls back only those that the administrator has chosen', async () => {
  await write(previous, { ...network('lab', ['10.0.0.5']), ...network('other', ['10.0.0.5']) });
  await write(restored, { ...network('lab', []), ...network('other', []), ...network('old', ['10.0.0.6']) });
  expect(await review({ previousDatabase: await saveDatabase(previous) })).toMatchObject({ state: 'pending' });
  const readAll = () => Promise.all(['lab', 'other', 'old'].map(readDenied));
  expect([await isOnHold(), await readAll()]).toEqual([true, [['10.0.0.5'], ['10.0.0.5'], null]]);
  await expect(accept(NEXT_ID)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(accept(ID, ['compute/networks/lab', 'access/admins'])).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  expect(await readDenied('lab')).toEqual(['10.0.0.5']);
  expect(await accept(ID, ['compute/networks/lab'])).toMatchObject({ state: 'accepted', acceptedBy: 'ada' });
  expect([await isOnHold(), await readAll()]).toEqual([false, [[], ['10.0.0.5'], null]]);
  expect(await readOffers(restored.client, ID, signal)).toEqual([]);
  await expect(accept(ID, 'all')).rejects.toMatchObject({ code: 'CONFLICT' });
});

it('rolls back no resource without its project', async () => {
  const group = { 'compute/security-groups/db.shop': { project: 'shop', spec: {} } };
  await write(previous, user('ada'));
  await write(restored, { ...group, 'compute/projects/shop': { spec: {}, name: 'shop' } });
  await review({ previousDatabase: await saveDatabase(previous) });
  await expect(accept(ID, Object.keys(group))).rejects.toThrow('its project no longer exists');
  expect(await accept(ID, 'all')).toMatchObject({ state: 'accepted' });
});

it("rolls back a VM's last security group only with consent", async () => {
  const group = { project: 'default', spec: { selector: 'app=db', inbound: [], outbound: null } };
  await write(previous, { 'compute/security-groups/db': group });
  await review({ previousDatabase: await saveDatabase(previous) });
  const db = { id: 'db', project: 'default', labels: { app: 'db' }, nics: [{ network: 'lab', usesGroups: true }] };
  const state: ProtectionState = {
    ...{ policies: new Map(), schedules: new Map(), projects: new Map(), pools: new Map(), nodes: new Map() },
    vms: new Map([['db', db]]),
    groups: new Map([['db', group]]),
    hasObjectStore: false,
  };
  const protection = { read: async () => ({ state, guard: { compares: [], then: [] } }) };
  const rollBack = (confirmation?: string) =>
    accept(ID, 'all', createConsent({ protection, confirmation, onAccepted: () => {} }));

  await expect(rollBack()).rejects.toMatchObject({
    data: { consequences: [{ type: 'filtering-ends', subject: 'db' }] },
  });
  expect(await restored.client.get(`${keys.root}compute/security-groups/db`)).not.toBeNull();
  expect(await rollBack('all')).toMatchObject({ state: 'accepted' });
});

it('is on hold during the comparison, and afterward only if something needs a decision', async () => {
  await write(previous, vm('web'));
  await begin();
  expect(await isOnHold()).toBe(true);
  await expect(accept(ID)).rejects.toMatchObject({ code: 'STARTING' });
  const result = await review({ previousDatabase: await saveDatabase(previous) });
  expect(result).toMatchObject({ state: 'not-required', newerState: 'known' });
  await begin();
  expect(await isOnHold()).toBe(false);
});

it('keeps newer credentials when a restore is undone before it was reviewed', async () => {
  await write(previous, user('old'));
  await write(restored, { ...user('old'), ...user('new') });
  await begin(NEXT_ID);
  const result = await review({ id: NEXT_ID, previousDatabase: await saveDatabase(previous), unreviewedId: ID });
  expect(result).toMatchObject({ state: 'not-required', counts: { total: 0 } });
  expect(await restored.client.get(keys.user('new'))).not.toBeNull();
});

it('requires acceptance after a recovery that may have lost writes, and keeps all credentials', async () => {
  await write(restored, user('ada'));
  expect(await review({ keepsData: true, isPartial: true })).toMatchObject({ state: 'pending', newerState: 'partial' });
  expect(await restored.client.get(keys.user('ada'))).not.toBeNull();
});

it('returns no access if the defaults were accepted in advance', async () => {
  await write(previous, network('lab', ['10.0.0.5']));
  await write(restored, network('lab', []));
  const result = await review({ previousDatabase: await saveDatabase(previous), acceptedBy: 'ada' });
  expect([result.state, await isOnHold(), await readDenied('lab')]).toEqual(['accepted', false, ['10.0.0.5']]);
});

it('keeps the records that are in force when a second restore follows a pending one', async () => {
  await write(previous, network('lab', ['10.0.0.5']));
  await write(restored, network('lab', []));
  await review({ previousDatabase: await saveDatabase(previous) });
  const pending = await saveDatabase(restored);
  await write(restored, network('lab', ['10.0.0.6']));
  expect(await review({ id: NEXT_ID, previousDatabase: pending })).toMatchObject({ state: 'pending' });
  expect(await readDenied('lab')).toEqual(['10.0.0.5']);
  expect([await listChanges(ID), await listChanges(NEXT_ID)]).toEqual([[], ['compute/networks lab changed']]);
  expect(await review({ id: ID, previousDatabase: pending })).toMatchObject({ state: 'not-required' });
});

it('says that the newer state is lost if the previous data is unreadable', async () => {
  expect(await review({ previousDatabase: import.meta.filename })).toMatchObject({
    state: 'pending',
    newerState: 'lost',
  });
});

const readRecord = async (path: string) =>
  JSON.parse(Buffer.from((await restored.client.get(`${keys.root}${path}`))?.value ?? []).toString());

it('lists the credentials and suspends the tokens until the acceptance, if newer revocations are lost', async () => {
  await write(restored, {
    ...user('ada'),
    ...apiToken('t'),
    ...apiToken('old', { revokedAtMs: 5 }),
    ...joinToken('j'),
  });
  await review({});
  expect(await listChanges()).toEqual(['access/api-tokens ci (t) added', 'access/users name-ada added']);
  expect(await readRecord('access/api-tokens/t')).toMatchObject({ awaitsReview: true });
  // A second restore knows no more revocations than the first.
  const previousDatabase = await saveDatabase(restored);
  await write(restored, apiToken('t'));
  await review({ id: NEXT_ID, previousDatabase });
  expect(await readRecord('access/api-tokens/t')).toMatchObject({ awaitsReview: true });
  await accept(NEXT_ID);
  expect(await readRecord('access/api-tokens/t')).not.toHaveProperty('awaitsReview');
  expect(await readRecord('join-tokens/j')).toMatchObject({ revokedAtMs: expect.any(Number) });
});

it.each([{ acceptedBy: 'root' }, { hasOffSiteCredentials: true }])('suspends no token with %o', async (options) => {
  await write(restored, { ...apiToken('t'), ...apiToken('held', { awaitsReview: true }) });
  await review(options);
  for (const id of ['t', 'held'])
    expect(await readRecord(`access/api-tokens/${id}`)).not.toHaveProperty('awaitsReview');
});

it.each([1, 2, 3])('reaches the same result after an interruption before transaction %i', async (failing) => {
  await write(previous, apiToken('t', { revokedAtMs: 5 }));
  await write(restored, {
    ...apiToken('t'),
    ...user('ada', { role: 'admin' }),
    'access/admins': { v: 1, ids: ['ada'] },
  });
  const previousDatabase = await saveDatabase(previous);
  let transactions = 0;
  const txn: EtcdClient['txn'] = (...args) => {
    transactions += 1;
    return transactions < failing
      ? restored.client.txn(...args)
      : Promise.reject(new AppError('INTERNAL', { message: 'killed' }));
  };
  await expect(review({ previousDatabase }, { ...restored.client, txn })).rejects.toThrow('killed');
  const results = await Promise.all([review({ previousDatabase }), review({ previousDatabase })]);
  expect(results).toMatchObject(
    Array(2).fill({ state: 'not-required', hasAdministrator: false, counts: { revoked: 3 } }),
  );
  const { kvs } = await restored.client.range({ prefix: keys.access });
  expect(kvs.map(({ key, lease }) => [keyToPath(key), lease > 0n])).toEqual([['access/api-tokens/t', true]]);
});

it('adds a revocation that only a later replica knows, even to a used token, and keeps what was created since', async () => {
  await Promise.all([write(previous, apiToken('t')), write(restored, apiToken('t'))]);
  const stale = await saveDatabase(previous);
  await review({ previousDatabase: stale });
  await write(restored, { ...user('new'), ...apiToken('t', { lastUsedAtMs: 9 }) });
  await write(previous, apiToken('t', { revokedAtMs: 5 }));
  await review({ previousDatabase: await saveDatabase(previous) });
  await review({ previousDatabase: stale });
  expect(await listChanges()).toEqual(['access/api-tokens ci (t) revoked']);
  expect(Buffer.from((await restored.client.get(keys.apiToken('t')))?.value ?? '').toString()).toContain(
    '"revokedAtMs":5',
  );
  expect(await restored.client.get(keys.user('new'))).not.toBeNull();
});

it('keeps the suspension of HA, and every node that either data lists as disarmed', async () => {
  const state = 'compute/ha-suspension/state';
  await write(previous, { [state]: { holds: ['current'] }, 'compute/ha-permits/n1': {} });
  await write(restored, { [state]: { holds: [] }, 'compute/ha-permits/n2': {} });
  await review({ previousDatabase: await saveDatabase(previous) });
  const { kvs } = await restored.client.range({ prefix: `${keys.root}compute/ha-` });
  expect(kvs.map(({ key, value }) => `${keyToPath(key)} ${Buffer.from(value)}`)).toEqual([
    'compute/ha-permits/n1 {}',
    'compute/ha-permits/n2 {}',
    `${state} {"holds":["current"]}`,
  ]);
});

const readHaRecord = async (path: string) =>
  JSON.parse(Buffer.from((await restored.client.get(`${keys.root}compute/${path}`))?.value ?? []).toString());

it('does not replace the permit of a disarmed node with a confirmation from the replaced data', async () => {
  await write(previous, { 'compute/ha-permits/n3': { offInGeneration: 2 } });
  await write(restored, { 'compute/ha-permits/n3': { offInGeneration: null } });
  await review({ previousDatabase: await saveDatabase(previous) });
  expect(await readHaRecord('ha-permits/n3')).toEqual({ offInGeneration: null });
});
