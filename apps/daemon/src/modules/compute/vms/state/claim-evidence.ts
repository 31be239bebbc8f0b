/** Decides from the nodes' signed copies which running HA VMs keep a claim. See "Rival claims" in DESIGN.md. */
import type { Requester } from '../leases/node-lease';
import type { VmsDeps } from './deps';
import { fetchCopies, isTrusted } from './node-copies';
import { readKnownOrder } from './record-order';

/**
 * Checks whether a running HA VM may keep its claim although no record assigns the VM to the node. That requires a
 * valid copy, or a copy whose key a restore may have lost. Any node can forge the latter.
 *
 * The order of the copy does not count. A compromised node can get a higher order than the VM's real node, and the
 * record then follows the compromised node.
 */
export const mayRunUnassigned = async (deps: VmsDeps, id: string, { node, signal }: Requester): Promise<boolean> => {
  const [stored] = (await deps.store.read(signal)).find('id', id);
  const isCurrent = stored !== undefined && (await readKnownOrder(deps, stored, signal)) === null;
  // A user can change a record that names the wrong node before the real node has requested its claim.
  if (isCurrent && !(await deps.claims.isReclaimPeriod(signal))) return false;
  const [copy] = (await fetchCopies(deps, { id, nodes: [node] }, signal)).copies;
  if (copy === undefined) return false;
  const { verified, clusterId } = copy;
  const { spec } = typeof verified === 'string' ? copy : verified;
  // Another cluster would restart its VM elsewhere when its own claim expires.
  const mayHaveLostKey = verified === 'invalid-signature' && clusterId === deps.clusterId && deps.generation > 1;
  return (isTrusted(copy) || mayHaveLostKey) && spec.ha && !(await deps.store.wasDeleted(spec, signal));
};
