// The conformance suite of the write path and the routes that all kinds of resources share, against real etcd.

import { createHash, randomUUID } from 'node:crypto';
import { projectKind } from '@quorate/core/api/projects';
import type { ResourceChanges, ResourceOf } from '@quorate/core/api/resources';
import { toAppError } from '@quorate/core/errors/app-error';
import { UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { MAX_LABELS } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  buildItem,
  itemKind,
  itemResource,
  openItemStore,
  putRaw,
} from '../../../platform/resources/testing/test-resources';
import { type ApiContext, t } from '../../../platform/rpc/init';
import { createProjectsStore } from '../definitions/project';
import { createResourceRoutes } from './routes';
import { createResourceService } from './service';
import { getBuiltInFields, type WriterContext } from './writer';

type Options = Partial<Parameters<typeof createResourceService<typeof itemKind, Item, { state: string }, 'zone'>>[2]>;
type Item = ReturnType<typeof buildItem>;

const BUILT_IN = buildItem('stock', getBuiltInFields(itemKind, 'stock'));
const CHANGED = { code: 'CONFLICT', message: 'item a was changed by another request' };
const createCaller = t.createCallerFactory(t.router(createResourceRoutes(itemKind, { tag: 'vms' })));

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.72' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const toOutcome = (call: Promise<unknown>) =>
  call.then(
    () => 'applied',
    (error: unknown) => toAppError(error).code,
  );
const toFullNames = (items: readonly ResourceOf<typeof itemKind>[]) => items.map(({ metadata }) => metadata.fullName);

/** Opens the service on a replica with its own cache. */
const open = (options: Options = {}) => {
  const { resources, store, signal, write } = openItemStore(server.client);
  const clock = { now: Date.now } as WriterContext['clock'];
  const service = createResourceService({ clock, resources }, itemResource, {
    listBuiltIn: () => [BUILT_IN],
    prepareDescribe:
      () =>
      ({ name }) => ({ status: { state: store.cache.status(name).report?.state ?? null } }),
    ...options,
  });
  /** Builds the context of one attempt of a request. `audited` has the fields of its audit entry. */
  const request = (key: string = randomUUID(), isRetry = false) => {
    const audited = {};
    const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
    const audit = { change: (fields: object) => void Object.assign(audited, fields) };
    return { actor: { name: 'ada' }, audit, audited, idempotency: { seed, isRetry }, signal };
  };
  const projects = createProjectsStore(resources);
  return {
    service,
    store,
    signal,
    write,
    request,
    create: (name: string, project = 'default', mutation = request()) =>
      service.create({ metadata: { name: toFullName(name, project), project }, spec: { size: 1 } }, mutation),
    /** Stores resources with the label `app`, without the service. */
    put: (app: string, ...names: string[]) =>
      write(...names.map((name) => store.put(buildItem(name, { metadata: { labels: { app } } })))),
    putProject: (name: string) =>
      write(projects.put({ ...getBuiltInFields(projectKind, name), spec: UNRESTRICTED_PROJECT_SPEC })),
    removeProject: (name: string) => write(...projects.remove(name)),
    /** Returns a client of the routes, for an administrator or for a member with the given roles. */
    connect: (projectRoles?: object) => {
      const actor = {
        name: 'ada',
        role: projectRoles ? 'member' : 'admin',
        projectRoles: projectRoles ?? {},
        scopes: null,
      };
      const services = {
        items: service,
        cpu: { find: () => null },
        cluster: { status: () => ({ members: [] }) },
        authenticate: { changes: () => [], accessTokenMs: 600_000 },
      };
      return createCaller({ actor, services, closing: signal, recheck: () => null } as unknown as ApiContext);
    },
  };
};

/** Returns options with which `action` runs once, between the first plan of a write and its commit. */
const interruptOnce = (action: () => Promise<unknown>): Options => {
  const interrupt = vi.fn(async (): Promise<unknown> => undefined).mockImplementationOnce(action);
  return {
    planSave: ({ fields }) => interrupt().then(() => ({ record: fields })),
    planDelete: () => interrupt().then(() => ({})),
    prepareSetMetadata: ({ value }) => interrupt().then(() => value),
  };
};

