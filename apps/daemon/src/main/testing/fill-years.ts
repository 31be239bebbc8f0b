/**
 * A program for the benchmark: writes into the etcd of one replica what years of use leave there, with the product's own codecs and its own queue, in
 * transactions no larger than its own. Its one argument is a `Wish` as JSON. Nothing of the product imports it.
 */
import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { sealEntry } from '@quorate/core/audit/chain';
import { isAppError } from '@quorate/core/errors/app-error';
import { EventSchema } from '@quorate/core/events/event';
import { formatTokenId, TOKEN_ID_BYTES } from '@quorate/core/join/token';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { systemClock } from '@quorate/kit/clock';
import { createEventId, randomHex } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { z } from 'zod';
import { apiTokenCodec } from '../../modules/access/api-tokens/store';
import { sessionCodec } from '../../modules/access/sessions/store';
import { newCredentials, newUserId } from '../../modules/access/users/new-user';
import { credentialsCodec, idCodec, userCodec } from '../../modules/access/users/store';
import { anyKind } from '../../modules/jobs/job-kind';
import { createJobsEngine } from '../../modules/jobs/queue/engine';
import { createQueuesReader } from '../../modules/jobs/store/read-store';
import { createAuditStore, entryCodec, headCodec, sha256Hex } from '../../platform/audit/store';
import { createEventsStore } from '../../platform/events/store';
import { keys } from '../../platform/store/keys';

const count = z.number().int().nonnegative();
/** `people`: so many users, and as many sessions and API tokens. `bytes`: what the database is filled up to with keys of somebody else. */
const WishSchema = z.object({
  url: z.string(),
  pkiDir: z.string(),
  people: count,
  audit: count,
  events: count,
  jobsOver: count,
  bytes: count,
});

const DAY_MS = 86_400_000;
const CALL = { timeoutMs: 60_000 };
/** What an event takes in the database, about. */
const EVENT_BYTES = 400;
const FOREIGN = { bytes: 30_000, together: 4 };

const put = (key: string, value: Uint8Array, lease?: bigint): Op => ({
  kind: 'put',
  key,
  value,
  ...(lease === undefined ? {} : { lease }),
});

/** On a busy machine etcd gives up on a write now and then; none of these does harm when it is applied twice. */
const patiently = async <T>(send: () => Promise<T>, tries = 20): Promise<T> => {
  try {
    return await send();
  } catch (error) {
    if (tries === 1 || !isAppError(error) || !['TIMEOUT', 'NO_LEADER', 'ETCD_UNAVAILABLE'].includes(error.code))
      throw error;
    await systemClock.sleep(500, new AbortController().signal);
    return patiently(send, tries - 1);
  }
};

/** One transaction for each `together` of `total` things, `atOnce` of them under way. */
const write = async (
  etcd: EtcdClient,
  { total, together, atOnce }: Record<'total' | 'together' | 'atOnce', number>,
  opsOf: (at: number) => Promise<Op[]> | Op[],
) => {
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < total) {
      const from = next;
      next += together;
      const ops = await Promise.all(
        Array.from({ length: Math.min(together, total - from) }, (_, at) => opsOf(from + at)),
      );
      await patiently(() => etcd.txn({ compares: [], then: ops.flat() }, CALL));
    }
  };
  await Promise.all(Array.from({ length: atOnce }, writer));
};

