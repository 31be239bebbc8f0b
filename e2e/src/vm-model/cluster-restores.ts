/** Backs up and restores the cluster of the drill `random-operations`, and undoes a restore. */
import { isDeepStrictEqual } from 'node:util';
import { RestoreStartedOutputSchema, RestoreStatusOutputSchema } from '@quorate/core/api/restore';
import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import * as z from 'zod';
import type { Replica } from '../harness/replica';
import { StopWaitingError, waitFor } from '../harness/wait-for';
import { waitForLinks } from './interruptions';
import type { Group, Model } from './model';
import { type ApiRequest, complete, submit, type Testbed, toRequest, WAIT } from './testbed';

/** A restore or an undo. `groups` are the security groups in the data that it returns to. */
type Switch = { readonly model: Model; readonly request: ApiRequest; readonly groups: readonly Group[] };

const SnapshotResultSchema = z.object({ name: z.string() });

/** Creates a cluster backup on the first replica, and returns its name. */
export const backUpCluster = async ({ api, cluster }: Testbed): Promise<string> => {
  const result = await complete(api, toRequest(api.backups.create, { replica: cluster.replica(0).name }));
  return SnapshotResultSchema.parse(result).name;
};

/**
 * Runs a restore or an undo. Its review must ask if the security groups differ from those in the data that it returns to.
 *
 * @returns The review.
 */
export const switchClusterData = async (testbed: Testbed, { model, request, groups }: Switch) => {
  const { cluster } = testbed;
  await testbed.connectTo(cluster.replica(0));
  const { id } = RestoreStartedOutputSchema.parse(await submit(request));
  await Promise.all(cluster.replicas.map((replica) => waitForReview(replica, id)));
  const review = await waitForReview(cluster.replica(0), id);
  if (review.state !== 'pending' && !isDeepStrictEqual(groups, model.groups))
    throw new Error(`operation ${id} would change the security groups, but its review is ${review.state}`);
  await waitForLinks(testbed);
  return review;
};

export const waitUntilHoldEnds = async ({ cluster }: Testbed, id: string): Promise<void> => {
  for (const replica of cluster.replicas)
    await waitFor(async () => !(await waitForReview(replica, id)).isOnHold, {
      ...WAIT,
      description: 'the hold to end',
    });
};

const waitForReview = (replica: Replica, id: string): Promise<RestoreReview> => {
  const readReview = async (): Promise<RestoreReview> => {
    const { restore, refused, review } = RestoreStatusOutputSchema.parse(await replica.query('restore.status'));
    const phase = restore?.id === id ? restore.phase : 'unknown';
    if (refused?.id === id || phase === 'aborted')
      throw new StopWaitingError(`operation ${id} was aborted: ${(refused?.id === id ? refused : restore)?.reason}`);
    if (phase !== 'done' || review === null || review.id !== id)
      throw new Error(`its phase is ${phase}, and the latest review is ${JSON.stringify(review)}`);
    return review;
  };
  return waitFor(readReview, { ...WAIT, everyMs: 300, description: `${replica.name} to finish operation ${id}` });
};