describe('creating a resource', () => {
  it('sets the metadata, and audits the new resource', async () => {
    const { service, signal, request, putProject } = open();
    await putProject('shop');
    const mutation = request();
    const described = { labels: { app: 'web' }, description: 'Shop' };
    const metadata = { name: 'a.shop', project: 'shop', ...described };
    const created = await service.create({ metadata, spec: { size: 2 } }, mutation);
    expect(itemKind.resourceSchema.parse(created).metadata).toEqual({
      ...metadata,
      id: expect.stringMatching(/^[0-9a-f-]{36}$/),
      name: 'a',
      fullName: 'a.shop',
      generation: 1,
      resourceVersion: expect.any(String),
      createdAt: expect.any(String),
      createdBy: 'ada',
    });
    expect(await service.get('a.shop', signal)).toEqual(created);
    expect(mutation.audited).toEqual({
      target: 'a.shop',
      before: null,
      after: { metadata: described, spec: { size: 2 } },
    });
  });

  it('applies concurrent attempts of one request once, even at the limit', async () => {
    const [first, ...others] = await Promise.all(
      [1, 2, 3].map(() => open({ maxCount: 1 })).map(({ create, request }) => create('a', 'default', request('key'))),
    );
    expect(others).toEqual([first, first]);
  });

  it('audits the new resource for a retry that finds it', async () => {
    const { create, request } = open();
    const first = request('key');
    const retry = request('key', true);
    await create('a', 'default', first);
    await create('a', 'default', retry);
    expect(retry.audited).toEqual(first.audited);
  });

  it('accepts only one of the concurrent requests for a name', async () => {
    const outcomes = await Promise.all([open(), open(), open()].map(({ create }) => toOutcome(create('a'))));
    expect(outcomes.sort()).toEqual(['CONFLICT', 'CONFLICT', 'applied']);
  });

  it('rejects a missing project, and a name in another project', async () => {
    const { service, create, request, putProject } = open();
    await expect(create('a', 'shop')).rejects.toThrow('project shop does not exist');
    await putProject('shop');
    for (const metadata of [{ name: 'a.shop' }, { name: 'a', project: 'shop' }])
      expect(await toOutcome(service.create({ metadata, spec: { size: 1 } }, request()))).toBe('INVALID_INPUT');
  });

  it('stores nothing in a project that is deleted concurrently', async () => {
    const { store, signal, putProject, removeProject } = open();
    await putProject('shop');
    const { create } = open(interruptOnce(() => removeProject('shop')));
    await expect(create('a', 'shop')).rejects.toThrow('project shop does not exist');
    expect((await store.read(signal)).all()).toEqual([]);
  });

  it("enforces the cluster's limit, but not for an update", async () => {
    const { service, create, request, putProject } = open({ maxCount: 4 });
    await putProject('shop');
    await create('a', 'shop');
    for (const name of ['a', 'b', 'c']) await create(name);
    await expect(create('d')).rejects.toThrow('the limit of 4 items has been reached');
    await service.update({ name: 'a.shop', spec: { size: 2 } }, request());
  });
});

describe('updating a resource', () => {
  it('increases the generation only for a new spec, keeps omitted metadata, and audits the change', async () => {
    const { service, put, request } = open();
    await put('web', 'a');
    const mutation = request();
    const updated = await service.update({ name: 'a', metadata: { description: 'Shop' }, spec: { size: 2 } }, mutation);
    expect(updated.metadata).toMatchObject({ id: 'id-a', generation: 2, labels: { app: 'web' } });
    expect(mutation.audited).toEqual({
      target: 'a',
      before: { metadata: { labels: { app: 'web' }, description: '' }, spec: { size: 1 } },
      after: { metadata: { labels: { app: 'web' }, description: 'Shop' }, spec: { size: 2 } },
    });
    const { metadata } = await service.update({ name: 'a', metadata: { labels: {} }, spec: { size: 2 } }, request());
    expect([metadata.generation, metadata.labels, metadata.description]).toEqual([2, {}, 'Shop']);
  });

  it('accepts a response as its input, but not with another name or project', async () => {
    const { service, create, request, putProject } = open();
    await putProject('shop');
    const created = await create('a', 'shop');
    const update = (fields: object) => {
      const input = { ...created, name: 'a.shop', metadata: { ...created.metadata, ...fields } };
      return toOutcome(service.update(itemKind.updateSchema.parse(input), request()));
    };
    expect([await update({ name: 'b' }), await update({ project: 'default' }), await update({})]).toEqual([
      'INVALID_INPUT',
      'INVALID_INPUT',
      'applied',
    ]);
  });

  it('does not change a later resource with the same name if the request has an ID', async () => {
    const { service, create, request } = open();
    const { id } = (await create('a')).metadata;
    await service.delete({ name: 'a' }, request());
    const update = () => service.update({ name: 'a', metadata: { id }, spec: { size: 2 } }, request());
    await expect(update()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await create('a');
    await expect(update()).rejects.toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('replaced') });
  });

  it('loses no change of concurrent writers', async () => {
    await open().create('a');
    const planSave: Options['planSave'] = ({ fields, current }) => ({
      record: { ...fields, spec: { size: (current?.value.spec.size ?? 0) + 1 } },
    });
    const keys = ['w', 'x', 'y', 'z'];
    await Promise.all(
      keys.flatMap((key) => {
        const { service, request } = open({ planSave });
        return [
          service.update({ name: 'a', spec: { size: 0 } }, request()),
          service.setMetadata({ name: 'a', labels: { [key]: '1' } }, request()),
        ];
      }),
    );
    const { service, signal } = open();
    const { metadata, spec } = await service.get('a', signal);
    expect([Object.keys(metadata.labels).sort(), spec.size, metadata.generation]).toEqual([keys, 5, 5]);
  });
});