/** Each session and each token on a lease of its own, as the product has them. */
const fillPeople = (etcd: EtcdClient, total: number): Promise<void> =>
  write(etcd, { total, together: 20, atOnce: 4 }, async (at) => {
    const nowMs = Date.now();
    const id = newUserId(randomBytes(32));
    const userName = `person-${at}`;
    const createdAtMs = nowMs - at * 30_000;
    const sessionId = formatTokenId(randomBytes(TOKEN_ID_BYTES));
    const tokenId = formatTokenId(randomBytes(TOKEN_ID_BYTES));
    const grant = (days: number) => patiently(() => etcd.leaseGrant(days * 86_400, CALL));
    const [week, year] = await Promise.all([grant(7), grant(365)]);
    const made = { v: 1, role: 'operator', createdAtMs, createdBy: 'admin' } as const;
    const from = `10.1.${at % 250}.7`;
    const password = `$scrypt$ln=17,r=8,p=1$${randomHex(11)}$${randomHex(21)}`;
    const agent = 'Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0';
    const used = { v: 1, sha256: randomHex(32), createdAtMs, lastUsedAtMs: nowMs } as const;
    const session = {
      ...used,
      id: sessionId,
      userId: id,
      epoch: 1,
      expiresAtMs: createdAtMs + 7 * DAY_MS,
      from,
      agent,
      method: 'password',
    } as const;
    const token = {
      ...made,
      ...used,
      id: tokenId,
      name: `tool-${at}`,
      scopes: null,
      ownerId: id,
      revokedAtMs: null,
      lastUsedFrom: from,
    };
    return [
      put(
        keys.user(id),
        userCodec.encode({ ...made, id, userName, displayName: `Person ${at}`, isDisabled: false, oidcSubject: null }),
      ),
      put(keys.userName(userName), idCodec.encode({ v: 1, id })),
      put(keys.credentials(id), credentialsCodec.encode(newCredentials(id, { password, mustChange: false }))),
      put(keys.session(sessionId), sessionCodec.encode(session), week),
      put(keys.apiToken(tokenId), apiTokenCodec.encode({ ...token, expiresAtMs: createdAtMs + 358 * DAY_MS }), year),
    ];
  });

/** One chain, behind the entries that there are; nobody else may change anything meanwhile. */
const fillAudit = async (etcd: EtcdClient, total: number): Promise<void> => {
  const store = createAuditStore(etcd);
  await store.settleOwed();
  let head = (await store.head()) ?? { seq: 0, hash: '0'.repeat(64) };
  await write(etcd, { total, together: 100, atOnce: 4 }, (at) => {
    const name = `person-${at % 1_000}`;
    const target = randomHex(5);
    const after = JSON.stringify({
      id: target,
      name: `tool-${at}`,
      role: 'operator',
      scopes: null,
      state: 'active',
      createdBy: name,
    });
    const what = {
      action: 'access.apiTokens.create',
      target,
      input: `{"name":"tool-${at}","role":"operator"}`,
      before: null,
      after,
      code: null,
    };
    const who = {
      actor: { kind: 'session', name, id: randomHex(8), role: 'operator' },
      from: '10.1.0.7',
      replica: 'quorate-0',
    } as const;
    const when = {
      at: new Date(Date.now() - (1 - at / total) * 390 * DAY_MS).toISOString(),
      seq: head.seq + 1,
      prevHash: head.hash,
    };
    const entry = sealEntry({ v: 1, ...what, ...who, ...when, result: 'done', requestId: randomHex(16) }, sha256Hex);
    head = entry;
    return [put(keys.auditEntry(entry.seq), entryCodec.encode(entry))];
  });
  await etcd.txn(
    { compares: [], then: [put(keys.auditHead, headCodec.encode({ v: 1, seq: head.seq, hash: head.hash }))] },
    CALL,
  );
};

