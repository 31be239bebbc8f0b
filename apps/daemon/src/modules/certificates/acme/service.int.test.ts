// Tests the coordination of ACME orders with a real etcd and a fake client. The drill `acme` uses certbot.

import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AcmeSettingsSchema } from '@quorate/core/api/acme';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { createExternalGate } from '@quorate/kit/external-gate';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { createSecretCipher } from '@quorate/pki/secret-cipher';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { type AcmeClient, createCertbot } from './certbot';
import type { AcmeOrder } from './certbot-options';
import type { AcmeLoopsContext } from './loops';
import { loadServedCertificate } from './served-certificate';
import { createAcmeService } from './service';
import { createUploadService } from './upload';

const POLL = { timeout: 20_000 };
const SECRET = 'the-dns-secret';
const DNS = { provider: 'rfc2136', server: '192.0.2.53', keyName: 'acme' };
const key = { keyId: 'k', cipher: createSecretCipher(randomBytes(32)), deriveKey: () => Buffer.alloc(32) };

let server: ServiceEtcd;
let dir: string;
let stopped: AbortController;
let orders: AcmeOrder[];
beforeAll(async () => {
  server = await startServiceEtcd();
  dir = await mkdtemp(join(tmpdir(), 'quorate-acme-'));
});
afterAll(() => Promise.all([server.stop(), rm(dir, { recursive: true, force: true })]));
beforeEach(async () => {
  stopped = new AbortController();
  orders = [];
  const then = [keys.acmeSettings, keys.acmeState, keys.acmeLock, keys.acmeUploaded].map((name) => ({
    kind: 'delete' as const,
    key: name,
  }));
  await server.client.txn({ compares: [], then });
});
afterEach(() => stopped.abort());

const issue: AcmeClient['issue'] = async (order) => {
  orders.push(order);
  return createPair(order.settings.domains);
};

const createPair = async (hosts: string[]) => {
  const ca = await createClusterCa({ now: Date.now });
  return createLeaf(ca, {
    kind: 'server',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'n',
    hosts,
  });
};

/** Starts the service of one replica. Its loops tick a hundred times faster than usual. */
const startReplica = async (
  client: Partial<AcmeClient> = {},
  { isSuspended = false, etcd = server.client, clockOffsetMs = 0, onSleep = (_ms: number): unknown => null } = {},
) => {
  const gate = createExternalGate();
  gate.set(!isSuspended);
  const served = loadServedCertificate({ clusterKey: () => key, pkiDir: await mkdtemp(join(dir, 'pki-')) });
  const sleep: typeof systemClock.sleep = (ms, signal) => {
    onSleep(ms);
    return systemClock.sleep(ms / 100, signal);
  };
  const context: AcmeLoopsContext = {
    acmeCertificate: served,
    clock: { ...systemClock, sleep, now: () => Date.now() + clockOffsetMs } as AcmeLoopsContext['clock'],
    clusterKey: () => key,
    config: ConfigSchema.parse({}),
    etcd,
    events: { record: () => undefined },
    gate,
    logger: silentLogger,
    observer: { changes: createFeed(0) },
    self: () => ({ memberId: '1', name: 'n1', replicaUrl: '', publicUrl: null }),
    signal: stopped.signal,
  };
  const register = async () => ({ thumbprint: 't', data: 'account' });
  const service = createAcmeService(context, {
    requireInstalled: async () => undefined,
    register,
    issue,
    readRenewalInfo: async () => null,
    ...client,
  });
  service.follow();
  const set = (domain: string, dns: object = { ...DNS, secret: SECRET }) =>
    service.set(AcmeSettingsSchema.parse({ domains: [domain], acceptTerms: true, dns }), mutation());
  const uploads = createUploadService(context, {
    open: () => ({ parse: async ({ parse }, input) => parse(input), pause: async () => undefined }),
  });
  const upload = async (domain: string, conditions: object = {}) => {
    const { certPem, keyPem } = await createPair([domain]);
    return uploads.set({ files: [btoa(certPem), btoa(keyPem)], ...conditions }, mutation());
  };
  return {
    service,
    served,
    uploads,
    upload,
    gate,
    set,
    getPhase: async () => (await service.get(stopped.signal)).phase,
  };
};

const mutation = (seed = randomBytes(32)) => ({
  actor: { name: 'ada' },
  audit: { change: () => undefined },
  idempotency: { seed: () => seed, isRetry: false },
  signal: stopped.signal,
});

it('orders once for three replicas, and not again for a retried renewal', async () => {
  const [first, ...others] = await Promise.all([startReplica(), startReplica(), startReplica()]);
  await first.set('a.example.net');
  for (const { served } of others) await expect.poll(() => served.select('a.example.net'), POLL).not.toBeNull();
  expect(first.served.select('b.example.net')).toBeNull();
  expect(orders).toHaveLength(1);
  const renewal = mutation();
  await first.service.renew(renewal);
  await expect.poll(first.getPhase, POLL).toBe('valid');
  expect((await first.service.renew(renewal)).phase).toBe('valid');
  expect(orders).toHaveLength(2);
});

