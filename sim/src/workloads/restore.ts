/** Restores a cluster backup. All replicas must reach the same outcome, whatever interrupts the restore. */
import type { Cluster } from '../cluster/cluster';
import { MINUTE, SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, type Workload } from './workload';

/** Creates a cluster backup, and returns its name once it is verified. */
export const createBackup = async ({ api }: Cluster): Promise<string> => {
  const { jobId } = await api.backups.create.mutate({});
  await until('the backup has succeeded', async () => (await api.jobs.show.query({ id: jobId })).phase === 'succeeded');
  const { snapshots } = await api.backups.list.query({});
  return snapshots[0]?.name ?? '';
};

/** Returns the cluster's generation, or null while a replica is restoring or the replicas disagree. */
export const findSettledGeneration = async ({ replicas }: Cluster): Promise<number | null> => {
  const generations = new Set<number>();
  for (const { admin } of replicas) {
    const { restore } = await admin.restore.status.query();
    if (restore !== null && restore.phase !== 'done' && restore.phase !== 'aborted') return null;
    generations.add((await admin.cluster.status.query()).generation);
  }
  return generations.size === 1 ? ([...generations][0] ?? null) : null;
};

export const restore: Workload = {
  name: 'restores',
  everyMs: 15 * SECOND,
  start: async (cluster) => {
    const name = await createBackup(cluster);
    let lastGeneration = 1;
    /** Accepts the review of a restore that has finished. */
    const settle = async (): Promise<boolean> => {
      const generation = await findSettledGeneration(cluster);
      if (generation === null) return false;
      if (generation < lastGeneration) violate(`the generation has returned from ${lastGeneration} to ${generation}`);
      const { review } = await cluster.api.restore.status.query();
      if (review?.state === 'pending') await cluster.api.restore.accept.mutate({ id: review.id });
      lastGeneration = generation;
      cluster.isRollingBack = false;
      return true;
    };
    return {
      step: async () => {
        if (cluster.isRollingBack) return void (await attempt(null, settle));
        if (!(await attempt(null, () => cluster.api.restore.plan.query({ name })))?.isAllowed) return;
        cluster.beginRollback();
        await attempt(`restores ${name}`, () => cluster.api.restore.start.mutate({ name, confirm: name }));
      },
      finish: async () => void (await until('the restore has ended on all replicas', settle, 10 * MINUTE)),
      verify: async () => undefined,
    };
  },
};
