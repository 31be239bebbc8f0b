/** What years of use leave in a cluster, put there in minutes: through the API, by the daemon's own codecs and queue, and as files of snapshots. */
import { linkSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { JOB_BULK_MAX } from '@quorate/core/api/jobs';
import { ManifestSchema } from '@quorate/core/backup/manifest';
import { manifestNameOf, snapshotNameAt, verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { VerificationSchema } from '@quorate/core/backup/verification';
import type { Cluster } from '../harness/cluster';
import { childEnv, repoRoot } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { get } from './snapshots';

/** `people`: users, and as many sessions and API tokens. */
export const YEARS = {
  people: 10_000,
  audit: 200_000,
  events: 200_000,
  jobsOver: 100_000,
  jobsWaiting: 20_000,
  schedules: 500,
  snapshots: 2_000,
  bytes: 1e9,
};
export type Amounts = typeof YEARS;
/** So much that each list has a whole page to show. */
export const A_PAGE: Amounts = {
  people: 100,
  audit: 100,
  events: 100,
  jobsOver: 100,
  jobsWaiting: 200,
  schedules: 60,
  snapshots: 110,
  bytes: 0,
};

/** For whatever is waited for. */
export const PATIENCE_MS = 900_000;
const SNAPSHOT_EVERY_MS = 6 * 3_600_000;
const SCHEDULES_AT_ONCE = 10;

export const shareOf = (share: number): Amounts =>
  Object.fromEntries(Object.entries(YEARS).map(([name, all]) => [name, Math.ceil(all * share)])) as Amounts;

/** All but the snapshots. Half of the jobs that wait do so for a worker from outside, half for their time. Resolves to how it went, in words. */
export const fillRecords = async (replica: Replica, amounts: Amounts): Promise<string> => {
  const wish = {
    ...amounts,
    url: `https://${replica.address.clientHost}:${replica.address.clientPort}`,
    pkiDir: path.join(replica.dataDir, 'pki'),
  };
  const program = [process.execPath, path.join(repoRoot(), 'e2e/dist/fill-years.mjs'), JSON.stringify(wish)];
  const { stdout } = expectSuccess(
    'filling the database',
    await runCommand(program, { env: childEnv(), timeoutMs: PATIENCE_MS }),
  );
  const tell = (procedure: string, input: object) =>
    waitFor(() => replica.tell(procedure, input), { timeoutMs: 120_000, what: `${procedure} to be taken` });
  const job = (at: number) => ({ kind: 'mail.send', queue: 'mail', payload: { to: `person-${at}@example.org` } });
  for (const [from, length] of parts(amounts.jobsWaiting, JOB_BULK_MAX / 2)) {
    const jobs = Array.from({ length }, (_, at) =>
      at % 2 === 0 ? job(from + at) : { ...job(from + at), delay: `${24 + (at % 500)}h` },
    );
    await tell('jobs.enqueueMany', { jobs });
  }
  // Half a year from now: none ticks while it is measured.
  const month = ((new Date().getUTCMonth() + 6) % 12) + 1;
  for (const [from, length] of parts(amounts.schedules, SCHEDULES_AT_ONCE)) {
    const put = (at: number) =>
      tell('schedules.put', { name: `report-${at}`, timing: { cron: `${at % 60} 3 * ${month} *` }, job: job(at) });
    await Promise.all(Array.from({ length }, (_, at) => put(from + at)));
  }
  return stdout;
};

const parts = (total: number, each: number): readonly (readonly [from: number, length: number])[] =>
  Array.from({ length: Math.ceil(total / each) }, (_, at) => [at * each, Math.min(each, total - at * each)]);

/**
 * Older snapshots in the directories of these replicas, as if each had been copied and verified there: links to `seed`, a small one that `home` has taken and
 * verified, each with its own manifest and verification. The replicas enter them by themselves.
 */
export const placeSnapshots = (
  replicas: readonly Replica[],
  { home, seed, count }: { home: Replica; seed: string; count: number },
): void => {
  const dirOf = ({ dataDir }: Replica): string => path.join(dataDir, 'backups');
  const file = path.join(dirOf(home), seed);
  const manifest = ManifestSchema.parse(JSON.parse(readFileSync(manifestNameOf(file), 'utf8')));
  const verification = VerificationSchema.parse(JSON.parse(readFileSync(verificationNameOf(file), 'utf8')));
  for (const replica of replicas) mkdirSync(dirOf(replica), { recursive: true, mode: 0o700 });
  for (let at = 1; at <= count; at += 1) {
    const takenAtMs = manifest.takenAtMs - at * SNAPSHOT_EVERY_MS;
    const name = snapshotNameAt(takenAtMs, manifest.sha256);
    for (const replica of replicas) {
      const to = path.join(dirOf(replica), name);
      writeFileSync(manifestNameOf(to), JSON.stringify({ ...manifest, name, takenAtMs }));
      writeFileSync(
        verificationNameOf(to),
        JSON.stringify({ ...verification, atMs: takenAtMs + 1_000, by: replica.name }),
      );
      linkSync(file, to);
    }
  }
};

/** Until the cluster lists at least so many snapshots, each verified on every replica. */
export const copyingEnded = async (cluster: Cluster, count: number): Promise<void> => {
  const hasEnded = async (): Promise<boolean> => {
    for (let cursor: string | null = ''; cursor !== null; ) {
      const page = ListSnapshotsOutputSchema.parse(
        await get(cluster, cluster.replica(0), `/v1/backups?limit=500${cursor && `&cursor=${cursor}`}`),
      );
      const lacks = page.snapshots.some(
        ({ copies }) =>
          copies.filter(({ verification }) => verification.state === 'verified').length < cluster.replicas.length,
      );
      if (lacks || (page.total ?? 0) < count) return false;
      cursor = page.nextCursor as string | null;
    }
    return true;
  };
  await waitFor(hasEnded, {
    timeoutMs: PATIENCE_MS,
    everyMs: 3_000,
    what: 'all snapshots to be verified on all replicas',
  });
};