it('replaces a certificate that the CA wants renewed, but not its successor too', async () => {
  const queried = new Set<string>();
  const replica = await startReplica({
    readRenewalInfo: async ({ certPem }) => {
      queried.add(certPem);
      return { renewAtMs: 1 };
    },
  });
  await replica.set('a.example.net');
  await expect.poll(() => queried.size, POLL).toBe(2);
  const readDays = async () => {
    const { nextOrderAt } = await replica.service.get(stopped.signal);
    return Math.round((Date.parse(nextOrderAt ?? '') - Date.now()) / 86_400_000);
  };
  await expect.poll(readDays, POLL).toBe(2);
  expect(orders).toHaveLength(2);
});

it('orders nothing while the cluster is suspended', async () => {
  const replica = await startReplica({}, { isSuspended: true });
  await replica.set('a.example.net');
  await expect(replica.service.renew(mutation())).rejects.toMatchObject({ code: 'CLONE_SUSPENDED' });
  const active = await startReplica(
    { issue: (order, ...rest) => issue({ ...order, secrets: { dns: 'active', eab: null } }, ...rest) },
    { isSuspended: true },
  );
  await expect.poll(active.served.health, POLL).not.toBeNull();
  expect(await replica.getPhase()).toBe('suspended');
  active.gate.set(true);
  await expect.poll(replica.getPhase, POLL).toBe('valid');
  expect(orders.map(({ secrets }) => secrets.dns)).toEqual(['active']);
});

it('stops an order when the settings change, and does not store its result', async () => {
  const replica = await startReplica({
    issue: async (order, account, pass) => {
      const pair = await issue(order, account, pass);
      if (order.settings.domains[0] === 'slow.example.net') await untilAborted(pass);
      return pair;
    },
  });
  await replica.set('slow.example.net');
  await expect.poll(() => orders.length, POLL).toBe(1);
  expect(await replica.getPhase()).toBe('ordering');
  await replica.set('b.example.net');
  await expect.poll(replica.getPhase, POLL).toBe('valid');
  expect((await replica.service.get(stopped.signal)).certificate?.hosts).toEqual(['b.example.net']);
});

it('counts failed orders, and reports them until an order succeeds', async () => {
  let isBroken = true;
  const failure = new AppError('ACME_ORDER_FAILED', { message: 'no TXT record' });
  const replica = await startReplica({ issue: (...args) => (isBroken ? Promise.reject(failure) : issue(...args)) });
  await replica.set('a.example.net');
  await expect.poll(replica.getPhase, POLL).toBe('failed');
  await replica.service.renew(mutation());
  await expect
    .poll(() => replica.served.health()?.failure, POLL)
    .toMatchObject({ message: 'no TXT record', attempts: 2 });
  isBroken = false;
  await replica.service.renew(mutation());
  await expect.poll(() => replica.served.health()?.failure, POLL).toBeNull();
});

it('retries a failed order when the same settings are saved again', async () => {
  let isBroken = true;
  const failure = new AppError('ACME_ORDER_FAILED', { message: 'no TXT record' });
  const replica = await startReplica({ issue: (...args) => (isBroken ? Promise.reject(failure) : issue(...args)) });
  await replica.set('a.example.net');
  await expect.poll(replica.getPhase, POLL).toBe('failed');
  isBroken = false;
  expect((await replica.set('a.example.net')).phase).not.toBe('failed');
  await expect.poll(replica.getPhase, POLL).toBe('valid');
  await replica.set('a.example.net');
  expect([await replica.getPhase(), orders.length]).toEqual(['valid', 1]);
});

it('backs off after three orders were interrupted', async () => {
  const replica = await startReplica({
    issue: async (order, account, pass) => {
      const pair = await issue(order, account, pass);
      replica.gate.set(false);
      replica.gate.set(true);
      return pair;
    },
  });
  await replica.set('a.example.net');
  await expect.poll(replica.getPhase, POLL).toBe('failed');
  expect(orders).toHaveLength(3);
});

it('keeps an issued certificate while etcd is briefly unavailable', async () => {
  let failures = 0;
  const range: typeof server.client.range = (request, options) =>
    !request.serializable && failures-- > 0
      ? Promise.reject(new Error('no leader'))
      : server.client.range(request, options);
  const replica = await startReplica(
    {
      issue: async (...args) => {
        const pair = await issue(...args);
        failures = 2;
        return pair;
      },
    },
    { etcd: { ...server.client, range } },
  );
  await replica.set('a.example.net').catch(() => undefined);
  await expect.poll(() => replica.served.select('a.example.net'), POLL).not.toBeNull();
  expect(orders).toHaveLength(1);
});

