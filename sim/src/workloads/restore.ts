/**
 * Restores a cluster backup, and sometimes undoes that. Whatever interrupts a restore, all replicas must reach the same
 * outcome, the hold must end, and no deleted record may return.
 */
import type { Cluster } from '../cluster/cluster';
import { MINUTE, SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, type Workload } from './workload';

const OUTDATED = 'outdated';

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

/** Accepts the defaults of a pending review. Returns true once the cluster is not on hold. */
export const endHold = async (api: Cluster['api']): Promise<boolean> => {
  const { review } = await api.restore.status.query();
  if (review?.state === 'pending') await api.restore.accept.mutate({ id: review.id });
  return review !== null && !review.isOnHold;
};

/** Creates a backup with a schedule and an alert channel that are then deleted, and that no restore may return. */
const createOutdatedBackup = async (cluster: Cluster): Promise<string> => {
  const { alerts, schedules } = cluster.api;
  await schedules.put.mutate({ name: OUTDATED, timing: { every: '1h' }, job: { kind: 'noop' } });
  await alerts.putChannel.mutate({ name: OUTDATED, kind: 'webhook', url: 'http://192.0.2.1/' });
  const name = await createBackup(cluster);
  await schedules.remove.mutate({ name: OUTDATED });
  await alerts.deleteChannel.mutate({ name: OUTDATED });
  return name;
};

const requireNothingReturned = async ({ api }: Cluster): Promise<void> => {
  const records = [...(await api.schedules.list.query({})).schedules, ...(await api.alerts.list.query()).channels];
  if (records.some(({ name }) => name === OUTDATED)) violate('a restore has returned a deleted record unasked');
};

export const restore: Workload = {
  name: 'restores',
  everyMs: 15 * SECOND,
  start: async (cluster, random) => {
    const name = await createOutdatedBackup(cluster);
    let lastGeneration = 1;
    /** Accepts the review of a restore that has finished. */
    const settle = async (): Promise<boolean> => {
      const generation = await findSettledGeneration(cluster);
      if (generation === null) return false;
      if (generation < lastGeneration) violate(`the generation has returned from ${lastGeneration} to ${generation}`);
      if (generation > 1 && !(await endHold(cluster.api))) return false;
      await requireNothingReturned(cluster);
      lastGeneration = generation;
      cluster.isRollingBack = false;
      return true;
    };
    return {
      step: async () => {
        if (cluster.isRollingBack) return void (await attempt(null, settle));
        const last = (await attempt(null, () => cluster.api.restore.status.query()))?.restore;
        if (last?.canUndo && random.next() < 0.3) {
          cluster.beginRollback();
          const { id } = last;
          return void (await attempt(`undoes restore ${id}`, () =>
            cluster.api.restore.undo.mutate({ id, confirm: id }),
          ));
        }
        if (!(await attempt(null, () => cluster.api.restore.plan.query({ name })))?.isAllowed) return;
        cluster.beginRollback();
        await attempt(`restores ${name}`, () => cluster.api.restore.start.mutate({ name, confirm: name }));
      },
      finish: async () => void (await until('the restore has ended on all replicas', settle, 10 * MINUTE)),
      verify: async () => undefined,
    };
  },
};
