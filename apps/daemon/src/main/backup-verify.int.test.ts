import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, VerificationSchema } from '@quorate/core/backup/verification';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
let dir: string;
let name: string;

/** Bounds of waiting, on machines that are not quiet. */
const PATIENCE = { timeout: 30_000, interval: 100 };
type Job = { readonly id: string; readonly phase: string; readonly result?: unknown };

const show = async (id: string) => (await replica.call('query', 'jobs.show', { id })) as Job;
const ended = async (id: string): Promise<Job> => {
  await expect.poll(async () => (await show(id)).phase, PATIENCE).toMatch(/succeeded|failed|quarantined/);
  return show(id);
};
const stateOf = async () =>
  ((await replica.call('query', 'backups.get', { name })) as { snapshot: { state: string } }).snapshot.state;
const verificationBeside = async () =>
  VerificationSchema.parse(JSON.parse(await readFile(join(dir, verificationNameOf(name)), 'utf8')));

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-backups-'));
  replica = await createLocalReplica('127.0.82.6', 'n0');
  await replica.serve({ workers: { backup: { dir } } });
});
afterAll(async () => {
  await replica?.remove();
  await rm(dir, { recursive: true, force: true });
});

describe('a replica that takes backups', () => {
  it('has each verified by itself, and keeps what came of it beside the file and in the catalogue', async () => {
    const taking = { kind: 'backup.snapshot', payload: { origin: 'on-demand' }, replica: 'n0' };
    const { job } = (await replica.call('mutation', 'jobs.enqueue', taking)) as { job: Job };
    expect((await ended(job.id)).phase).toBe('succeeded');
    [name = ''] = (await readdir(dir)).filter((file) => file.endsWith('.db'));
    await expect.poll(stateOf, PATIENCE).toBe('verified');
    const verification = await verificationBeside();
    expect(isVerified(verification)).toBe(true);
    expect(verification.checks.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
    expect(verification.by).toBe('n0');
    expect(await readdir(join(replica.dataDir, 'opened'))).toEqual([]);
  });

  it('tells of one whose file changed since: as the result of the job, an event and a condition', async () => {
    const bytes = await readFile(join(dir, name));
    bytes[10_000] = (bytes[10_000] ?? 0) ^ 4;
    await writeFile(join(dir, name), bytes);
    const { jobId } = (await replica.call('mutation', 'backups.verify', { name })) as { jobId: string };
    expect(await ended(jobId)).toMatchObject({
      phase: 'succeeded',
      result: { name, verified: false, failed: 'footer', restoreMs: null },
    });
    expect(isVerified(await verificationBeside())).toBe(false);
    expect(await stateOf()).toBe('failed');
    const events = async () =>
      ((await replica.call('query', 'events.list', { limit: 50 })) as { events: { type: string; subject: string }[] })
        .events;
    await expect
      .poll(
        async () =>
          (await events()).filter(({ type }) => type === 'backup.verification-failed').map(({ subject }) => subject),
        PATIENCE,
      )
      .toEqual([name]);
    const conditions = async () =>
      ((await replica.call('query', 'cluster.status')) as { healthChecks: { code: string; subject: string }[] })
        .healthChecks;
    await expect
      .poll(
        async () => (await conditions()).filter(({ code }) => code === 'BACKUP_CORRUPT').map(({ subject }) => subject),
        PATIENCE,
      )
      .toEqual(['n0']);
  });
});
