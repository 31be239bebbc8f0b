// Tests the restore service with several replicas in one process. They call each other directly and share one fake
// outcome record.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { openJournal } from './journal';
import type { RestoreRequest, RestoreServiceDeps } from './restore-context';
import { createRestoreService, type RestoreService } from './restore-service';
import type { OutcomeRecord } from './store';
import { RESTORE_ID, restoreOperation } from './testing/records';

const NAME = 'quorate-20260606T031500Z.db';
const requester = {
  actor: { kind: 'session' as const, name: 'ada', id: 'u1', role: 'admin' },
  from: '192.0.2.7',
  requestId: 'r1',
};
const makeRequest = (digit = 'a'): RestoreRequest => ({ id: digit.repeat(16), by: requester });
let directory: string;
let lifetime: AbortController;
let signal: AbortSignal;
let latest: OutcomeRecord | null;
/** The services by replica name. A replica that is not in the map is unreachable. */
let services: Map<string, RestoreService>;
let clockOffsetHours: number;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-room-'));
});
// The directory is shared by all tests, because background work may still write to it after a test ends.
afterAll(() => rm(directory, { recursive: true, force: true }));
beforeEach(() => {
  lifetime = new AbortController();
  signal = lifetime.signal;
  latest = null;
  services = new Map();
  clockOffsetHours = 0;
});
afterEach(() => lifetime.abort());

const member = (name: string) =>
  ({ name, role: 'voter', replicaUrl: name, peerUrls: [`https://${name}:2380`] }) as unknown as Member;
const getService = (url: string): RestoreService => {
  const service = services.get(url);
  if (service === undefined) throw new AppError('TIMEOUT', { message: `${url} is not responding` });
  return service;
};

/** Creates the service of one replica. Its file and process operations never resolve, so preparation never finishes. */
const createService = async (
  selfName: string,
  overrides: Partial<RestoreServiceDeps> = {},
): Promise<RestoreService> => {
  const journal = await openJournal({
    dataDir: await mkdtemp(join(directory, selfName)),
    clock: systemClock,
    failpoint: () => undefined,
  });
  const never = () => new Promise<never>(() => undefined);
  const host = {
    name: selfName,
    generation: 1,
    isLearner: false,
    caFingerprint: 'sha256:aa',
    formerCas: [],
    hasCaKey: true,
    clusterKeyId: 'k',
    freeBytes: 1e12,
    versions: { quorate: '1', etcd: '3.5.36' },
    problem: null,
  };
  const deps: RestoreServiceDeps = {
    journal,
    etcdDir: directory,
    selfName,
    generation: 1,
    clusterToken: 'token',
    failpoint: () => undefined,
    logger: silentLogger,
    clock: { ...systemClock, now: () => systemClock.now() + clockOffsetHours * 3_600_000 },
    signal,
    restartSoon: () => undefined,
    fetch: () => {
      throw new Error('nothing is fetched here');
    },
    getSnapshotPath: (name) => join(directory, name),
    createMember: never,
    createSafetyBackup: never,
    getEtcdFailure: () => null,
    inspect: async () => ({ sizeBytes: 1, sha256: 'ab'.repeat(32), problem: null, encoding: null }),
    readStorageVersion: async () => null,
    getVerification: async () => ({
      v: 1,
      atMs: 1,
      by: 'n0',
      checks: [],
      restoreMs: 1,
      found: { revision: '7', keys: {}, caFingerprint: 'sha256:aa', dbSizeBytes: 1 },
    }),
    members: () => ['n0', 'n1'].map(member),
    joins: () => 0,
    hasQuorum: () => true,
    store: { countChangesSince: async () => ({}), revision: async () => 1n },
    host: async () => host,
    fetchReadiness: async (url) => getService(url).readiness(),
    fetchProgress: async (url, id) => getService(url).progress(id),
    order: async (url, order) => getService(url).handleOrder(order, { memberName: selfName }),
    findConflict: async () => null,
    findReplicaWithBackup: async () => null,
    fetchPlan: async (url, name) => getService(url).planLocally(name, signal),
    forwardRequest: async (url, forwarded) => getService(url).applyForwarded(forwarded),
    register: {
      getLatest: async () => latest,
      request: async (outcomeRecord, { supersedes }) => {
        if (
          latest !== null &&
          (latest.id === outcomeRecord.id ||
            (latest.id !== supersedes && ['requested', 'decided'].includes(latest.outcome)))
        )
          return latest;
        latest = outcomeRecord;
        return null;
      },
      getOutcome: async (id) => (latest?.id !== id || latest.outcome === 'requested' ? null : latest.outcome),
      decide: never,
      close: async ({ outcomeRecord }) => {
        if (latest?.id === outcomeRecord.id && latest.outcome !== 'requested') return latest;
        latest = outcomeRecord;
        return outcomeRecord;
      },
    },
    ...overrides,
  };
  const service = createRestoreService(deps);
  services.set(selfName, service);
  return service;
};
const apply = (service: RestoreService, request = makeRequest()) =>
  service.apply({ name: NAME, confirm: NAME }, request, signal);

