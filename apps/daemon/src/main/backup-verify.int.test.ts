// Tests the verification of cluster backups on an in-process replica. The second test uses the backup of the first.

import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { verificationFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isVerified, VerificationSchema } from '@quorate/core/cluster-backups/snapshots/verification';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
let dir: string;
let name: string;

/** Polling options with a timeout that is long enough for a busy host. */
const POLL_OPTIONS = { timeout: 30_000, interval: 100 };
type Job = { readonly id: string; readonly phase: string; readonly result?: unknown };

const getJob = async (id: string) => (await replica.call('query', 'jobs.show', { id })) as Job;
const waitForJob = async (id: string): Promise<Job> => {
  await expect.poll(async () => (await getJob(id)).phase, POLL_OPTIONS).toMatch(/succeeded|failed|quarantined/);
  return getJob(id);
};
const getBackupState = async () =>
  ((await replica.call('query', 'backups.get', { name })) as { snapshot: { state: string } }).snapshot.state;
const readVerificationFile = async () =>
  VerificationSchema.parse(JSON.parse(await readFile(join(dir, verificationFileName(name)), 'utf8')));

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-backups-'));
  replica = await createLocalReplica('127.0.82.6', 'n0');
  await replica.serve({ workers: { backup: { dir } } });
});
afterAll(async () => {
  await replica?.remove();
  await rm(dir, { recursive: true, force: true });
});

describe('backup verification', () => {
  it('verifies each backup automatically, and stores the result next to the file and in the catalog', async () => {
    const jobRequest = { kind: 'backup.snapshot', payload: { origin: 'on-demand' }, replica: 'n0' };
    const { job } = (await replica.call('mutation', 'jobs.enqueue', jobRequest)) as { job: Job };
    expect((await waitForJob(job.id)).phase).toBe('succeeded');
    [name = ''] = (await readdir(dir)).filter((file) => file.endsWith('.db'));
    await expect.poll(getBackupState, POLL_OPTIONS).toBe('verified');
    const verification = await readVerificationFile();
    expect(isVerified(verification)).toBe(true);
    expect(verification.checks.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
    expect(verification.by).toBe('n0');
    expect(await readdir(join(replica.dataDir, 'opened'))).toEqual([]);
  });

  it('reports a modified backup file in the job result, as an event and as a health check', async () => {
    const bytes = await readFile(join(dir, name));
    bytes[10_000] = (bytes[10_000] ?? 0) ^ 4;
    await writeFile(join(dir, name), bytes);
    const { jobId } = (await replica.call('mutation', 'backups.verify', { name })) as { jobId: string };
    expect(await waitForJob(jobId)).toMatchObject({
      phase: 'succeeded',
      result: { name, verified: false, failed: 'footer', restoreMs: null },
    });
    expect(isVerified(await readVerificationFile())).toBe(false);
    expect(await getBackupState()).toBe('failed');
    const events = async () =>
      ((await replica.call('query', 'events.list', { limit: 50 })) as { events: { type: string; subject: string }[] })
        .events;
    await expect
      .poll(
        async () =>
          (await events()).filter(({ type }) => type === 'backup.verification-failed').map(({ subject }) => subject),
        POLL_OPTIONS,
      )
      .toEqual([name]);
    const listHealthChecks = async () =>
      ((await replica.call('query', 'cluster.status')) as { healthChecks: { code: string; subject: string }[] })
        .healthChecks;
    await expect
      .poll(
        async () =>
          (await listHealthChecks()).filter(({ code }) => code === 'BACKUP_CORRUPT').map(({ subject }) => subject),
        POLL_OPTIONS,
      )
      .toEqual(['n0']);
  });
});
