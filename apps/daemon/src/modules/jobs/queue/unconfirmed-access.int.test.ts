/** Tests that an enqueue request changes nothing if the access with which it was authorized has been revoked. */
import { AppError } from '@quorate/core/errors/app-error';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { fromTrpcError } from '../../../platform/rpc/trpc-error';
import { countCommits, startApiReplica } from '../testing/api-replica';

const JOB = { kind: 'mail.send' };
const TOKEN_KEY = '/test/token';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.46.31' });
});
beforeEach(() => server.clear());
afterAll(() => server?.stop());

/** Starts a replica that knows the class of `JOB`, and whose callers depend on `TOKEN_KEY`. */
const start = async () => {
  const { api, state } = await startApiReplica(server, { hasWorker: false });
  await api.jobs.enqueue(JOB);
  const confirm = vi.fn(async () => undefined);
  state.unconfirmedAccess = { compares: [{ kind: 'mod-revision', key: TOKEN_KEY, equals: 0n }], confirm };
  const changeToken = () =>
    server.client.txn({ compares: [], then: [{ kind: 'put', key: TOKEN_KEY, value: Buffer.from('changed') }] });
  return { api, confirm, changeToken };
};

it('reads the access records only after they have changed', async () => {
  const { api, confirm, changeToken } = await start();
  const enqueueThree = () => Promise.all([api.jobs.enqueue(JOB), api.jobs.enqueueBatch({ jobs: [JOB, JOB] })]);
  await enqueueThree();
  expect(confirm).toHaveBeenCalledTimes(0);
  await changeToken();
  await enqueueThree();
  expect(confirm).toHaveBeenCalledTimes(2);
  expect((await api.jobs.queues()).queues[0]?.counts).toMatchObject({ queued: 7 });
});

it.each([
  ['a known class', {}],
  ['a unique key', { uniqueKey: 'a' }],
  ['a delay', { delay: '1h' }],
  ['a new queue', { queue: 'other' }],
])('writes nothing for a revoked caller whose job has %s', async (_, fields) => {
  const { api, confirm, changeToken } = await start();
  await changeToken();
  confirm.mockRejectedValue(new AppError('UNAUTHENTICATED', { message: 'the token was revoked' }));
  const job = { ...JOB, ...fields };
  const commits = await countCommits(server, async () => {
    const batches = [[job, job], [{ ...job, idempotencyKey: 'own' }]].map((jobs) => api.jobs.enqueueBatch({ jobs }));
    const errors = await Promise.all([api.jobs.enqueue(job), ...batches].map((call) => call.catch(fromTrpcError)));
    expect(errors).toMatchObject(errors.map(() => ({ code: 'UNAUTHENTICATED' })));
  });
  expect(commits).toBe(0);
});