describe('a restore request', () => {
  it('starts only one restore, even if it is repeated on several replicas', async () => {
    const first = await createService('n0');
    const second = await createService('n1');
    const responses = await Promise.all([apply(first), apply(first), apply(second)]);
    expect(new Set(responses.map(({ id }) => id))).toEqual(new Set([makeRequest().id]));
    expect(latest).toMatchObject({ outcome: 'requested', coordinator: 'n0' });
    await vi.waitFor(async () =>
      expect((await second.status(signal)).restore).toMatchObject({
        id: makeRequest().id,
        coordinator: 'n0',
        phase: 'preparing',
      }),
    );
    expect(await apply(second)).toEqual({ id: makeRequest().id });
  });

  it('starts when the quorum has returned, although the status does not show that yet', async () => {
    const first = await createService('n0', { hasQuorum: () => false });
    await createService('n1');
    expect(await apply(first)).toEqual({ id: makeRequest().id });
  });

  it('is rejected if it reuses an expired idempotency key', async () => {
    const first = await createService('n0');
    await createService('n1');
    await apply(first);
    clockOffsetHours = 25;
    for (const service of [first, await createService('n2')])
      await expect(apply(service)).rejects.toMatchObject({ code: 'IDEMPOTENCY_MISMATCH' });
  });

  it('is visible on other replicas while the coordinator hangs, and is aborted after the timeout', async () => {
    const other = await createService('n1');
    void apply(await createService('n0', { inspect: () => new Promise<never>(() => undefined) }));
    await vi.waitFor(() => expect(latest?.outcome).toBe('requested'));
    services.delete('n0');
    expect(await apply(other)).toEqual({ id: makeRequest().id });
    expect((await other.status(signal)).restore).toMatchObject({ id: makeRequest().id, phase: 'preparing' });
    await expect(apply(other, makeRequest('b'))).rejects.toMatchObject({
      code: 'RESTORE_REFUSED',
      data: { inProgress: makeRequest().id },
    });
    latest = latest && { ...latest, atMs: latest.atMs - 20_000 };
    expect(await other.status(signal)).toMatchObject({
      restore: null,
      refused: { id: makeRequest().id, reason: 'the coordinating host n0 is not responding' },
    });
    await expect(apply(other)).rejects.toMatchObject({ message: 'the coordinating host n0 is not responding' });
  });

  it('that was rejected is rejected again, and the rejection is reported for an hour', async () => {
    const service = await createService('n0');
    await expect(apply(service)).rejects.toMatchObject({
      code: 'RESTORE_REFUSED',
      message: expect.stringContaining('n1: the host is not responding'),
    });
    await expect(apply(await createService('n1'))).rejects.toMatchObject({
      message: expect.stringContaining('n1: the host is not responding'),
    });
    expect((await service.status(signal)).refused?.reason).toContain('is not responding');
    clockOffsetHours = 2;
    expect((await service.status(signal)).refused).toBeNull();
  });

  it('is aborted if the coordinator restarted before changing anything', async () => {
    void apply(await createService('n0', { inspect: () => new Promise<never>(() => undefined) }));
    await vi.waitFor(() => expect(latest?.outcome).toBe('requested'));
    const restarted = await createService('n0');
    await createService('n1');
    expect((await restarted.status(signal)).refused?.reason).toBe(
      'the coordinating host n0 was interrupted before any data was changed',
    );
    expect(await apply(restarted, makeRequest('b'))).toEqual({ id: makeRequest('b').id });
  });

  it('is forwarded to a replica that has the backup', async () => {
    await createService('n1');
    const service = await createService('n0', { findReplicaWithBackup: async () => 'n1' });
    expect((await service.plan(NAME, signal)).name).toBe(NAME);
    await apply(service);
    expect(latest).toMatchObject({ coordinator: 'n1', requester });
  });
});

it('accepts a second abort of the same restore', async () => {
  const service = await createService('n0');
  await createService('n1');
  const { id } = await apply(service);
  await service.abort(id, requester, signal);
  await service.abort(id, requester, signal);
  expect(latest).toMatchObject({ id, outcome: 'aborted' });
});

describe('a startup error after switching to the restored data', () => {
  const createSwitchedService = async () => {
    const journal = await openJournal({
      dataDir: await mkdtemp(join(directory, 'placed')),
      clock: systemClock,
      failpoint: () => undefined,
    });
    await journal.begin(restoreOperation());
    await journal.advance(RESTORE_ID, 'switched', { text: 'switched' });
    return { journal, service: await createService('n0', { journal }) };
  };

  it('marks the restore as failed and keeps the replica running, so that the other replicas can see the failure', async () => {
    const { journal, service } = await createSwitchedService();
    const result = service.handleStartupError(
      new AppError('ETCD_START_FAILED', { message: 'etcd exited with status 1' }),
      signal,
    );
    await vi.waitFor(() =>
      expect(journal.current()).toMatchObject({ phase: 'failed', reason: 'etcd exited with status 1' }),
    );
    lifetime.abort();
    expect(await result).toMatchObject({ code: 'ETCD_START_FAILED' });
  });

  it('is returned immediately if the cluster has moved on to a newer generation', async () => {
    const { journal, service } = await createSwitchedService();
    expect(
      (await service.handleStartupError(new AppError('GENERATION_FENCED', { message: 'outdated generation' }), signal))
        .code,
    ).toBe('GENERATION_FENCED');
    expect(journal.current()?.phase).toBe('switched');
  });
});