/** Taken in and run by the queue itself, hour by hour of the last week on a clock that is put forward; one in fifty fails. */
const fillJobs = async (etcd: EtcdClient, total: number): Promise<void> => {
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const replica = 'past';
  const hours = Math.min(160, Math.ceil(total / 100));
  let hoursAgo = hours;
  const clock = { ...systemClock, now: () => Date.now() - hoursAgo * 3_600_000 };
  const run = async ({ order }: { order: number }) =>
    order % 50 === 49 ? Promise.reject(new Error('the printer is on fire')) : null;
  const kinds = [
    anyKind({ kind: 'invoice.print', schema: z.object({ order: z.number(), customer: z.string() }), run }),
  ];
  const engine = createJobsEngine(
    { etcd, clock, logger: silentLogger, random: Math.random, signal: over.signal },
    { replica, concurrency: 500, ttlSeconds: 60, kinds },
  );
  const queueId = await engine.queueId('invoices', { replica });
  const queuesNow = createQueuesReader(etcd);
  const ended = async () =>
    (await patiently(() => queuesNow(over.signal))).reduce(
      (sum, one) => sum + (one.queueId === queueId ? one.counts.succeeded + one.counts.failed : 0),
      0,
    );
  const working = engine.work(openPass(stop.signal));
  const common = { v: 1, kind: 'invoice.print', queue: 'invoices', createdBy: 'shop', attempts: 0, replica } as const;
  const retry = { attempts: 1, first: 1_000, factor: 2, cap: 1_000 };
  for (let made = 0; made < total; hoursAgo -= 1) {
    const writes: Promise<unknown>[] = [];
    for (const until = made + Math.ceil((total - made) / hoursAgo); made < until; ) {
      const orders = Array.from({ length: Math.min(100, until - made) }, (_, at) => made + at);
      const records = orders.map((order) => ({
        ...common,
        retry,
        createdAtMs: clock.now(),
        payload: { order, customer: randomHex(8) },
      }));
      writes.push(engine.enqueuer.enqueue(records.map((record) => ({ queueId, priority: 5, record }))));
      made += orders.length;
    }
    await Promise.all(writes);
    while ((await ended()) < made) await systemClock.sleep(10, over.signal);
  }
  stop.abort();
  await working;
  over.abort();
};

const fillForeign = async (etcd: EtcdClient, upToBytes: number): Promise<void> => {
  // Each takes whole pages of the database.
  const total = Math.max(
    0,
    Math.ceil((upToBytes - Number((await etcd.status(CALL)).dbSizeBytes)) / (FOREIGN.bytes * 1.05)),
  );
  await write(etcd, { total, together: FOREIGN.together, atOnce: 8 }, (at) => [
    put(`/theirs/${String(at).padStart(8, '0')}`, randomBytes(FOREIGN.bytes)),
  ]);
};

/**
 * Last, and two in a transaction: etcd keeps up to 100,000 entries of its log in memory, reads them at each start and sends them to who joins. After years those are
 * small ones, not the ones that filled it in a minute.
 */
const fillEvents = (etcd: EtcdClient, total: number): Promise<void> => {
  const store = createEventsStore(etcd);
  const nowMs = Date.now();
  return write(etcd, { total, together: 2, atOnce: 200 }, async (at) => {
    const atMs = Math.floor(nowMs - 60_000 - (1 - at / total) * 29 * DAY_MS);
    const event = {
      v: 1,
      id: createEventId(atMs),
      type: 'token.created',
      event_src_id: `quorate-${at % 3}`,
      at: new Date(atMs).toISOString(),
    };
    return [
      await store.toPut(EventSchema.parse({ ...event, subject: randomHex(5), detail: `by person-${at % 1_000}` })),
    ];
  });
};

const wish = WishSchema.parse(JSON.parse(process.argv[2] ?? ''));
const [caPem = '', certPem = '', keyPem = ''] = ['client-ca.crt', 'client.crt', 'client.key'].map((file) =>
  readFileSync(join(wish.pkiDir, file), 'utf8'),
);
const done = (what: string): void =>
  void process.stdout.write(`${what} at ${Math.round(performance.now() / 1_000)} s; `);
const client = createEtcdClient({ url: wish.url, caPem, certPem, keyPem });
await Promise.all([fillAudit(client, wish.audit), fillPeople(client, wish.people)]);
done('people and the audit log');
await fillJobs(client, wish.jobsOver);
done('jobs');
await fillForeign(client, wish.bytes - wish.events * EVENT_BYTES);
done('foreign keys');
await fillEvents(client, wish.events);
done('events');
client.close();
