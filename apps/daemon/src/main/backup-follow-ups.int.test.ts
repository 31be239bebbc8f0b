// Tests the steps that follow a cluster backup: the upload to an object store and the success ping. Runs an in-process
// replica against a test object store and a local HTTP server.

// @module-tag extended

import { cp, mkdtemp, readdir, rm } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BackupPolicy } from '@quorate/core/api/backup-policy';
import { ListDeletedSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { RestoreStatusOutputSchema } from '@quorate/core/api/restore';
import { formatBucketLocation } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

/** Polling options with a timeout that is long enough for a busy host. */
const POLL_OPTIONS = { timeout: 40_000, interval: 100 };
const BUCKET = 'follow-ups';
let replica: LocalReplica;
let store: TestStore;
let dir: string;
let listener: Server;
let requestedPaths: string[];
let status = 200;
const bucketLocation = (): string => formatBucketLocation({ endpoint: store.endpoint, bucket: BUCKET, prefix: '' });

const listBackups = async (): Promise<Snapshot[]> =>
  ((await replica.call('query', 'backups.list', {})) as { snapshots: Snapshot[] }).snapshots;
const getBackupStatus = async (): Promise<BackupStatus> =>
  ((await replica.call('query', 'backups.status')) as { status: BackupStatus }).status;
const listBackupHealthChecks = async (): Promise<string[]> => {
  const { healthChecks } = (await replica.call('query', 'cluster.status')) as {
    healthChecks: { code: string; subject: string | null }[];
  };
  return healthChecks.filter(({ code }) => code.startsWith('BACKUP_')).map(({ code, subject }) => `${code} ${subject}`);
};
const listBackupFiles = async (): Promise<string[]> =>
  (await readdir(dir)).filter((name) => parseSnapshotTime(name) !== null);
const changeClusterState = () => replica.call('mutation', 'joinTokens.create', { kind: 'cluster' });
/** Returns the newest backup that has a copy in the bucket. */
const findNewestUploaded = async (): Promise<Snapshot | undefined> =>
  (await listBackups()).find(({ copies }) => copies.some((copy) => copy.replica === bucketLocation()));

const isAtLeastAsNew = (name: string, other = ''): boolean =>
  (parseSnapshotTime(name) ?? 0) >= (parseSnapshotTime(other) ?? Infinity);

/** Returns a URL on the local server that receives pings and webhooks. */
const listenerUrl = (path: string): string => `http://127.0.105.6:${(listener.address() as AddressInfo).port}${path}`;
const buildConfig = (backups: string, retention: number, ping: string) => {
  const s3 = {
    endpoint: store.endpoint,
    bucket: BUCKET,
    access_key_id: store.accessKeyId,
    secret_access_key: store.secretAccessKey,
  };
  return {
    workers: {
      http_allow_local: true,
      backup: { enabled: true, dir: backups, interval: '2s', retention, s3, ping_url: listenerUrl(ping) },
    },
  };
};

beforeAll(async () => {
  requestedPaths = [];
  listener = createServer((request, response) => {
    requestedPaths.push(request.url ?? '');
    response.writeHead(status).end();
  });
  await new Promise<void>((done) => listener.listen(0, '127.0.105.6', done));
  store = await startTestStore({ address: '127.0.105.6', bucket: BUCKET });
  dir = await mkdtemp(join(tmpdir(), 'quorate-follow-ups-'));
  replica = await createLocalReplica('127.0.105.7', 'n0');
  await replica.serve(buildConfig(dir, 50, '/ping/1f2e'));
});
afterAll(async () => {
  await replica?.remove();
  await store?.stop();
  await new Promise((done) => listener?.close(done));
  await rm(dir, { recursive: true, force: true });
});

describe('a replica with an object store and a ping URL', () => {
  it('uploads a verified backup, sends the ping, and counts the backup as stored off-host', async () => {
    await expect
      .poll(async () => (await findNewestUploaded())?.copies.map((copy) => copy.replica), POLL_OPTIONS)
      .toEqual(['n0', bucketLocation()]);
    await expect.poll(() => requestedPaths, POLL_OPTIONS).toContain('/ping/1f2e');
    const backupStatus = await getBackupStatus();
    expect(backupStatus.newestOffHostAgeMs).not.toBeNull();
    expect(backupStatus.replicas[0]).toMatchObject({
      offSite: { place: bucketLocation(), lastFailure: null },
      ping: { lastFailure: null },
    });
    expect(await listBackupHealthChecks()).toEqual([]);
  });

  it('downloads a backup that exists only in the object store, and verifies it', async () => {
    const { name = '' } = (await findNewestUploaded()) ?? {};
    await replica.call('mutation', 'backups.remove', { name, replica: 'n0', force: true });
    await expect.poll(listBackupFiles, POLL_OPTIONS).not.toContain(name);
    await expect(replica.call('mutation', 'backups.verify', { name })).rejects.toThrow(
      'Download the backup to a host first: quorate cluster backup import --from-object-store',
    );
    await replica.call('mutation', 'backups.fetch', { name });
    const localBackup = async () =>
      (await listBackups()).find((item) => item.name === name)?.copies.find((copy) => copy.replica === 'n0');
    await expect.poll(async () => (await localBackup())?.verification.state, POLL_OPTIONS).toBe('verified');
    expect(await localBackup()).toMatchObject({ copiedFrom: bucketLocation() });
    expect(await listBackupFiles()).toContain(name);
  });

  it('keeps taking backups while the object store and the ping URL fail, reports both, and catches up afterwards', async () => {
    store.failWrites({ status: 503, code: 'SlowDown' });
    status = 500;
    const before = (await listBackups()).length;
    await changeClusterState();
    await expect
      .poll(listBackupHealthChecks, POLL_OPTIONS)
      .toEqual(['BACKUP_OFF_SITE_FAILING n0', 'BACKUP_PING_FAILING n0']);
    await expect.poll(async () => (await listBackups()).length, POLL_OPTIONS).toBeGreaterThan(before);
    expect((await getBackupStatus()).replicas[0]?.lastFailure).toBeNull();
    store.failWrites(null);
    status = 200;
    await expect.poll(listBackupHealthChecks, POLL_OPTIONS).toEqual([]);
    await expect
      .poll(
        async () => (await listBackups())[0]?.copies.some((copy) => copy.replica === bucketLocation()),
        POLL_OPTIONS,
      )
      .toBe(true);
  });

  it('is not affected by a clone of its cluster, which has no external effects until an administrator takes over', {
    timeout: 180_000,
  }, async () => {
    // The paused queue keeps the job waiting, so that the snapshot contains it.
    await replica.call('mutation', 'queues.change', { name: 'held', cluster: 1 });
    await replica.call('mutation', 'queues.pause', { name: 'held' });
    const jobRequest = { kind: 'http.request', queue: 'held', payload: { url: listenerUrl('/hook'), method: 'POST' } };
    const { job } = (await replica.call('mutation', 'jobs.enqueue', jobRequest)) as { job: { id: string } };
    const { jobId } = (await replica.call('mutation', 'backups.create', {})) as { jobId: string };
    const result = async () =>
      ((await replica.call('query', 'jobs.show', { id: jobId })) as { result?: { name: string } | null }).result;
    await expect.poll(result, POLL_OPTIONS).toMatchObject({ name: expect.any(String) });
    // From now on, only the clone has this job.
    await replica.call('mutation', 'jobs.cancel', { id: job.id });
    const listUploadedNames = async (): Promise<string[]> =>
      (await listBackups())
        .filter(({ copies }) => copies.some((copy) => copy.replica === bucketLocation()))
        .map(({ name }) => name);
    const before = await listUploadedNames();
    const deletions = () => store.requests().filter((request) => request.startsWith('DELETE ')).length;
    const deletedBefore = deletions();
    const copy = await createLocalReplica('127.0.105.8', 'n0');
    const cloneDir = await mkdtemp(join(tmpdir(), 'quorate-follow-ups-copy-'));
    try {
      await cp(join(replica.dataDir, 'ca'), join(copy.dataDir, 'ca'), { recursive: true });
      await copy.serve({
        ...buildConfig(cloneDir, 1, '/ping/copy'),
        etcd: { restore_from: join(dir, (await result())?.name ?? '') },
      });
      const codes = async () =>
        ((await copy.call('query', 'cluster.status')) as { healthChecks: { code: string }[] }).healthChecks.map(
          ({ code }) => code,
        );
      expect(await codes()).toContain('CLONE_SUSPENDED');
      const phase = async () => ((await copy.call('query', 'jobs.show', { id: job.id })) as { phase: string }).phase;
      await copy.call('mutation', 'queues.resume', { name: 'held' });
      // Internal work continues in the clone: it takes, verifies and prunes its own backups.
      const taken: string[] = [];
      for (let index = 0; index < 3; index += 1) {
        // Backup names have a resolution of one second, so wait for the next second to keep them ordered.
        const before = Math.floor(Date.now() / 1_000);
        await expect.poll(() => Math.floor(Date.now() / 1_000), POLL_OPTIONS).toBeGreaterThan(before);
        const localBackup = (await copy.call('mutation', 'backups.create', {})) as { jobId: string };
        const getJobResult = async () =>
          ((await copy.call('query', 'jobs.show', { id: localBackup.jobId })) as { result?: { name: string } | null })
            .result;
        await expect.poll(getJobResult, POLL_OPTIONS).toMatchObject({ name: expect.any(String) });
        taken.push((await getJobResult())?.name ?? '');
        // The clone keeps one backup and also takes scheduled ones, so a newer backup may already have replaced this
        // one.
        const isVerified = async () => {
          const { snapshots } = (await copy.call('query', 'backups.list', {})) as { snapshots: Snapshot[] };
          return snapshots.some(({ name, state }) => state === 'verified' && isAtLeastAsNew(name, taken[index]));
        };
        await expect.poll(isVerified, POLL_OPTIONS).toBe(true);
      }
      // The middle backup remains until the newest one is verified and retention runs again.
      const [oldest, , newest] = taken;
      await expect.poll(() => readdir(cloneDir), POLL_OPTIONS).not.toContain(oldest);
      expect((await readdir(cloneDir)).some((name) => isAtLeastAsNew(name, newest))).toBe(true);
      // During those backups, the clone ran no webhook job, sent no ping and deleted nothing from the object store.
      expect([await phase(), requestedPaths.filter((path) => path !== '/ping/1f2e')]).toEqual(['queued', []]);
      expect(deletions()).toBe(deletedBefore);

      expect(await copy.call('mutation', 'cluster.takeOver', {})).toEqual({ wasSuspended: true });
      // The state after the backup is lost, so the webhook also waits for the review.
      await expect
        .poll(() => copy.call('query', 'jobs.show', { id: job.id }), POLL_OPTIONS)
        .toMatchObject({ phase: 'queued', waitsFor: expect.stringContaining('the end of the hold') });
      const { review } = RestoreStatusOutputSchema.parse(await copy.call('query', 'restore.status'));
      await copy.call('mutation', 'restore.accept', { id: review?.id });
      await expect.poll(phase, POLL_OPTIONS).toBe('succeeded');
      expect(requestedPaths).toContain('/hook');
      await expect.poll(codes, POLL_OPTIONS).not.toContain('CLONE_SUSPENDED');
      await copy.call('mutation', 'backups.create', {});
      const listCopyLocations = async () =>
        ((await copy.call('query', 'backups.list', {})) as { snapshots: Snapshot[] }).snapshots.flatMap(({ copies }) =>
          copies.map((item) => item.replica),
        );
      // The clone uploads its backups to a separate folder.
      await expect
        .poll(listCopyLocations, POLL_OPTIONS)
        .toContainEqual(expect.stringContaining(`${bucketLocation()}#g2-`));
      expect(await listUploadedNames()).toEqual(expect.arrayContaining(before));
    } finally {
      await copy.remove();
      await rm(cloneDir, { recursive: true, force: true });
    }
  });

  it('keeps the copies of a deleted backup recoverable, until root removes them', async () => {
    const isUploaded = ({ copies }: Snapshot) => copies.some((copy) => copy.replica === bucketLocation());
    const name = (await listBackups()).findLast(isUploaded)?.name ?? '';
    const listLocations = async () =>
      (await listBackups()).find((item) => item.name === name)?.copies.map((copy) => copy.replica);
    const listDeleted = async () =>
      ListDeletedSnapshotsOutputSchema.parse(await replica.call('query', 'backups.listDeleted')).snapshots.find(
        (item) => item.name === name,
      )?.locations;
    const remove = async () => {
      await replica.call('mutation', 'backups.remove', { name, force: true });
      await expect.poll(listLocations, POLL_OPTIONS).toBeUndefined();
      await expect.poll(listDeleted, POLL_OPTIONS).toEqual(['n0', bucketLocation()]);
    };
    const wasRemoved = () =>
      store.requests().some((request) => request.startsWith('DELETE ') && request.includes(`${name}?`));
    await remove();
    await replica.call('mutation', 'backups.undelete', { name });
    await expect.poll(listLocations, POLL_OPTIONS).toEqual(['n0', bucketLocation()]);
    await remove();
    expect(wasRemoved()).toBe(false);
    expect(await replica.call('mutation', 'backups.purge', { name })).toEqual({ purged: ['n0', bucketLocation()] });
    expect(wasRemoved()).toBe(true);
  });
});

it('uploads backups to an object store that is set in the cluster-wide policy', { timeout: 120_000 }, async () => {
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
    // The request is rejected until the replica has reported that it can take backups.
    const tryCreateBackup = () =>
      other.call('mutation', 'backups.create', {}).then(
        () => true,
        () => false,
      );
    await expect.poll(tryCreateBackup, POLL_OPTIONS).toBe(true);
    const listCopyLocations = async () =>
      ((await other.call('query', 'backups.list', {})) as { snapshots: Snapshot[] }).snapshots.flatMap(({ copies }) =>
        copies.map((copy) => copy.replica),
      );
    await expect
      .poll(listCopyLocations, POLL_OPTIONS)
      .toContain(formatBucketLocation({ endpoint: store.endpoint, bucket: BUCKET, prefix: 'policy/' }));
  } finally {
    await other.remove();
    await rm(otherDir, { recursive: true, force: true });
  }
});
