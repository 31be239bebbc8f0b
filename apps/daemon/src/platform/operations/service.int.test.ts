import { AppError } from '@quorate/core/errors/app-error';
import { RESTORE_CONTENDER } from '@quorate/core/tasks/exclusion';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../store/keys';
import type { OperationDefinition } from './definition';
import type { Obstacle } from './start';
import { asAdmin, createManualOperations } from './testing/manual-operations';

const { signal } = new AbortController();
let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.106.41' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

/** Starts an engine with one kind. `ran` lists the steps that have run, and `work` waits until `world.error` is set. */
const startEngine = (overrides: Partial<OperationDefinition> = {}, generation = 1) => {
  const engine = createManualOperations(server.client, generation);
  const ran: string[] = [];
  const world: { error: AppError | null } = { error: null };
  const step = (name: string) => ({
    title: name,
    run: async () => {
      ran.push(name);
      if (name === 'work' && world.error !== null) throw world.error;
      return name === 'work' ? ({ kind: 'wait', detail: '' } as const) : ({ kind: 'next' } as const);
    },
  });
  engine.operations.register({
    kind: 'test',
    group: 'hosts',
    access: { role: 'admin', scope: 'cluster', requiresUnscopedToken: true },
    schema: z.object({}),
    request: async () => ({ title: 'test', data: {} }),
    steps: { work: step('work'), undo: step('undo') },
    undo: { step: 'undo' },
    ...overrides,
  });
  const start = (key?: string) => engine.operations.api.start({ kind: 'test', input: {} }, asAdmin(key));
  return { ...engine, api: engine.operations.api, ran, start, world };
};

it('starts only one of several operations that exclude each other, and names it to the others', async () => {
  const results = await Promise.allSettled(['a', 'b', 'c'].map((key) => startEngine().start(key)));
  const [started, ...more] = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  expect(more).toEqual([]);
  const rejection = { reason: { code: 'OPERATION_IN_PROGRESS', data: { id: started?.id } } };
  expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([rejection, rejection]);
});

it('starts nothing if a restore is requested while the operation is being prepared', async () => {
  let restore: Obstacle | null = null;
  const { operations, start, readLatest } = startEngine({
    request: async () => {
      restore = {
        ...RESTORE_CONTENDER,
        id: 'r',
        kind: 'cluster.restore',
        title: 'cluster restore',
        startedBy: 'bob',
        startedAtMs: 0,
      };
      await server.client.txn({ compares: [], then: [{ kind: 'put', key: keys.restored, value: Buffer.from('{}') }] });
      return { title: 'test', data: {} };
    },
  });
  operations.registerRestores(async () => restore);
  await expect(start()).rejects.toThrow('bob started the cluster restore');
  expect(await readLatest()).toBeUndefined();
});

it('retries a temporary error, and fails by way of the undo step after any other', async () => {
  const { start, lead, readLatest, ran, world } = startEngine();
  await start();
  world.error = new AppError('NO_LEADER', { message: 'election' });
  await lead();
  expect(await readLatest()).toMatchObject({ state: 'running', detail: 'election' });
  world.error = new AppError('NOT_FOUND', { message: 'gone' });
  await lead().then(lead);
  expect(await readLatest()).toMatchObject({ state: 'failed', failure: { code: 'NOT_FOUND' } });
  expect(ran).toEqual(['work', 'work', 'undo']);
});

it('never runs, resumes or waits for an operation of an earlier generation', async () => {
  const { id } = await startEngine().start('old');
  const { api, lead, ran, start } = startEngine({}, 2);
  await lead();
  expect(ran).toEqual([]);
  expect(await api.list(asAdmin().actor, signal)).toMatchObject([{ id, state: 'interrupted', canCancel: false }]);
  await expect(api.resume({ id, allowDowntime: false }, asAdmin())).rejects.toMatchObject({ code: 'CONFLICT' });
  await start('new');
});

it('lets only the role and the scope of its kind change an operation', async () => {
  const { api, start } = startEngine();
  const { id } = await start();
  const admin = asAdmin();
  for (const actor of [
    { ...admin.actor, role: 'operator' } as const,
    { ...admin.actor, scopes: ['cluster'] } as const,
  ]) {
    await expect(api.cancel(id, { ...admin, actor })).rejects.toThrow(/requires the role admin|beyond its scopes/);
    await expect(api.start({ kind: 'test', input: {} }, { ...admin, actor })).rejects.toThrow(
      /requires the role admin|beyond its scopes/,
    );
    expect(await api.list(actor, signal)).toMatchObject([{ canCancel: false }]);
  }
  expect(await api.list({ ...admin.actor, scopes: ['vms'] }, signal)).toEqual([]);
});

it('keeps ten results of a kind, and returns the result for a late retry', async () => {
  const { api, start, lead } = startEngine();
  for (let count = 1; count <= 12; count += 1) {
    await api.cancel((await start(String(count))).id, asAdmin());
    await lead().then(lead);
  }
  expect(await api.list(asAdmin().actor, signal)).toHaveLength(10);
  expect(await start('11')).toMatchObject({ state: 'canceled' });
});
