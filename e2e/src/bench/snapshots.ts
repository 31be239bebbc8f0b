/** Snapshots of a cluster under the benchmark: taken, verified, and how long the jobs took that did it. */
import { ListSnapshotsOutputSchema, SnapshotJobOutputSchema } from '@quorate/core/api/backups';
import { JobSchema, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';

const VERIFIED_WITHIN_MS = 120_000;

/** Over the API: the start of a command would take as much of the processors as the snapshot. */
export const takeSnapshot = async (cluster: Cluster, replica: Replica): Promise<void> => {
  const wish = {
    method: 'POST',
    path: '/v1/backups',
    body: { replica: replica.name },
    token: cluster.adminToken(),
  } as const;
  const { jobId } = SnapshotJobOutputSchema.parse(expectStatus('taking a snapshot', await replica.call(wish), 202));
  const phase = async (): Promise<string> => JobSchema.parse(await get(cluster, replica, `/v1/jobs/${jobId}`)).phase;
  await waitFor(async () => (await phase()) === 'succeeded', {
    timeoutMs: 120_000,
    everyMs: 100,
    what: 'the snapshot to be taken',
  });
};

export const get = async (cluster: Cluster, replica: Replica, route: string): Promise<unknown> =>
  expectStatus(route, await replica.call({ path: route, token: cluster.adminToken(), timeoutMs: 60_000 }), 200);

type ListedSnapshot = { readonly name: string; readonly takenAt: string; readonly durationMs: number };

/** Its name, when it was begun, and how long it took until it was whole on the disk. */
export const newestSnapshot = async (cluster: Cluster, replica: Replica): Promise<ListedSnapshot> => {
  const [newest] = ListSnapshotsOutputSchema.parse(await get(cluster, replica, '/v1/backups')).snapshots;
  if (newest === undefined) throw new Error('there is no snapshot');
  return newest;
};

/** How long the newest job of a kind ran, without its way through the queue. */
const newestJobMs = async (cluster: Cluster, replica: Replica, kind: string): Promise<number> => {
  const { jobs } = ListJobsOutputSchema.parse(
    await get(cluster, replica, `/v1/jobs?phase=succeeded&kind=${kind}&limit=1`),
  );
  return Date.parse(jobs[0]?.endedAt ?? '') - Date.parse(jobs[0]?.startedAt ?? '');
};

/** Waits until the newest snapshot is verified, which begins by itself. */
export const verifiedIn = async (cluster: Cluster, replica: Replica): Promise<number> => {
  await waitFor(
    async () =>
      ListSnapshotsOutputSchema.parse(await get(cluster, replica, '/v1/backups')).snapshots[0]?.state === 'verified',
    {
      timeoutMs: VERIFIED_WITHIN_MS,
      everyMs: 200,
      what: 'the snapshot to be verified',
    },
  );
  return newestJobMs(cluster, replica, 'backup.verify');
};
