// @module-tag extended
import { cp, mkdtemp, readdir, rm } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BackupPolicy } from '@quorate/core/api/backup-policy';
import type { BackupStatus, Snapshot } from '@quorate/core/api/backups';
import { placeOfBucket } from '@quorate/core/backup/off-site-place';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

/** Bounds of waiting, on machines that are not quiet. */
const PATIENCE = { timeout: 40_000, interval: 100 };
const BUCKET = 'follow-ups';
let replica: LocalReplica;
let store: TestStore;
let dir: string;
let listener: Server;
let asked: string[];
let status = 200;
const place = (): string => placeOfBucket({ endpoint: store.endpoint, bucket: BUCKET, prefix: '' });

const list = async (): Promise<Snapshot[]> =>
  ((await replica.call('query', 'backups.list', {})) as { snapshots: Snapshot[] }).snapshots;
const standing = async (): Promise<BackupStatus> =>
  ((await replica.call('query', 'backups.status')) as { status: BackupStatus }).status;
const conditions = async (): Promise<string[]> => {
  const { healthChecks: found } = (await replica.call('query', 'cluster.status')) as {
    healthChecks: { code: string; subject: string | null }[];
  };
  return found.filter(({ code }) => code.startsWith('BACKUP_')).map(({ code, subject }) => `${code} ${subject}`);
};
const files = async (): Promise<string[]> => (await readdir(dir)).filter((name) => snapshotTimeOf(name) !== null);
const change = () => replica.call('mutation', 'joinTokens.create', { kind: 'cluster' });
/** The newest that lies in the bucket. */
const newestBrought = async (): Promise<Snapshot | undefined> =>
  (await list()).find(({ copies }) => copies.some((copy) => copy.replica === place()));

const isAtLeastAsNew = (name: string, other = ''): boolean =>
  (snapshotTimeOf(name) ?? 0) >= (snapshotTimeOf(other) ?? Infinity);

/** At whoever listens for signs of life and webhooks. */
const urlOf = (path: string): string => `http://127.0.105.6:${(listener.address() as AddressInfo).port}${path}`;
const configured = (backups: string, retention: number, ping: string) => {
  const s3 = {
    endpoint: store.endpoint,
    bucket: BUCKET,
    access_key_id: store.accessKeyId,
    secret_access_key: store.secretAccessKey,
  };
  return {
    workers: {
      http_allow_local: true,
      backup: { enabled: true, dir: backups, interval: '2s', retention, s3, ping_url: urlOf(ping) },
    },
  };
};

beforeAll(async () => {
  asked = [];
  listener = createServer((request, response) => {
    asked.push(request.url ?? '');
    response.writeHead(status).end();
  });
  await new Promise<void>((done) => listener.listen(0, '127.0.105.6', done));
  store = await startTestStore({ address: '127.0.105.6', bucket: BUCKET });
  dir = await mkdtemp(join(tmpdir(), 'quorate-follow-ups-'));
  replica = await createLocalReplica('127.0.105.7', 'n0');
  await replica.serve(configured(dir, 50, '/ping/1f2e'));
});
afterAll(async () => {
  await replica?.remove();
  await store?.stop();
  await new Promise((done) => listener?.close(done));
  await rm(dir, { recursive: true, force: true });
});

