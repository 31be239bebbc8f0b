/** Reads a VM from the nodes that have it, and verifies each node's signed record. */

import { AppError } from '@quorate/core/errors/app-error';
import { hasProcess, type VmSpec, type VmStatus } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { LOCATE_TIMEOUT_MS } from './locator';
import { requireClusterKey } from './signed-records';
import { type SignatureProblem, type VerifiedVm, verifyVm } from './vm-signature';

/** What one node has of a VM. Only `verified` may be written to a record without an administrator's request. */
export type NodeCopy = {
  readonly node: string;
  readonly spec: VmSpec;
  readonly status: VmStatus;
  readonly verified: VerifiedVm | SignatureProblem;
};
export type TrustedCopy = NodeCopy & { readonly verified: VerifiedVm };

export const isTrusted = (copy: NodeCopy): copy is TrustedCopy => typeof copy.verified !== 'string';

/**
 * Returns the desired state that matches what a node has. An HA VM without a process keeps `recorded`, because its
 * watchdog or a reboot may have stopped it.
 */
export const toDesiredState = (
  { spec, status }: Pick<NodeCopy, 'spec' | 'status'>,
  recorded: VmRecord['desired'] = 'stopped',
): VmRecord['desired'] => {
  if (hasProcess(status.state)) return 'running';
  return spec.ha ? recorded : 'stopped';
};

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
    const { spec, status, signed } = found;
    copies.push({ node, spec, status, verified: verifyVm(requireClusterKey(deps), { id, node, signed }) });
  };
  await Promise.all(nodes.map(query));
  signal.throwIfAborted();
  return { copies, unreachable };
};

/** Returns the copy that runs, or else the one with the highest order. Throws `VM_BUSY` if a copy is being migrated. */
export const chooseCopy = <Copy extends NodeCopy>(copies: readonly Copy[]): Copy | undefined => {
  for (const copy of copies) requireNotMigrating(copy);
  const getOrder = (copy: NodeCopy): bigint => (isTrusted(copy) ? copy.verified.order : 0n);
  const sorted = copies.toSorted((a, b) => Number(getOrder(b) - getOrder(a)));
  return sorted.find(({ status }) => hasProcess(status.state)) ?? sorted[0];
};

/** Throws `VM_BUSY` while a node waits for the outcome of a migration, because the VM may end up on another node. */
export const requireNotMigrating = ({ spec, status }: NodeCopy): void => {
  if (status.state !== 'migrating') return;
  throw new AppError('VM_BUSY', {
    message: `VM ${spec.name} is being migrated`,
    hint: 'Retry when the migration has finished.',
  });
};
