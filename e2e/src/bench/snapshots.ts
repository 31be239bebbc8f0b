/**
 * Helpers that benchmarks use to create cluster backups (snapshots), wait for their verification, and read their
 * durations.
 */
import { ListSnapshotsOutputSchema, SnapshotJobOutputSchema } from '@quorate/core/api/backups';
import { JobSchema, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';

const VERIFY_TIMEOUT_MS = 120_000;
const COPIES_TIMEOUT_MS = 900_000;

/**
 * Creates a backup and waits for its job. It uses the API, because starting the CLI would take as much CPU time as the
 * backup.
 */
export const takeSnapshot = async (cluster: Cluster, replica: Replica): Promise<void> => {
  const request = {
    method: 'POST',
    path: '/v1/backups',
    body: { replica: replica.name },
    token: cluster.adminToken(),
  } as const;
  const { jobId } = SnapshotJobOutputSchema.parse(expectStatus('taking a snapshot', await replica.call(request), 202));
  const phase = async (): Promise<string> =>
    JobSchema.parse(await getJson(cluster, replica, `/v1/jobs/${jobId}`)).phase;
  await waitFor(async () => (await phase()) === 'succeeded', {
    timeoutMs: 120_000,
    everyMs: 100,
    description: 'the snapshot to be taken',
  });
};

/** Sends a GET request as the administrator and returns the parsed body. Throws unless the status is 200. */
export const getJson = async (cluster: Cluster, replica: Replica, route: string): Promise<unknown> =>
  expectStatus(route, await replica.call({ path: route, token: cluster.adminToken(), timeoutMs: 60_000 }), 200);

type ListedSnapshot = { readonly name: string; readonly takenAt: string; readonly durationMs: number };

/** Returns the newest backup's name, its start time, and the time it took to write to disk. */
export const getNewestSnapshot = async (cluster: Cluster, replica: Replica): Promise<ListedSnapshot> => {
  const [newest] = ListSnapshotsOutputSchema.parse(await getJson(cluster, replica, '/v1/backups')).snapshots;
  if (newest === undefined) throw new Error('there is no snapshot');
  return newest;
};

/** Returns the run time of the newest successful job of a kind in milliseconds, excluding its time in the queue. */
const newestJobMs = async (cluster: Cluster, replica: Replica, kind: string): Promise<number> => {
  const { jobs } = ListJobsOutputSchema.parse(
    await getJson(cluster, replica, `/v1/jobs?phase=succeeded&kind=${kind}&limit=1`),
  );
  return Date.parse(jobs[0]?.endedAt ?? '') - Date.parse(jobs[0]?.startedAt ?? '');
};

/** Waits for the automatic verification of the newest backup, and returns its duration in milliseconds. */
export const waitForVerification = async (cluster: Cluster, replica: Replica): Promise<number> => {
  await waitFor(
    async () =>
      ListSnapshotsOutputSchema.parse(await getJson(cluster, replica, '/v1/backups')).snapshots[0]?.state ===
      'verified',
    {
      timeoutMs: VERIFY_TIMEOUT_MS,
      everyMs: 200,
      description: 'the snapshot to be verified',
    },
  );
  return newestJobMs(cluster, replica, 'backup.verify');
};

/** Waits until the cluster lists at least `count` backups, and all backups are verified on every replica. */
export const waitForBackupCopies = async (cluster: Cluster, count: number): Promise<void> => {
  const areAllVerified = async (): Promise<boolean> => {
    for (let cursor: string | null = ''; cursor !== null;) {
      const page = ListSnapshotsOutputSchema.parse(
        await getJson(cluster, cluster.replica(0), `/v1/backups?limit=500${cursor && `&cursor=${cursor}`}`),
      );
      const hasMissingCopy = page.snapshots.some(
        ({ copies }) =>
          copies.filter(({ verification }) => verification.state === 'verified').length < cluster.replicas.length,
      );
      if (hasMissingCopy || (page.total ?? 0) < count) return false;
      cursor = page.nextCursor as string | null;
    }
    return true;
  };
  await waitFor(areAllVerified, {
    timeoutMs: COPIES_TIMEOUT_MS,
    everyMs: 1_000,
    description: 'all snapshots to be verified on all replicas',
  });
};