describe('a replica with an object store and somebody who waits for signs of life', () => {
  it('brings what is verified there, tells of it, and counts it as one off this host', async () => {
    await expect
      .poll(async () => (await newestBrought())?.copies.map((copy) => copy.replica), PATIENCE)
      .toEqual(['n0', place()]);
    await expect.poll(() => asked, PATIENCE).toContain('/ping/1f2e');
    const told = await standing();
    expect(told.newestOffHostAgeMs).not.toBeNull();
    expect(told.replicas[0]).toMatchObject({
      offSite: { place: place(), lastFailure: null },
      ping: { lastFailure: null },
    });
    expect(await conditions()).toEqual([]);
  });

  it('brings a copy back that is nowhere else, and has it verified', async () => {
    const { name = '' } = (await newestBrought()) ?? {};
    await replica.call('mutation', 'backups.remove', { name, replica: 'n0', force: true });
    await expect.poll(files, PATIENCE).not.toContain(name);
    await expect(replica.call('mutation', 'backups.verify', { name })).rejects.toThrow(
      'Download the backup to a replica first: quorate backup fetch',
    );
    await replica.call('mutation', 'backups.fetch', { name });
    const own = async () =>
      (await list()).find((one) => one.name === name)?.copies.find((copy) => copy.replica === 'n0');
    await expect.poll(async () => (await own())?.verification.state, PATIENCE).toBe('verified');
    expect(await own()).toMatchObject({ copiedFrom: place() });
    expect(await files()).toContain(name);
  });

  it('goes on with its backups when neither can be reached, says so, and makes up for it', async () => {
    store.refuse({ status: 503, code: 'SlowDown' });
    status = 500;
    const before = (await list()).length;
    await change();
    await expect.poll(conditions, PATIENCE).toEqual(['BACKUP_OFF_SITE_FAILING n0', 'BACKUP_PING_FAILING n0']);
    await expect.poll(async () => (await list()).length, PATIENCE).toBeGreaterThan(before);
    expect((await standing()).replicas[0]?.lastFailure).toBeNull();
    store.refuse(null);
    status = 200;
    await expect.poll(conditions, PATIENCE).toEqual([]);
    await expect
      .poll(async () => (await list())[0]?.copies.some((copy) => copy.replica === place()), PATIENCE)
      .toBe(true);
  });

  it('is left alone by a copy of its cluster, which does nothing outwards until somebody says that it takes over', {
    timeout: 180_000,
  }, async () => {
    // A queue that is paused keeps the job where it is until the snapshot has it.
    await replica.call('mutation', 'queues.change', { name: 'held', cluster: 1 });
    await replica.call('mutation', 'queues.pause', { name: 'held' });
    const wish = { kind: 'http.request', queue: 'held', payload: { url: urlOf('/hook'), method: 'POST' } };
    const { job } = (await replica.call('mutation', 'jobs.enqueue', wish)) as { job: { id: string } };
    const { jobId } = (await replica.call('mutation', 'backups.create', {})) as { jobId: string };
    const result = async () =>
      ((await replica.call('query', 'jobs.show', { id: jobId })) as { result?: { name: string } | null }).result;
    await expect.poll(result, PATIENCE).toMatchObject({ name: expect.any(String) });
    // From now on it is only the copy that has it.
    await replica.call('mutation', 'jobs.cancel', { id: job.id });
    const keysThere = async (): Promise<string[]> =>
      (await list()).filter(({ copies }) => copies.some((copy) => copy.replica === place())).map(({ name }) => name);
    const before = await keysThere();
    const deletions = () => store.requests().filter((request) => request.startsWith('DELETE ')).length;
    const deletedBefore = deletions();
    const copy = await createLocalReplica('127.0.105.8', 'n0');
    const copyDir = await mkdtemp(join(tmpdir(), 'quorate-follow-ups-copy-'));
    try {
      await cp(join(replica.dataDir, 'ca'), join(copy.dataDir, 'ca'), { recursive: true });
      await copy.serve({
        ...configured(copyDir, 1, '/ping/copy'),
        etcd: { restore_from: join(dir, (await result())?.name ?? '') },
      });
      const codes = async () =>
        ((await copy.call('query', 'cluster.status')) as { healthChecks: { code: string }[] }).healthChecks.map(
          ({ code }) => code,
        );
      expect(await codes()).toContain('CLONE_SUSPENDED');
      const phase = async () => ((await copy.call('query', 'jobs.show', { id: job.id })) as { phase: string }).phase;
      await copy.call('mutation', 'queues.resume', { name: 'held' });
      // What stays within it goes on: its own snapshots are taken, proven, and make room for newer ones.
      const taken: string[] = [];
      for (let at = 0; at < 3; at += 1) {
        // Names of one second are in no order.
        const before = Math.floor(Date.now() / 1_000);
        await expect.poll(() => Math.floor(Date.now() / 1_000), PATIENCE).toBeGreaterThan(before);
        const own = (await copy.call('mutation', 'backups.create', {})) as { jobId: string };
        const resultOf = async () =>
          ((await copy.call('query', 'jobs.show', { id: own.jobId })) as { result?: { name: string } | null }).result;
        await expect.poll(resultOf, PATIENCE).toMatchObject({ name: expect.any(String) });
        taken.push((await resultOf())?.name ?? '');
        // The clone keeps one backup and also takes scheduled ones, so a newer backup may already have replaced this one.
        const isVerified = async () => {
          const { snapshots } = (await copy.call('query', 'backups.list', {})) as { snapshots: Snapshot[] };
          return snapshots.some(({ name, state }) => state === 'verified' && isAtLeastAsNew(name, taken[at]));
        };
        await expect.poll(isVerified, PATIENCE).toBe(true);
      }
      // The one between stays until the newest is verified, and somebody looks again.
      const [oldest, , newest] = taken;
      await expect.poll(() => readdir(copyDir), PATIENCE).not.toContain(oldest);
      expect((await readdir(copyDir)).some((name) => isAtLeastAsNew(name, newest))).toBe(true);
      // During those backups, the clone ran no webhook job, sent no ping and deleted nothing from the object store.
      expect([await phase(), asked.filter((path) => path !== '/ping/1f2e')]).toEqual(['queued', []]);
      expect(deletions()).toBe(deletedBefore);

      expect(await copy.call('mutation', 'cluster.takeOver', {})).toEqual({ wasSuspended: true });
      await expect.poll(phase, PATIENCE).toBe('succeeded');
      expect(asked).toContain('/hook');
      await expect.poll(codes, PATIENCE).not.toContain('CLONE_SUSPENDED');
      await copy.call('mutation', 'backups.create', {});
      const placesOf = async () =>
        ((await copy.call('query', 'backups.list', {})) as { snapshots: Snapshot[] }).snapshots.flatMap(({ copies }) =>
          copies.map((one) => one.replica),
        );
      // Its own go into a folder of their own.
      await expect.poll(placesOf, PATIENCE).toContainEqual(expect.stringContaining(`${place()}#g2-`));
      expect(await keysThere()).toEqual(expect.arrayContaining(before));
    } finally {
      await copy.remove();
      await rm(copyDir, { recursive: true, force: true });
    }
  });

  it('deletes the copy there too when the snapshot is deleted', async () => {
    const name = (await list()).at(-1)?.name ?? '';
    await replica.call('mutation', 'backups.remove', { name, force: true });
    await expect.poll(async () => (await list()).map((one) => one.name), PATIENCE).not.toContain(name);
    expect(store.requests().some((request) => request.startsWith('DELETE ') && request.includes(`${name}?`))).toBe(
      true,
    );
  });
});

