/** Backs up and restores the cluster of the drill `random-operations`, and undoes a restore. */
import { isDeepStrictEqual } from 'node:util';
import { RestoreStartedOutputSchema, RestoreStatusOutputSchema } from '@quorate/core/api/restore';
import type { RestoreReview } from '@quorate/core/cluster-backups/restore/review';
import { z } from 'zod';
import type { Replica } from '../harness/replica';
import { StopWaitingError, waitFor } from '../harness/wait-for';
import { waitForLinks } from './interruptions';
import { type Group, getEnforcedGroups, type Model } from './model';
import { deleteMissingVms } from './records';
import { type ApiRequest, complete, submit, type Testbed, toRequest, trustNodes, WAIT } from './testbed';

/** A restore or an undo. `groups` are the security groups in the data that it returns to. */
type Switch = { readonly model: Model; readonly request: ApiRequest; readonly groups: readonly Group[] };

const SnapshotResultSchema = z.object({ name: z.string() });

/** Creates a cluster backup on the first replica, and returns its name. */
export const backUpCluster = async ({ api, cluster }: Testbed): Promise<string> => {
  const result = await complete(api, toRequest(api.backups.create, { replica: cluster.replica(0).name }));
  return SnapshotResultSchema.parse(result).name;
};

/**
 * Runs a restore or an undo. It may change only the stored security groups. All VMs and VM backups must stay as they
 * are, and the nodes must keep their filters until the review is accepted.
 *
 * @returns The operation's ID, the expected model, and a note for the log.
 */
export const switchClusterData = async (testbed: Testbed, { model, request, groups }: Switch) => {
  const { api, cluster } = testbed;
  await testbed.connectTo(cluster.replica(0));
  const { id } = RestoreStartedOutputSchema.parse(await submit(request));
  await Promise.all(cluster.replicas.map((replica) => waitForReview(replica, id)));
  const { state } = await waitForReview(cluster.replica(0), id);
  const enforced = getEnforcedGroups(model);
  if (state !== 'pending' && !isDeepStrictEqual(groups, enforced))
    throw new Error(`operation ${id} changes the security groups, but its review is ${state}`);
  await waitForLinks(testbed);
  await trustNodes(api);
  const deleted = await deleteMissingVms(api, model);
  const expected: Model = { ...model, groups, review: state === 'pending' ? { id, groups: enforced } : null };
  return { id, expected, note: `${id}, review ${state}, missing VMs deleted: ${deleted.join(', ') || 'none'}` };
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
