/**
 * The evidence that a VM was moved to its project. A restored record follows a move that its node reports only with
 * this evidence, because a compromised node could otherwise give a VM to any project.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import type { VmsDeps } from './deps';

type KeyDeps = Pick<VmsDeps, 'clusterKey'>;

const requireKey = ({ clusterKey }: KeyDeps): ClusterKey => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this replica does not have the cluster key yet' });
  return key;
};

const computeSignature = (key: ClusterKey, { id, project }: VmSpec, fence: string): string =>
  createHmac('sha256', key.deriveKey('vm move'))
    .update(JSON.stringify([id, project, fence]))
    .digest('hex');

/**
 * Returns the spec with a signature of its project.
 *
 * @param fence - Higher than the fencing token of the record before the move, and not higher than that of the move.
 * @throws AppError `CLUSTER_KEY_MISSING` without the cluster key.
 */
export const signMove = (deps: KeyDeps, spec: VmSpec, fence: bigint): VmSpec => ({
  ...spec,
  lastMove: { fence: String(fence), signature: computeSignature(requireKey(deps), spec, String(fence)) },
});

/**
 * Returns true if the cluster moved the VM to the spec's project after the fencing token `lastFence`.
 *
 * @throws AppError `CLUSTER_KEY_MISSING` without the cluster key.
 */
export const wasMovedAfter = (deps: KeyDeps, spec: VmSpec, lastFence: bigint): boolean => {
  if (spec.lastMove === undefined || BigInt(spec.lastMove.fence) <= lastFence) return false;
  const { fence, signature } = spec.lastMove;
  const key = requireKey(deps);
  return [key, ...(key.former ?? [])].some((candidate) =>
    timingSafeEqual(Buffer.from(computeSignature(candidate, spec, fence)), Buffer.from(signature)),
  );
};
