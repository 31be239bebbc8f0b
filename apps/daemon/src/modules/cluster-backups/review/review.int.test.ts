// Tests storing and accepting a review with real etcd. One etcd has the replaced data, and the other the restored data.

import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { keys } from '../../../platform/store/keys';
import { keyToPath } from '../../../platform/store/walk-records';
import { beginReview, type DataSwitch, reviewDataSwitch } from './apply-review';
import { takePage } from './change-list';
import { getHeldFiltersCache } from './held-filters';
import { createReviewStore } from './store';
import { apiToken, network, type Records, securityGroup, toDataSet, user, vm } from './testing/data';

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
  const list = createReviewStore(restored.client).changes(id, '', signal);
  const { changes } = await takePage(list, { limit: 1_000, showsCredentials: true });
  return changes.map(({ kind, name, action }) => `${kind} ${name} ${action}`);
};
const readHeldFilters = () => getHeldFiltersCache(createResources({ etcd: restored.client })).read(signal);
const readHeld = async () =>
  [...((await readHeldFilters())?.records ?? [])].map(([key, kv]) => [
    keyToPath(key),
    kv && JSON.parse(Buffer.from(kv.value).toString()).rules.deny,
  ]);
const accept = (id: string) =>
  createReviewStore(restored.client).accept(
    { id, by: 'ada', atMs: 1, toEvent: async () => ({ kind: 'put', key: keys.event('e'), value: Buffer.from('{}') }) },
    signal,
  );

it('holds the newer filters until the review is accepted', async () => {
  await write(previous, network('lab', ['10.0.0.5']));
  await write(restored, { ...network('lab', []), ...network('old', ['10.0.0.6']) });
  expect(await review({ previousDatabase: await saveDatabase(previous) })).toMatchObject({ state: 'pending' });
  expect(await readHeld()).toEqual([
    ['compute/networks/lab', ['10.0.0.5']],
    ['compute/networks/old', null],
  ]);
  expect(await readHeldFilters()).toMatchObject({ id: ID, isComplete: true });
  await expect(accept(NEXT_ID)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await accept(ID)).toMatchObject({ state: 'accepted', acceptedBy: 'ada' });
  expect(await readHeldFilters()).toBeNull();
  expect((await restored.client.range({ prefix: keys.reviewFilters(ID) })).kvs).toEqual([]);
});

it('holds all filters during the comparison, and lists the data as it was before nodes connected', async () => {
  await write(previous, vm('web'));
  await begin();
  expect(await readHeldFilters()).toMatchObject({ id: ID, isComplete: false });
  await expect(accept(ID)).rejects.toMatchObject({ code: 'STARTING' });
  await write(restored, vm('web'));
  const result = await review({ previousDatabase: await saveDatabase(previous) });
  expect(result).toMatchObject({ state: 'not-required', newerState: 'known' });
  await begin();
  expect([await listChanges(), await readHeldFilters()]).toEqual([['vm web adopted'], null]);
});

it('does not hold a record that a user has changed during the comparison', async () => {
  const withFilters = (deny: string): Records => ({
    ...network('lab', [deny]),
    ...network('other', [deny]),
    ...securityGroup('db', { selector: `tier=${deny}` }),
    'compute/load-balancers/web': { spec: { allowedSources: [deny] } },
    ...vm('web', { id: 'id-of-web', labels: { deny } }),
  });
  await write(previous, withFilters('10.0.0.5'));
  await write(restored, withFilters('10.0.0.6'));
  await begin();
  const then = ['network/lab', 'group/db', 'balancer/web', 'vm/id-of-web'].map((subject) => ({
    kind: 'put' as const,
    key: `${keys.reviewReleased(ID)}${subject}`,
    value: Buffer.from('{"v":1}'),
  }));
  await restored.client.txn({ compares: [], then });
  await review({ previousDatabase: await saveDatabase(previous) });
  const held = await readHeldFilters();
  expect([...(held?.records.keys() ?? [])].map((key) => keyToPath(key))).toEqual(['compute/networks/other']);
  const list = createReviewStore(restored.client).changes(ID, '', signal);
  const { changes } = await takePage(list, { kind: 'network', limit: 10, showsCredentials: true });
  expect(changes).toMatchObject([
    { name: 'lab', opensAccess: false, details: [expect.stringContaining('since the restore')] },
    { name: 'other', opensAccess: true },
  ]);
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

it('holds nothing if the changes were accepted in advance', async () => {
  await write(previous, network('lab', ['10.0.0.5']));
  const result = await review({ previousDatabase: await saveDatabase(previous), acceptedBy: 'ada' });
  expect([result.state, await readHeldFilters()]).toEqual(['accepted', null]);
});

it('keeps the filters that are in force when a second restore follows a pending one', async () => {
  await write(previous, network('lab', ['10.0.0.5']));
  await write(restored, network('lab', []));
  await review({ previousDatabase: await saveDatabase(previous) });
  const pending = await saveDatabase(restored);
  expect(await review({ id: NEXT_ID, previousDatabase: pending })).toMatchObject({ state: 'pending' });
  expect(await readHeld()).toEqual([['compute/networks/lab', ['10.0.0.5']]]);
  expect([await listChanges(ID), await listChanges(NEXT_ID)]).toEqual([[], ['network lab changed']]);

  await write(restored, network('lab', ['10.0.0.5']));
  expect(await review({ id: ID, previousDatabase: pending })).toMatchObject({ state: 'not-required' });
});

it('says that the newer state is lost if the previous data is unreadable', async () => {
  expect(await review({ previousDatabase: import.meta.filename })).toMatchObject({
    state: 'pending',
    newerState: 'lost',
  });
  expect(await readHeldFilters()).toMatchObject({ isComplete: false });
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
  expect(await listChanges()).toEqual(['api-token ci (t) revoked']);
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
