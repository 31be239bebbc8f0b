// Tests the release and the budget of idempotency records through the REST API of an in-process replica.

import { randomBytes, randomUUID } from 'node:crypto';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { formatGeneratedKey, RELEASE_KEYS_HEADER } from '@quorate/core/api/idempotency-keys';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../platform/store/keys';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.139.1';
/** Chosen keys get 1.5 MiB of this quota. */
const QUOTA_BYTES = 32 * 1024 * 1024;
const POLL = { timeout: 20_000, interval: 100 };
let replica: LocalReplica;
let token: string;
let otherToken: string;
let run: Awaited<ReturnType<typeof serve>>;

const serve = () => replica.serve({ etcd: { quota_backend_bytes: QUOTA_BYTES } });

const createToken = async (name: string): Promise<string> =>
  CreateApiTokenOutputSchema.parse(await replica.call('mutation', 'access.tokens.create', { name, role: 'admin' }))
    .plaintext;

beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  run = await serve();
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
  token = await createToken('first');
  otherToken = await createToken('second');
}, 60_000);
afterAll(() => replica?.remove());

type Body = { code?: string; isNew?: boolean; results?: { isNew?: boolean; error?: { code: string } }[] };

const send = async (route: string, body: object, headers: Record<string, string> = {}) => {
  const [method = '', path] = route.split(' ');
  const response = await fetch(`http://${ADDRESS}:8080/v1${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
  return { status: response.status, body: (await response.json()) as Body };
};
const JOB = { kind: 'mail.send', payload: {} };
const withKey = (key: string) => ({ 'idempotency-key': key });
const generateKey = (): string => formatGeneratedKey(Date.now(), randomBytes(16).toString('hex'));
const enqueue = (key: string) => send('POST /jobs', JOB, withKey(key));
const put = (name: string, key: string) => send(`PUT /kv/keys/${name}`, { value: 'a', ifVersion: 0 }, withKey(key));
const enqueueBatch = async (jobs: readonly object[], key: string) => {
  const { body } = await send('POST /jobs/batch', { jobs }, withKey(key));
  return body.results?.map(({ isNew, error }) => error?.code ?? isNew);
};
const release = (released: readonly string[], bearer = token) =>
  send('POST /jobs', JOB, { [RELEASE_KEYS_HEADER]: released.join(','), authorization: `Bearer ${bearer}` });

describe('releasing idempotency keys', () => {
  it('deletes all records of the generated keys of the caller, and no others', async () => {
    const batchKey = generateKey();
    const putKey = generateKey();
    const keptKey = generateKey();
    const jobs = [JOB, { ...JOB, uniqueKey: 'once' }];
    expect(await enqueueBatch(jobs, batchKey)).toEqual([true, true]);
    expect((await put('released', putKey)).status).toBe(200);
    await enqueue(keptKey);
    await enqueue('chosen');

    await release([keptKey], otherToken);
    await release(['chosen', batchKey, putKey]);
    // Without its stored response, the put runs again and finds that the key exists.
    await expect.poll(async () => (await put('released', putKey)).status, POLL).not.toBe(200);
    // A remaining record would reject other jobs under the same key.
    expect(
      await enqueueBatch(
        [
          { ...JOB, queue: 'other' },
          { ...JOB, uniqueKey: 'twice' },
        ],
        batchKey,
      ),
    ).toEqual([true, true]);
    expect([(await enqueue(keptKey)).body.isNew, (await enqueue('chosen')).body.isNew]).toEqual([false, false]);
  });
});

describe('a full budget for chosen keys', () => {
  it('rejects only new jobs and key-value changes with chosen keys', async () => {
    await enqueue('accepted-job');
    const accepted = await put('accepted', 'accepted-put');
    for (let index = 0; index < 14; index += 1)
      await runEtcdctl(replica, 'put', keys.storedResponse(`0${index}`), 'x'.repeat(120_000));
    // A new process measures at once. A running one waits the longer, the slower its last measurement was.
    await run.stop();
    await serve();

    const full = { status: 429, body: { code: 'IDEMPOTENCY_BUDGET_FULL' } };
    await expect.poll(() => enqueue(randomUUID()), POLL).toMatchObject(full);
    expect(await put('rejected', 'new-put')).toMatchObject(full);
    const jobs = [{ ...JOB, idempotencyKey: 'new-job' }, { ...JOB, idempotencyKey: 'accepted-job' }, JOB];
    expect(await enqueueBatch(jobs, generateKey())).toEqual(['IDEMPOTENCY_BUDGET_FULL', false, true]);

    expect((await enqueue('accepted-job')).body.isNew).toBe(false);
    expect(await put('accepted', 'accepted-put')).toEqual(accepted);
    expect((await enqueue(generateKey())).body.isNew).toBe(true);
    expect((await put('generated', generateKey())).status).toBe(200);
    expect((await send('POST /api-tokens', { name: 'third', role: 'viewer' }, withKey('new-token'))).status).toBe(201);
    const readStatus = async () => JSON.stringify(await replica.call('query', 'cluster.status', undefined));
    await expect.poll(readStatus, POLL).toContain('JOB_BUDGET_HIGH');
  }, 45_000);
});
