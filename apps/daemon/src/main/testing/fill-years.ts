/**
 * A benchmark program that fills one replica's etcd with the data that years of use would leave. It uses the daemon's
 * own codecs and job queue, and transactions no larger than the daemon's. Its only argument is JSON that matches
 * `FillOptionsSchema`. Production code does not import this file.
 */

import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isAppError } from '@quorate/core/errors/app-error';
import { EventSchema } from '@quorate/core/events/event';
import { formatTokenId, TOKEN_ID_BYTES } from '@quorate/core/join/token';
import { DAY_MS } from '@quorate/core/units';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { systemClock } from '@quorate/kit/clock';
import { createEventId, randomHex } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import * as z from 'zod';
import { apiTokenCodec } from '../../modules/access/definitions/api-token';
import { sessionCodec } from '../../modules/access/definitions/session';
import { credentialsCodec, idCodec, userCodec } from '../../modules/access/definitions/user';
import { newCredentials, newUserId } from '../../modules/access/users/new-user';
import { defineJobKind } from '../../modules/jobs/job-kind';
import { createJobsEngine } from '../../modules/jobs/queue/engine';
import { createQueuesReader } from '../../modules/jobs/store/read-store';
import { EMPTY_HEAD, linkEntries } from '../../platform/audit/appender';
import { entryCodec, headCodec } from '../../platform/audit/records';
import { createAuditStore } from '../../platform/audit/store';
import { createEventsStore } from '../../platform/events/store';
import { keys, keysForAudit } from '../../platform/store/keys';

const count = z.number().int().nonnegative();
/**
 * `people` is the number of users, each with one session and one API token. `jobsOver` is the number of finished jobs.
 * `bytes` is the database size to reach by adding keys that do not belong to Quorate.
 */
const FillOptionsSchema = z.object({
  url: z.string(),
  pkiDir: z.string(),
  people: count,
  audit: count,
  events: count,
  jobsOver: count,
  bytes: count,
});

const CALL_OPTIONS = { timeoutMs: 60_000 };
/** The approximate size of one event in the database. */
const EVENT_BYTES = 400;
const FOREIGN_VALUES = { bytes: 30_000, batchSize: 4 };

const put = (key: string, value: Uint8Array, lease?: bigint): Op => ({
  kind: 'put',
  key,
  value,
  ...(lease === undefined ? {} : { lease }),
});

/** Retries a request, because etcd occasionally times out on a busy host. All requests here are safe to apply twice. */
const withRetries = async <T>(send: () => Promise<T>, attemptsLeft = 20): Promise<T> => {
  try {
    return await send();
  } catch (error) {
    if (attemptsLeft === 1 || !isAppError(error) || !['TIMEOUT', 'NO_LEADER', 'ETCD_UNAVAILABLE'].includes(error.code))
      throw error;
    await systemClock.sleep(500, new AbortController().signal);
    return withRetries(send, attemptsLeft - 1);
  }
};

/** Writes `total` items in transactions of `batchSize` items, with `concurrency` transactions in flight. */
const writeInBatches = async (
  etcd: EtcdClient,
  { total, batchSize, concurrency }: { total: number; batchSize: number; concurrency: number },
  buildOps: (index: number) => Promise<Op[]> | Op[],
) => {
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < total) {
      const from = next;
      next += batchSize;
      const ops = await Promise.all(
        Array.from({ length: Math.min(batchSize, total - from) }, (_, index) => buildOps(from + index)),
      );
      await withRetries(() => etcd.txn({ compares: [], then: ops.flat() }, CALL_OPTIONS));
    }
  };
  await Promise.all(Array.from({ length: concurrency }, writer));
};

