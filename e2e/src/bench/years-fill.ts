/**
 * Fills a cluster with the data of years of use for the "years" benchmark. The data is created through the API, with
 * the daemon's own codecs and queue, and as backup files.
 */
import { linkSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { JOB_BULK_MAX } from '@quorate/core/api/jobs';
import { ManifestSchema } from '@quorate/core/cluster-backups/snapshots/manifest';
import {
  formatSnapshotName,
  manifestFileName,
  verificationFileName,
} from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { VerificationSchema } from '@quorate/core/cluster-backups/snapshots/verification';
import { childEnv, repoRoot } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';

/**
 * The amounts of data to create. `people` is the number of users, of sessions and of API tokens. `jobsOver` counts
 * finished jobs, and `bytes` is the database size to pad to. The keys are passed to fill-years.mjs as JSON.
 */
export const FULL_AMOUNTS = {
  people: 10_000,
  audit: 200_000,
  events: 100_000,
  jobsOver: 100_000,
  jobsWaiting: 20_000,
  schedules: 500,
  snapshots: 2_000,
  bytes: 1e9,
};
export type Amounts = typeof FULL_AMOUNTS;
/** Just enough data to fill one page of each list. */
export const ONE_PAGE_AMOUNTS: Amounts = {
  people: 100,
  audit: 100,
  events: 100,
  jobsOver: 100,
  jobsWaiting: 200,
  schedules: 60,
  snapshots: 110,
  bytes: 0,
};

/** The timeout for all slow operations of the benchmark. */
export const LONG_TIMEOUT_MS = 900_000;
const SNAPSHOT_EVERY_MS = 6 * 3_600_000;
const SCHEDULE_BATCH_SIZE = 10;

/** Returns the full amounts multiplied by `fraction`, rounded up. */
export const scaleAmounts = (fraction: number): Amounts =>
  Object.fromEntries(
    Object.entries(FULL_AMOUNTS).map(([name, amount]) => [name, Math.ceil(amount * fraction)]),
  ) as Amounts;

/**
 * Creates all data except backups, and returns the progress output. Half of the waiting jobs need an external worker,
 * and the other half are delayed.
 */
export const fillRecords = async (replica: Replica, amounts: Amounts): Promise<string> => {
  const request = {
    ...amounts,
    url: `https://${replica.address.clientHost}:${replica.address.clientPort}`,
    pkiDir: path.join(replica.dataDir, 'pki'),
  };
  const command = [process.execPath, path.join(repoRoot(), 'e2e/dist/fill-years.mjs'), JSON.stringify(request)];
  const { stdout } = expectSuccess(
    'filling the database',
    await runCommand(command, { env: childEnv(), timeoutMs: LONG_TIMEOUT_MS }),
  );
  const mutateWithRetry = (procedure: string, input: object) =>
    waitFor(() => replica.mutate(procedure, input), { timeoutMs: 120_000, description: `${procedure} to succeed` });
  const job = (index: number) => ({ kind: 'mail.send', queue: 'mail', payload: { to: `person-${index}@example.org` } });
  for (const [from, length] of toBatches(amounts.jobsWaiting, JOB_BULK_MAX / 2)) {
    const jobs = Array.from({ length }, (_, index) =>
      index % 2 === 0 ? job(from + index) : { ...job(from + index), delay: `${24 + (index % 500)}h` },
    );
    await mutateWithRetry('jobs.enqueueMany', { jobs });
  }
  // Use a month half a year from now, so that no schedule runs during the benchmark.
  const month = ((new Date().getUTCMonth() + 6) % 12) + 1;
  for (const [from, length] of toBatches(amounts.schedules, SCHEDULE_BATCH_SIZE)) {
    const put = (index: number) =>
      mutateWithRetry('schedules.put', {
        name: `report-${index}`,
        timing: { cron: `${index % 60} 3 * ${month} *` },
        job: job(index),
      });
    await Promise.all(Array.from({ length }, (_, index) => put(from + index)));
  }
  return stdout;
};

/** Splits `total` items into batches of at most `batchSize`. */
const toBatches = (total: number, batchSize: number): readonly (readonly [from: number, length: number])[] =>
  Array.from({ length: Math.ceil(total / batchSize) }, (_, index) => [
    index * batchSize,
    Math.min(batchSize, total - index * batchSize),
  ]);

/**
 * Creates `count` older backups on each replica, as if they had been copied and verified there. Each is a hard link to
 * `seed`, a small verified backup on the replica `home`, with its own manifest and verification file. The replicas
 * register the files automatically.
 */
export const placeSnapshots = (
  replicas: readonly Replica[],
  { home, seed, count }: { home: Replica; seed: string; count: number },
): void => {
  const backupDir = ({ dataDir }: Replica): string => path.join(dataDir, 'backups');
  const file = path.join(backupDir(home), seed);
  const manifest = ManifestSchema.parse(JSON.parse(readFileSync(manifestFileName(file), 'utf8')));
  const verification = VerificationSchema.parse(JSON.parse(readFileSync(verificationFileName(file), 'utf8')));
  for (const replica of replicas) mkdirSync(backupDir(replica), { recursive: true, mode: 0o700 });
  for (let index = 1; index <= count; index += 1) {
    const takenAtMs = manifest.takenAtMs - index * SNAPSHOT_EVERY_MS;
    const name = formatSnapshotName(takenAtMs, manifest.sha256);
    for (const replica of replicas) {
      const to = path.join(backupDir(replica), name);
      writeFileSync(manifestFileName(to), JSON.stringify({ ...manifest, name, takenAtMs }));
      writeFileSync(
        verificationFileName(to),
        JSON.stringify({ ...verification, atMs: takenAtMs + 1_000, by: replica.name }),
      );
      linkSync(file, to);
    }
  }
};