it('an object store that is set for the whole cluster gets the copies, too', { timeout: 120_000 }, async () => {
  const other = await createLocalReplica('127.0.105.9', 'n0');
  const otherDir = await mkdtemp(join(tmpdir(), 'quorate-follow-ups-policy-'));
  try {
    await other.serve({ workers: { backup: { enabled: true, dir: otherDir } } });
    const { policy } = (await other.call('query', 'backups.policy.get')) as { policy: BackupPolicy };
    const s3 = {
      endpoint: store.endpoint,
      bucket: BUCKET,
      prefix: 'policy/',
      access_key_id: store.accessKeyId,
      secret_access_key: store.secretAccessKey,
    };
    await other.call('mutation', 'backups.policy.set', { ...policy.rules, s3 });
    // It has to say first that it can take some.
    const isTaken = () =>
      other.call('mutation', 'backups.create', {}).then(
        () => true,
        () => false,
      );
    await expect.poll(isTaken, PATIENCE).toBe(true);
    const places = async () =>
      ((await other.call('query', 'backups.list', {})) as { snapshots: Snapshot[] }).snapshots.flatMap(({ copies }) =>
        copies.map((copy) => copy.replica),
      );
    await expect
      .poll(places, PATIENCE)
      .toContain(placeOfBucket({ endpoint: store.endpoint, bucket: BUCKET, prefix: 'policy/' }));
  } finally {
    await other.remove();
    await rm(otherDir, { recursive: true, force: true });
  }
});
