/** Reads a VM from the nodes that have it, and verifies each node's signed record. */

import { AppError } from '@quorate/core/errors/app-error';
import type { VmSpec, VmStatus } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import type { VmsDeps } from './deps';
import { hasEnded, type Placement, withoutAbandonedFailovers } from './former-nodes';
import { LOCATE_TIMEOUT_MS } from './locator';
import { readPlacementKey } from './placement-key';
import { requireClusterKey } from './signed-records';
import { type SignatureProblem, type VerifiedVm, verifyPlacement, verifyVm } from './vm-signature';

/** What one node has of a VM. Only `verified` may be written to a record without an administrator's request. */
export type NodeCopy = {
  readonly node: string;
  readonly spec: VmSpec;
  readonly status: VmStatus;
  /** The highest fencing token that the node has accepted for the VM. */
  readonly fence: string;
  /** Undefined unless this cluster has given the VM to the node. Unlike `verified`, it survives a lost cluster key. */
  readonly placement: Placement | undefined;
  readonly verified: VerifiedVm | SignatureProblem;
};
export type TrustedCopy = NodeCopy & { readonly verified: VerifiedVm };

export const isTrusted = (copy: NodeCopy): copy is TrustedCopy => typeof copy.verified !== 'string';

/** Returns true if the cluster has given the VM to the copy's node, and the record does not show that it has left. */
export const mayBeRunning = ({ placement }: NodeCopy, record: Placement): boolean =>
  placement !== undefined && !hasEnded(placement, record);

/** Returns the nodes that have a copy of the VM, and the nodes that do not respond. `node` is always included. */
export const locateOnAllNodes = async (
  deps: VmsDeps,
  { node, spec }: { readonly node: string; readonly spec: Pick<VmSpec, 'id'> },
  signal: AbortSignal,
) => {
  const knownNodes = (await deps.nodes(signal)).map(({ name }) => name);
  return deps.locateVm(spec.id, [...new Set([node, ...deps.links.connectedNodes(), ...knownNodes])]);
};

/** Queries `nodes` for one VM. `unreachable` lists those that do not respond. Throws `CLUSTER_KEY_MISSING`. */
export const fetchCopies = async (
  deps: VmsDeps,
  { id, nodes }: { readonly id: string; readonly nodes: readonly string[] },
  signal: AbortSignal,
) => {
  const copies: NodeCopy[] = [];
  const unreachable: string[] = [];
  const query = async (node: string): Promise<void> => {
    const response = await deps.links
      .call({ node, call: vmCalls.specs }, { id }, { signal: withTimeout(signal, LOCATE_TIMEOUT_MS) })
      .catch(() => void unreachable.push(node));
    const found = response?.vms.find((vm) => vm.spec.id === id);
    if (found === undefined) return;
    const { spec, status, fence, signed } = found;
    const content = verifyVm(requireClusterKey(deps), { id, node, signed });
    const verified = typeof content === 'string' ? content : withoutAbandonedFailovers(content, deps);
    const placementKey = verified === 'invalid-signature' ? await readPlacementKey(deps, signal) : undefined;
    const placement =
      typeof verified === 'string' ? placementKey && verifyPlacement(placementKey, { id, node, signed }) : verified;
    copies.push({ node, spec, status, fence, placement, verified });
  };
  await Promise.all(nodes.map(query));
  signal.throwIfAborted();
  return { copies, unreachable };
};

/**
 * Returns the copy with the highest order, except for the copies of former nodes, whose order an adoption can have
 * raised. Throws `VM_BUSY` if that copy is being migrated.
 */
export const chooseNewest = (copies: readonly TrustedCopy[]): TrustedCopy | undefined => {
  const sorted = copies.toSorted((a, b) => Number(b.verified.order - a.verified.order));
  const newest = sorted.find((copy) => !copies.some((other) => hasEnded(copy.verified, other.verified))) ?? sorted[0];
  if (newest !== undefined) requireNotMigrating(newest);
  return newest;
};

/** Throws `VM_BUSY` while a node waits for the outcome of a migration, because the VM may end up on another node. */
export const requireNotMigrating = ({ spec, status }: NodeCopy): void => {
  if (status.state !== 'migrating') return;
  throw new AppError('VM_BUSY', {
    message: `VM ${spec.name} is being migrated`,
    hint: 'Retry when the migration has finished.',
  });
};
