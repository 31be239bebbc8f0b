// Tests the budgets on what a project stores in etcd, with several in-process replicas on one real etcd.

import { randomBytes, randomUUID } from 'node:crypto';
import { projectKind } from '@quorate/core/api/projects';
import { securityGroupKind } from '@quorate/core/api/security-groups';
import type { BudgetOverrides } from '@quorate/core/projects/budgets';
import { HOUR_MS } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createTrimmer, toEventHistory } from '../modules/projects/history';
import { createRequestBudgets } from '../modules/projects/request-budgets';
import { createResourceService } from '../modules/resources/api/service';
import { getBuiltInFields } from '../modules/resources/api/writer';
import { createProjectsStore } from '../modules/resources/definitions/project';
import { defineStandardResource } from '../modules/resources/definitions/standard';
import type { ServiceContext } from '../platform/context';
import { createEventsStore } from '../platform/events/store';
import { openItemStore } from '../platform/resources/testing/test-resources';
import type { Actor } from '../platform/rpc/actor';
import { t } from '../platform/rpc/init';
import { fromTrpcError } from '../platform/rpc/trpc-error';
import { appRouter } from './router';
import { actor } from './testing/actor';
import { createRecordingReplica } from './testing/recording-replica';

const createCaller = t.createCallerFactory(appRouter);
const developer = (name: string, project = 'shop') =>
  actor({ name, id: name, role: 'member', projectRoles: { [project]: 'developer' }, budgetOwner: name });

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.32.62' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

/** Opens a replica whose budgets see a time that is `aheadMs` in the future. */
const openReplica = (aheadMs = 0) => {
  const { resources, signal, write } = openItemStore(server.client);
  const clock = { ...systemClock, now: () => Date.now() + aheadMs } as ServiceContext['clock'];
  const budgets = createRequestBudgets({ clock, etcd: server.client, resources, signal });
  const groups = createResourceService({ clock, resources }, defineStandardResource(securityGroupKind), {
    maxCount: 100,
    prepareDescribe: () => () => ({ status: { vms: [] } }),
  });
  const { context } = createRecordingReplica(server.client, {
    services: () => ({ budgets, securityGroups: groups }),
  });
  return {
    budgets,
    signal,
    as: (caller: Actor, idempotencyKey: string | null = randomUUID()) =>
      createCaller(context({ actor: caller, isLocal: false, idempotencyKey })).securityGroups,
    putProject: (name: string, overrides: BudgetOverrides = {}) => {
      const spec = projectKind.spec.parse({ budgets: overrides });
      return write(createProjectsStore(resources).put({ ...getBuiltInFields(projectKind, name), spec }));
    },
  };
};

const emptyGroup = (name: string) => ({ metadata: { name }, spec: { selector: '' } });
/** A spec of about 20 KB that cannot be compressed to less than 10 KB. */
const largeSpec = () => ({
  selector: '',
  inbound: Array.from({ length: 60 }, () => ({
    protocol: 'any' as const,
    peer: { type: 'any' as const },
    description: randomBytes(190).toString('base64'),
  })),
});
const findError = (call: Promise<unknown>) => call.then(() => null, fromTrpcError);
/** Repeats a change until it is rejected, at most 20 times. */
const repeat = async (change: (index: number) => Promise<unknown>) => {
  for (let count = 0; count < 20; count += 1) {
    const error = await findError(change(count));
    if (error !== null) return { count, error };
  }
  throw new Error('no change was rejected');
};

