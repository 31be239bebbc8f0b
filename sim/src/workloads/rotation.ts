/** Rotates the CA and the cluster key. A rotation that a fault interrupts must finish without a command. */

import { isTaskOpen } from '@quorate/core/api/tasks';
import type { Cluster } from '../cluster/cluster';
import { findOperation } from '../cluster/tasks';
import { MINUTE, SECOND, until } from '../scenario';
import { attempt, type Workload } from './workload';

export const startCaRotation = async ({ api }: Cluster) =>
  api.ca.start.mutate({ confirm: (await api.cluster.status.query()).caFingerprint });

/** Returns true if no rotation of the CA or of the cluster key is in progress. */
export const areRotationsDone = async (cluster: Cluster): Promise<boolean> =>
  [await findOperation(cluster, 'ca.rotate'), await findOperation(cluster, 'cluster-key.rotate')].every(
    (task) => task === undefined || !isTaskOpen(task),
  );

export const rotation: Workload = {
  name: 'key rotation',
  everyMs: 20 * SECOND,
  start: async (cluster, random) => ({
    step: async () => {
      if (!(await attempt(null, () => areRotationsDone(cluster)))) return;
      if (random.next() < 0.5) await attempt('rotates the CA', () => startCaRotation(cluster));
      else
        await attempt('rotates the cluster key', () => cluster.api.tasks.start.mutate({ kind: 'cluster-key.rotate' }));
    },
    finish: async () => void (await until('the rotations have finished', () => areRotationsDone(cluster), 10 * MINUTE)),
    verify: async () => {
      const statuses = await Promise.all(cluster.replicas.map(({ admin }) => admin.cluster.status.query()));
      await until(
        'all replicas have one CA',
        () => new Set(statuses.map((status) => status.caFingerprint)).size === 1,
        0,
      );
    },
  }),
};