it('does not retry continuously while the clocks of the replicas disagree', async () => {
  let attempts = 0;
  let ticks = 0;
  const fail = async () => {
    attempts += 1;
    throw new AppError('ACME_ORDER_FAILED', { message: 'no TXT record' });
  };
  const onSleep = (ms: number) => ms > 1_000 && ticks++;
  await startReplica({ issue: fail }, { clockOffsetMs: 86_400_000, onSleep });
  await (await startReplica({ issue: fail })).set('a.example.net');
  await expect.poll(() => attempts, POLL).toBeGreaterThanOrEqual(2);
  ticks = 0;
  await expect.poll(() => ticks, POLL).toBeGreaterThan(20);
  expect(attempts).toBe(2);
});

it('keeps an omitted secret only for the same name server', async () => {
  const replica = await startReplica();
  await replica.set('a.example.net');
  await expect(replica.set('a.example.net', { ...DNS, server: '203.0.113.1' })).rejects.toThrow(/secret is required/);
  await replica.set('b.example.net', DNS);
  await expect.poll(replica.getPhase, POLL).toBe('valid');
  expect(orders.at(-1)?.secrets.dns).toBe(SECRET);
});

it('leaves the order to another replica if certbot is missing, and reports that', async () => {
  const { requireInstalled } = createCertbot({ workDir: join(dir, 'work'), searchPath: dir, proxySettings: DIRECT });
  const without = await startReplica({ requireInstalled, issue: () => Promise.reject(new Error('not installed')) });
  await expect(without.set('a.example.net')).rejects.toMatchObject({ code: 'ACME_CLIENT_MISSING' });
  await (await startReplica()).set('a.example.net');
  await expect.poll(() => without.served.select('a.example.net'), POLL).not.toBeNull();
  await expect
    .poll(() => without.served.health()?.problems, POLL)
    .toMatchObject([{ message: 'certbot is not installed' }]);
});

it('reports unreadable settings, and keeps serving the certificate', async () => {
  const replica = await startReplica();
  await replica.set('a.example.net');
  await expect.poll(replica.getPhase, POLL).toBe('valid');
  await server.client.txn({ compares: [], then: [{ kind: 'put', key: keys.acmeSettings, value: Buffer.from('{') }] });
  await expect.poll(() => replica.served.health()?.problems[0]?.message, POLL).toMatch(/unreadable/);
  expect(replica.served.select('a.example.net')).not.toBeNull();
});

it('accepts either ACME or an upload, and serves both on other replicas', async () => {
  const [first, { served }] = await Promise.all([startReplica(), startReplica()]);
  await first.upload('u.example.net');
  await expect(first.set('a.example.net')).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect.poll(served.describe, POLL).toMatchObject({ use: 'uploaded', isRenewed: false });
  expect(served.listUploaded()).toHaveLength(1);
  await first.uploads.delete(mutation());
  await expect(first.uploads.delete(mutation())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await first.set('a.example.net');
  await expect(first.upload('u.example.net')).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect.poll(served.describe, POLL).toMatchObject({ use: 'acme' });
  expect(served.listUploaded()).toEqual([]);
});

it('applies the conditions of a request to the settings and to an upload', async () => {
  const { service, upload, uploads } = await startReplica();
  await expect(upload('u.example.net', { ifMatch: '*' })).rejects.toThrow('no longer exists');
  await upload('u.example.net', { ifNoneMatch: '*' });
  await expect(upload('v.example.net', { ifNoneMatch: '*' })).rejects.toThrow('already exists');
  await uploads.delete(mutation());

  const set = (domain: string, conditions: object, request = mutation()) => {
    const settings = AcmeSettingsSchema.parse({
      domains: [domain],
      acceptTerms: true,
      dns: { ...DNS, secret: SECRET },
    });
    return service.set({ ...settings, ...conditions }, request);
  };
  const first = mutation();
  const { etag } = await set('a.example.net', { ifNoneMatch: '*' }, first);
  await set('a.example.net', { ifNoneMatch: '*' }, first);
  await expect(set('b.example.net', { ifNoneMatch: '*' })).rejects.toThrow('already exists');
  await set('b.example.net', { ifMatch: etag });
  await expect(set('c.example.net', { ifMatch: etag })).rejects.toThrow('was changed by another request');
  await service.delete(mutation());
  await expect(set('c.example.net', { ifMatch: '*' })).rejects.toThrow('no longer exists');
});

it('keeps serving an upload whose record is unreadable, until another upload replaces it', async () => {
  const { served, upload } = await startReplica();
  await upload('a.example.net');
  await expect.poll(served.describe, POLL).not.toBeNull();
  await server.client.txn({ compares: [], then: [{ kind: 'put', key: keys.acmeUploaded, value: Buffer.from('{') }] });
  await expect.poll(() => served.health()?.problems[0]?.message, POLL).toMatch(/unreadable/);
  expect(served.select('a.example.net')).not.toBeNull();
  await upload('b.example.net');
  await expect.poll(() => served.select('b.example.net'), POLL).not.toBeNull();
});