describe('the write budgets of a project', () => {
  it('count the stored responses of all members on all replicas, for a day', async () => {
    const first = openReplica();
    const second = openReplica();
    await first.putProject('shop', { changeBytes: '200KiB' });
    await first.putProject('blog');
    await first.as(developer('ada')).create(emptyGroup('db'));
    const update = (replica: typeof first, caller: Actor) =>
      replica.as(caller).update({ name: 'db.shop', spec: largeSpec() });
    const { count, error } = await repeat((index) => update(index % 2 ? first : second, developer(`user${index}`)));
    expect(count).toBeGreaterThan(1);
    expect(count).toBeLessThan(6);
    expect(error).toMatchObject({ code: 'RATE_LIMITED', data: { budget: 'changeBytes', project: 'shop' } });
    expect(error.data.retryAfterSeconds).toBeGreaterThan(3_000);
    await first.putProject('shop', { changeBytes: '30KiB' });
    expect(await findError(update(openReplica(23 * HOUR_MS), developer('ada')))).toMatchObject({
      code: 'RATE_LIMITED',
    });

    await first.as(developer('joe', 'blog')).create(emptyGroup('db'));
    await update(first, actor());
    await update(openReplica(25 * HOUR_MS), developer('ada'));
  });

  it('count the whole record that a small change rewrites', async () => {
    const { as, putProject } = openReplica();
    await putProject('shop', { changeBytes: '200KiB' });
    await as(actor()).create({ metadata: { name: 'db.shop' }, spec: largeSpec() });
    const label = (index: number) => ({ name: 'db', labels: { step: `s${index}` } });
    const { count, error } = await repeat((index) => as(developer('ada'), null).setMetadata(label(index)));
    // Without the record, a change would count about 25 KB.
    expect(count).toBeLessThan(6);
    expect(error.data.budget).toBe('changeBytes');
  });

  it('count invalid requests, and keep separate accounts for backups and connections', async () => {
    const { as, budgets, putProject, signal } = openReplica();
    await putProject('shop', { changeBytes: '4KiB' });
    const sendInvalid = () => findError(as(developer('ada')).create({ metadata: { name: 'db' }, spec: 1 } as never));
    expect((await sendInvalid())?.code).toBe('INVALID_INPUT');
    await expect.poll(async () => (await sendInvalid())?.code).toBe('RATE_LIMITED');
    for (const activity of ['manual-backups', 'scheduled-backups'] as const) {
      const charge = () => budgets.chargeJobs({ project: 'shop', activity, count: 1 }, signal);
      await charge();
      await expect(charge()).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    }
    expect(await budgets.admitChange(developer('ada'), { project: 'shop', kind: 'connection' }, signal)).not.toBeNull();
  });

  it("admit a retry and a deletion when they are used up, until the user's reserve is used up too", async () => {
    const { as, putProject } = openReplica();
    await putProject('shop', { changeBytes: '4KiB' });
    const created = await as(developer('ada'), 'key').create(emptyGroup('db'));
    expect(await findError(as(developer('ada')).create(emptyGroup('web')))).toMatchObject({ code: 'RATE_LIMITED' });
    expect(await openReplica().as(developer('ada'), 'key').create(emptyGroup('db'))).toEqual(created);

    const remove = (user: string, name: string) => findError(as(developer(user)).delete({ name }));
    expect(await remove('eve', 'unknown')).toMatchObject({ code: 'NOT_FOUND' });
    expect(await remove('eve', 'db')).toMatchObject({ code: 'RATE_LIMITED' });
    expect(await remove('ada', 'db')).toBeNull();
  });

  it('return a compressed response to a retry', async () => {
    const { as, putProject } = openReplica();
    await putProject('shop');
    const input = { metadata: { name: 'db' }, spec: largeSpec() };
    const created = await as(developer('ada'), 'key').create(input);
    expect(await openReplica().as(developer('ada'), 'key').create(input)).toEqual(created);
  });
});

describe('the record budgets of a project', () => {
  it('admit exactly the allowed number of concurrent creations', async () => {
    const replicas = [openReplica(), openReplica(), openReplica()] as const;
    await replicas[0].putProject('shop', { resourcesPerKind: 4 });
    const calls = replicas.flatMap(({ as }, replica) =>
      [1, 2, 3].map((index) => findError(as(actor()).create(emptyGroup(`g${replica}${index}.shop`)))),
    );
    const budgets = (await Promise.all(calls)).flatMap((error) => (error === null ? [] : [error.data.budget]));
    expect(budgets).toEqual(Array(5).fill('resourcesPerKind'));
  });

  it('reject a new or larger record, until another one has shrunk', async () => {
    const { as, putProject } = openReplica();
    await putProject('shop', { recordBytes: '30KiB' });
    await as(actor()).create({ metadata: { name: 'a.shop' }, spec: largeSpec() });
    await as(actor()).create(emptyGroup('b.shop'));
    const create = () => as(actor()).create({ metadata: { name: 'c.shop' }, spec: largeSpec() });
    const grow = () => as(actor()).update({ name: 'b.shop', spec: largeSpec() });
    for (const change of [create, grow])
      expect(await findError(change())).toMatchObject({ code: 'QUOTA_EXCEEDED', data: { budget: 'recordBytes' } });
    await as(actor()).update({ name: 'a.shop', spec: { ...largeSpec(), inbound: [] } });
    await grow();
  });

  it("keep a project's newest events, and all events of the cluster and of the default project", async () => {
    const events = createEventsStore(server.client);
    const { signal } = new AbortController();
    const append = async (project: string | null, atMs: number) => {
      const fields = { type: 'vm.created', event_src_id: 'n1', subject: 'web', subjectId: null } as const;
      const at = new Date(atMs).toISOString();
      await events.append({ ...fields, v: 1, id: createEventId(atMs), at, project, detail: `${project} ${atMs}` });
    };
    const trim = createTrimmer(toEventHistory(events), (name) => ({
      name,
      spec: { budgets: name === 'shop' ? { recordBytes: '4KiB' } : {} },
    }));
    for (const atMs of [1, 2, 3]) for (const project of ['shop', 'default', null]) await append(project, atMs);
    await trim(4, signal);
    await append('shop', 5);
    await trim(6, signal);
    const details = (await events.page({ limit: 50 })).events.map(({ detail }) => detail);
    expect(details.filter((detail) => detail.startsWith('shop'))).toEqual(['shop 5', 'shop 3']);
    expect(details).toHaveLength(8);
  });
});