/** Creates users. Each session and each API token has its own lease, as in production. */
const fillUsers = (etcd: EtcdClient, total: number): Promise<void> =>
  writeInBatches(etcd, { total, batchSize: 20, concurrency: 4 }, async (index) => {
    const nowMs = Date.now();
    const id = newUserId(randomBytes(32));
    const userName = `person-${index}`;
    const createdAtMs = nowMs - index * 30_000;
    const sessionId = formatTokenId(randomBytes(TOKEN_ID_BYTES));
    const tokenId = formatTokenId(randomBytes(TOKEN_ID_BYTES));
    const grant = (days: number) => withRetries(() => etcd.leaseGrant(days * 86_400, CALL_OPTIONS));
    const [weekLease, yearLease] = await Promise.all([grant(7), grant(365)]);
    const commonFields = { v: 1, role: 'operator', createdAtMs, createdBy: 'admin' } as const;
    const from = `10.1.${index % 250}.7`;
    const password = `$scrypt$ln=17,r=8,p=1$${randomHex(11)}$${randomHex(21)}`;
    const agent = 'Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0';
    const usageFields = { v: 1, sha256: randomHex(32), createdAtMs, lastUsedAtMs: nowMs } as const;
    const session = {
      ...usageFields,
      id: sessionId,
      userId: id,
      epoch: 1,
      expiresAtMs: createdAtMs + 7 * DAY_MS,
      from,
      agent,
      method: 'password',
    } as const;
    const token = {
      ...commonFields,
      ...usageFields,
      id: tokenId,
      name: `tool-${index}`,
      scopes: null,
      ownerId: id,
      revokedAtMs: null,
      lastUsedFrom: from,
    };
    return [
      put(
        keys.user(id),
        userCodec.encode({
          ...commonFields,
          id,
          userName,
          displayName: `Person ${index}`,
          isDisabled: false,
          oidcSubject: null,
        }),
      ),
      put(keys.userName(userName), idCodec.encode({ v: 1, id })),
      put(keys.credentials(id), credentialsCodec.encode(newCredentials(id, { password, mustChange: false }))),
      put(keys.session(sessionId), sessionCodec.encode(session), weekLease),
      put(
        keys.apiToken(tokenId),
        apiTokenCodec.encode({ ...token, expiresAtMs: createdAtMs + 358 * DAY_MS }),
        yearLease,
      ),
    ];
  });

/** Appends entries to the audit log's hash chain. Nothing else may write to the cluster in the meantime. */
const fillAudit = async (etcd: EtcdClient, total: number): Promise<void> => {
  const store = createAuditStore(etcd);
  await store.chainPending();
  let head = (await store.head()) ?? EMPTY_HEAD;
  await writeInBatches(etcd, { total, batchSize: 100, concurrency: 4 }, (index) => {
    const name = `person-${index % 1_000}`;
    const target = randomHex(5);
    const after = JSON.stringify({
      id: target,
      name: `tool-${index}`,
      role: 'operator',
      scopes: null,
      state: 'active',
      createdBy: name,
    });
    const operation = {
      action: 'access.apiTokens.create',
      target,
      input: `{"name":"tool-${index}","role":"operator"}`,
      before: null,
      after,
      code: null,
    };
    const origin = {
      actor: { kind: 'session', name, id: randomHex(8), role: 'operator' },
      from: '10.1.0.7',
      replica: 'quorate-0',
    } as const;
    const at = new Date(Date.now() - (1 - index / total) * 390 * DAY_MS).toISOString();
    const draft = { ...operation, ...origin, at, result: 'done' as const, requestId: randomHex(16) };
    const entries = linkEntries(head, [draft], 'security');
    head = entries.at(-1) ?? head;
    return entries.map((entry) => put(keysForAudit('security').entry(entry.seq), entryCodec.encode(entry)));
  });
  const { seq, hash, totalBytes } = head;
  await etcd.txn(
    { compares: [], then: [put(keysForAudit('security').head, headCodec.encode({ v: 1, seq, hash, totalBytes }))] },
    CALL_OPTIONS,
  );
};

/**
 * Enqueues and runs jobs with the real queue, on a clock that advances through the last week hour by hour. One job in
 * fifty fails.
 */
