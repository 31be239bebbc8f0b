/** Gives a replica with fake nodes the hold that a restore would have begun. */
import type { EtcdClient } from '@quorate/etcd/api';
import { createRestoreHold, reviewCodec, reviewUnchanged } from '../../../platform/restore-hold';
import { keys } from '../../../platform/store/keys';
import { createNoHold } from '../../../platform/testing/no-hold';
import { restoreReview } from '../../cluster-restore/review/testing/reviews';
import { putPermit } from '../ha-suspension/deps';

export type FakeRestore = {
  /** Above 1, the cluster has just been restored, and is on hold until its nodes have reported. */
  readonly generation?: number;
  /** True if the generation began with a recovery that has lost nothing, so that there is no hold. */
  readonly isLossless?: boolean;
  /** The nodes that an administrator has confirmed as off during the hold. */
  readonly confirmedOff?: readonly string[];
};

/** Begins a hold that needs no decision, unless another replica has done so. All existing records count as restored. */
const beginHold = async (etcd: EtcdClient, { generation = 1, confirmedOff = [] }: FakeRestore): Promise<void> => {
  const { revision } = await etcd.range({ prefix: keys.reviewState });
  const review = restoreReview({ state: 'not-required' });
  const value = reviewCodec.encode({ v: 1, ...review, mergedRevision: null, vmOrder: String(revision) });
  const permits = confirmedOff.map((node) => putPermit(node, { offInGeneration: generation }));
  await etcd.txn({
    compares: [reviewUnchanged(0n)],
    then: [{ kind: 'put', key: keys.reviewState, value }, ...permits],
  });
};

/** Returns the fields of the service context that depend on the hold. */
export const startFakeHold = (etcd: EtcdClient, options: FakeRestore, signal: AbortSignal) => {
  const isRestored = (options.generation ?? 1) > 1 && !options.isLossless;
  const restoreHold = isRestored ? createRestoreHold(etcd) : createNoHold();
  const serving = isRestored ? beginHold(etcd, options) : Promise.resolve();
  void serving.then(() => restoreHold.follow(signal)).catch((error) => signal.aborted || Promise.reject(error));
  return { restoreHold, untilServing: () => serving, untilAdmittingNodes: () => serving };
};