describe('setting the metadata of a resource', () => {
  it('sets and removes labels, keeps the generation, and writes nothing without a change', async () => {
    const { service, put, request, signal } = open();
    await put('web', 'a');
    const mutation = request();
    const input = { name: 'a', labels: { app: null, env: 'prod' }, description: 'Shop' };
    const updated = await service.setMetadata(input, mutation);
    expect(updated.metadata).toMatchObject({ description: 'Shop', generation: 1 });
    expect(await service.get('a', signal)).toEqual(updated);
    expect(mutation.audited).toEqual({
      target: 'a',
      before: { metadata: { labels: { app: 'web' }, description: '' }, spec: { size: 1 } },
      after: { metadata: { labels: { env: 'prod' }, description: 'Shop' }, spec: { size: 1 } },
    });
    expect(await service.setMetadata({ name: 'a', labels: { env: 'prod' } }, request())).toEqual(updated);
  });

  it('rejects too many labels', async () => {
    const { service, put, request } = open();
    await put('web', 'a');
    const labels = Object.fromEntries(Array.from({ length: MAX_LABELS }, (_, index) => [`key${index}`, '']));
    expect(await toOutcome(service.setMetadata({ name: 'a', labels }, request()))).toBe('INVALID_INPUT');
  });
});

describe('deleting a resource', () => {
  it('commits the operations of its plan, and audits the old resource', async () => {
    const { service, store, put, request, signal } = open({ planDelete: () => ({ then: [putRaw('marker', '{')] }) });
    await put('web', 'a');
    const mutation = request();
    expect(await service.delete({ name: 'a' }, mutation)).toEqual({ name: 'a' });
    const before = { metadata: { labels: { app: 'web' }, description: '' }, spec: { size: 1 } };
    expect(mutation.audited).toEqual({ target: 'a', before, after: null });
    const cache = await store.read(signal);
    expect([cache.all(), cache.unreadable()]).toEqual([[], ['marker']]);
  });
});

type Replica = ReturnType<typeof open>;
type Mutation = ReturnType<Replica['request']>;
type Write = (
  replica: Replica,
  input: { name: string; resourceVersion?: string },
  mutation?: Mutation,
) => Promise<unknown>;
/** Each call writes another value, unless it is a retry. */
const getValue = ({ idempotency }: Mutation): number => idempotency.seed('value').readUInt32BE();
const WRITES: Readonly<Record<string, Write>> = {
  update: ({ service, request }, { name, ...metadata }, mutation = request()) =>
    service.update({ name, metadata, spec: { size: getValue(mutation) } }, mutation),
  setMetadata: ({ service, request }, input, mutation = request()) =>
    service.setMetadata({ ...input, description: String(getValue(mutation)) }, mutation),
  delete: ({ service, request }, input, mutation = request()) => service.delete(input, mutation),
};