const fillJobs = async (etcd: EtcdClient, total: number): Promise<void> => {
  const engineLifetime = new AbortController();
  const stopWorker = new AbortController();
  setMaxListeners(0, engineLifetime.signal);
  const replica = 'past';
  const hours = Math.min(160, Math.ceil(total / 100));
  let hoursAgo = hours;
  const clock = { ...systemClock, now: () => Date.now() - hoursAgo * 3_600_000 };
  const run = async ({ order }: { order: number }) =>
    order % 50 === 49 ? Promise.reject(new Error('the printer is on fire')) : null;
  const kinds = [
    defineJobKind({ kind: 'invoice.print', schema: z.object({ order: z.number(), customer: z.string() }), run }),
  ];
  const engine = createJobsEngine(
    { etcd, clock, logger: silentLogger, random: Math.random, signal: engineLifetime.signal },
    { replica, concurrency: 500, ttlSeconds: 60, kinds },
  );
  const queueId = await engine.queueId('invoices', { replica });
  const readQueues = createQueuesReader(etcd);
  const countFinished = async () =>
    (await withRetries(() => readQueues(engineLifetime.signal))).reduce(
      (sum, queue) => sum + (queue.queueId === queueId ? queue.counts.succeeded + queue.counts.failed : 0),
      0,
    );
  const worker = engine.work(createTestPass(stopWorker.signal));
  const common = { v: 1, kind: 'invoice.print', queue: 'invoices', createdBy: 'shop', attempts: 0, replica } as const;
  const retry = { attempts: 1, first: 1_000, factor: 2, cap: 1_000 };
  for (let created = 0; created < total; hoursAgo -= 1) {
    const writes: Promise<unknown>[] = [];
    for (const hourEnd = created + Math.ceil((total - created) / hoursAgo); created < hourEnd;) {
      const orders = Array.from({ length: Math.min(100, hourEnd - created) }, (_, index) => created + index);
      const records = orders.map((order) => ({
        ...common,
        retry,
        createdAtMs: clock.now(),
        payload: { order, customer: randomHex(8) },
      }));
      writes.push(engine.enqueuer.enqueue(records.map((record) => ({ queueId, priority: 5, record }))));
      created += orders.length;
    }
    await Promise.all(writes);
    while ((await countFinished()) < created) await systemClock.sleep(10, engineLifetime.signal);
  }
  stopWorker.abort();
  await worker;
  engineLifetime.abort();
};

const fillForeign = async (etcd: EtcdClient, upToBytes: number): Promise<void> => {
  // Each value occupies whole database pages, which adds about 5%.
  const total = Math.max(
    0,
    Math.ceil((upToBytes - Number((await etcd.status(CALL_OPTIONS)).dbSizeBytes)) / (FOREIGN_VALUES.bytes * 1.05)),
  );
  await writeInBatches(etcd, { total, batchSize: FOREIGN_VALUES.batchSize, concurrency: 8 }, (index) => [
    put(`/theirs/${String(index).padStart(8, '0')}`, randomBytes(FOREIGN_VALUES.bytes)),
  ]);
};

/**
 * Creates events. This runs last and writes only two events per transaction, to leave a realistic Raft log. etcd keeps
 * its latest log entries in memory, reads them at each start and sends them to lagging members. After years of use,
 * those entries are small, unlike the bulk writes of the other steps.
 */
const fillEvents = (etcd: EtcdClient, total: number): Promise<void> => {
  const store = createEventsStore(etcd);
  const nowMs = Date.now();
  return writeInBatches(etcd, { total, batchSize: 2, concurrency: 200 }, async (index) => {
    const atMs = Math.floor(nowMs - 60_000 - (1 - index / total) * 29 * DAY_MS);
    const event = {
      v: 1,
      id: createEventId(atMs),
      type: 'token.created',
      event_src_id: `quorate-${index % 3}`,
      at: new Date(atMs).toISOString(),
    };
    return [
      await store.toPut(EventSchema.parse({ ...event, subject: randomHex(5), detail: `by person-${index % 1_000}` })),
    ];
  });
};

const options = FillOptionsSchema.parse(JSON.parse(process.argv[2] ?? ''));
const [caPem = '', certPem = '', keyPem = ''] = ['client-ca.crt', 'client.crt', 'client.key'].map((file) =>
  readFileSync(join(options.pkiDir, file), 'utf8'),
);
const reportProgress = (step: string): void =>
  void process.stdout.write(`${step} at ${Math.round(performance.now() / 1_000)} s; `);
const client = createEtcdClient({ url: options.url, caPem, certPem, keyPem });
await Promise.all([fillAudit(client, options.audit), fillUsers(client, options.people)]);
reportProgress('users and the audit log');
await fillJobs(client, options.jobsOver);
reportProgress('jobs');
await fillForeign(client, options.bytes - options.events * EVENT_BYTES);
reportProgress('foreign keys');
await fillEvents(client, options.events);
reportProgress('events');
client.close();
