/** Decides from the nodes' signed copies which running HA VMs keep a claim. See "Rival claims" in DESIGN.md. */
import { startReconciler } from '../../../platform/resources/reconciler';
import type { Requester } from '../leases/node-lease';
import type { VmsDeps } from './deps';
import { hasEnded } from './former-nodes';
import { fetchCopies, mayBeRunning } from './node-copies';
import { readKnownOrder } from './record-order';

const MAX_CONCURRENT_CHECKS = 16;

/**
 * Checks whether a running HA VM may keep its claim although no record assigns the VM to the node. That requires a copy
 * that this cluster gave to the node, and that the VM is not known to have left the node since.
 */
export const mayRunUnassigned = async (deps: VmsDeps, id: string, { node, signal }: Requester): Promise<boolean> => {
  const [stored] = (await deps.store.read(signal)).find('id', id);
  const isCurrent = stored !== undefined && (await readKnownOrder(deps, stored, signal)) === null;
  // A user can change a record that names the wrong node before the real node has requested its claim.
  if (isCurrent && !(await deps.claims.isReclaimPeriod(signal))) return false;
  const placement = (await fetchCopies(deps, { id, nodes: [node] }, signal)).copies[0]?.placement;
  if (placement === undefined || (stored !== undefined && hasEnded(placement, stored.value))) return false;
  return placement.spec.ha && !(await deps.store.wasDeleted(placement.spec, signal));
};

/** Returns true if the VM has left the node, and the node does not show a copy from a later placement. */
export const hasLeftNode = async (deps: VmsDeps, id: string, { node, signal }: Requester): Promise<boolean> => {
  const record = deps.store.cache.find('id', id)[0]?.value;
  if (record === undefined || record.node === node) return false;
  if (!record.formerNodes?.some((former) => former.node === node)) return false;
  const [copy] = (await fetchCopies(deps, { id, nodes: [node] }, signal)).copies;
  return !(copy !== undefined && mayBeRunning(copy, record) && copy.placement?.spec.ha);
};

/** A former node can get a claim before the record has learned from another node's copy that the VM has left. */
export const startFormerClaimCheck = (deps: VmsDeps): void => {
  const request = startReconciler(deps, {
    name: 'vm-former-claims',
    concurrency: MAX_CONCURRENT_CHECKS,
    reconcile: async (id, signal) => {
      await deps.claims.demoteFormerNode(id, signal);
      return undefined;
    },
  });
  deps.store.subscribe(({ before, after }) => {
    if (after === undefined || before === after) return;
    const { provisional, formerNodes, spec } = after.value;
    if (provisional !== undefined && formerNodes !== undefined && spec.ha) request(spec.id);
  });
};