describe.each(Object.entries(WRITES))('the operation %s', (operation, write) => {
  const createCurrent = async () => ({
    name: 'a',
    resourceVersion: (await open().create('a')).metadata.resourceVersion,
  });

  it('rejects a missing and a built-in resource', async () => {
    await expect(write(open(), { name: 'a' })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(write(open(), { name: 'stock' })).rejects.toThrow('item stock is built in and cannot be');
  });

  it('rejects a version that becomes outdated just before the commit', async () => {
    const input = await createCurrent();
    const { service, request, signal } = open();
    const replica = open(interruptOnce(() => service.setMetadata({ name: 'a', description: 'first' }, request())));
    await expect(write(replica, input)).rejects.toMatchObject(CHANGED);
    expect(await service.get('a', signal)).toMatchObject({ metadata: { description: 'first' }, spec: { size: 1 } });
  });

  it('accepts only one of the concurrent requests for a version', async () => {
    const input = await createCurrent();
    const outcomes = await Promise.all([open(), open(), open()].map((replica) => toOutcome(write(replica, input))));
    // A deletion also succeeds if another request has deleted the resource since it was read.
    const deletions = [expect.stringMatching(/^(NOT_FOUND|applied)$/), expect.stringMatching(/^(NOT_FOUND|applied)$/)];
    expect(outcomes.sort()).toEqual([...(operation === 'delete' ? deletions : ['CONFLICT', 'CONFLICT']), 'applied']);
  });

  it('gives a retry on another replica the same result, although the version has changed', async () => {
    const input = await createCurrent();
    const first = open();
    const result = await write(first, input, first.request('key'));
    const second = open();
    expect(await write(second, input, second.request('key', true))).toEqual(result);
    expect(await toOutcome(write(second, input))).toBe(operation === 'delete' ? 'NOT_FOUND' : 'CONFLICT');
  });

  it('audits the result for a retry that finds its write applied', async () => {
    const input = await createCurrent();
    const replica = open();
    const first = replica.request('key');
    const retry = replica.request('key', true);
    await write(replica, input, first);
    await write(replica, input, retry);
    expect(retry.audited).toEqual({ ...first.audited, before: undefined });
  });

  it('does not restore a resource that is deleted concurrently', async () => {
    await createCurrent();
    const { service, store, request, signal } = open();
    const replica = open(interruptOnce(() => service.delete({ name: 'a' }, request())));
    expect(await toOutcome(write(replica, { name: 'a' }))).toBe(operation === 'delete' ? 'applied' : 'NOT_FOUND');
    expect(await store.get('a', signal)).toBeNull();
  });

  it('does not apply a version to an unreadable record', async () => {
    const input = await createCurrent();
    await open().write(putRaw('a', '{'));
    expect(await toOutcome(write(open(), input))).toBe('RECORD_UNREADABLE');
  });
});

describe('an unreadable record', () => {
  it('is listed separately, keeps its name, and can be deleted', async () => {
    const { service, connect, create, request, signal, write } = open();
    await write(putRaw('a', '{'));
    expect(await connect().list()).toMatchObject({ total: 1, unreadable: ['a'] });
    expect(await toOutcome(service.get('a', signal))).toBe('RECORD_UNREADABLE');
    expect(await toOutcome(create('a'))).toBe('RECORD_UNREADABLE');
    await service.delete({ name: 'a' }, request());
    expect(await toOutcome(service.get('a', signal))).toBe('NOT_FOUND');
  });

  it('is not hidden by the defaults of a built-in resource', async () => {
    const { service, signal, write } = open({ canUpdateBuiltIn: true });
    await write(putRaw('stock', '{'));
    expect(await toOutcome(service.get('stock', signal))).toBe('RECORD_UNREADABLE');
    expect(await service.list(signal)).toEqual({ items: [], unreadable: ['stock'] });
  });
});

describe('a built-in resource', () => {
  it('reserves its name', () =>
    expect(open().create('stock')).rejects.toMatchObject({ code: 'CONFLICT', message: 'item stock already exists' }));

  it('is stored by its first update if the kind allows that, and stays built in', async () => {
    const { service, request, signal } = open({ canUpdateBuiltIn: true });
    const { id, resourceVersion } = (await service.get('stock', signal)).metadata;
    const input = { name: 'stock', metadata: { resourceVersion }, spec: { size: 2 } };
    const updated = await service.update(input, request());
    expect(updated).toMatchObject({ metadata: { id, isBuiltIn: true, generation: 2 }, spec: { size: 2 } });
    expect((await service.list(signal)).items).toEqual([updated]);
    expect(await toOutcome(service.update(input, request()))).toBe('CONFLICT');
    expect(await toOutcome(service.delete({ name: 'stock' }, request()))).toBe('INVALID_INPUT');
  });
});

describe('the route that lists resources', () => {
  it('pages through the matches of a selector, even if the resource of a cursor is deleted', async () => {
    const { connect, put, store, write } = open();
    await put('web', 'a', 'c', 'e');
    await put('db', 'b', 'd', 'f');
    const readPage = (cursor?: string) => connect().list({ selector: 'app!=db', limit: 2, cursor });
    const first = await readPage();
    expect([toFullNames(first.items), first.total]).toEqual([['stock', 'a'], 4]);
    await write(...store.remove('a'));
    const second = await readPage(first.nextCursor ?? expect.unreachable());
    expect([toFullNames(second.items), second.nextCursor]).toEqual([['c', 'e'], null]);
    expect(toFullNames((await connect().list({ search: 'app=db' })).items)).toEqual(['b', 'd', 'f']);
  });

  it("counts only a member's projects", async () => {
    const { connect, store, write } = open();
    const items = ['blog', 'shop'].map((project) => store.put(buildItem(`a.${project}`, { project })));
    await write(...items, putRaw('b.blog', '{'), putRaw('b.shop', '{'));
    const { items: visible, ...page } = await connect({ shop: 'viewer' }).list({ limit: 1 });
    expect([toFullNames(visible), page]).toEqual([['a.shop'], { total: 1, nextCursor: null, unreadable: ['b.shop'] }]);
  });
});

describe('the route that watches resources', () => {
  const watch = async (events: Promise<AsyncIterable<ResourceChanges<ResourceOf<typeof itemKind>>>>) => {
    const iterator = (await events)[Symbol.asyncIterator]();
    onTestFinished(() => void iterator.return?.());
    return async () => {
      const event: ResourceChanges<ResourceOf<typeof itemKind>> = (await iterator.next()).value;
      return { ...event, changed: toFullNames(event.changed) };
    };
  };

  it('sends the matches, then changes, and reports a resource that stops matching as deleted', async () => {
    const { service, connect, put, request, signal, store, write } = open();
    await put('web', 'a', 'b');
    await put('db', 'c');
    const readNext = await watch(connect().watch({ selector: 'app=web' }));
    expect(await readNext()).toEqual({ isReset: true, isSynced: true, changed: ['a', 'b'], deleted: [] });

    const waiting = readNext();
    await service.setMetadata({ name: 'c', description: 'This change does not match.' }, request());
    await store.updateStatuses(new Map([['a', (status) => ({ ...status, report: { state: 'up' } })]]), signal);
    expect(await waiting).toEqual({ isReset: false, isSynced: true, changed: ['a'], deleted: [] });

    await put('db', 'a');
    await put('web', 'c', 'temporary');
    await write(...store.remove('b'), ...store.remove('temporary'));
    await store.read(signal);
    expect(await readNext()).toMatchObject({ changed: ['c'], deleted: ['a', 'b'] });
  });

  it('splits a large initial state, and marks its last event', async () => {
    const { connect, put } = open();
    for (const prefix of ['a', 'b', 'c'])
      await put('web', ...Array.from({ length: 100 }, (_, index) => `${prefix}${index}`));
    const readNext = await watch(connect().watch({ selector: 'app' }));
    expect(await readNext()).toMatchObject({ isReset: true, isSynced: false, changed: { length: 200 } });
    expect(await readNext()).toMatchObject({ isReset: false, isSynced: true, changed: { length: 100 } });
  });

  it('does not report the changes and deletions of other projects to a member', async () => {
    const { connect, put, store, signal, write } = open();
    await put('web', 'a', 'b');
    const readNext = await watch(connect({ shop: 'viewer' }).watch());
    expect(await readNext()).toEqual({ isReset: true, isSynced: true, changed: [], deleted: [] });
    await put('db', 'a');
    await write(...store.remove('b'), store.put(buildItem('c.shop', { project: 'shop' })));
    await store.read(signal);
    expect(await readNext()).toMatchObject({ changed: ['c.shop'], deleted: [] });
  });
});
