/** Decides from the nodes' signed copies which running HA VMs keep a claim. See "Rival claims" in DESIGN.md. */
import { withTimeout } from '@quorate/kit/abort';
import type { VmRecord } from '../../definitions/vm';
import type { Requester } from '../leases/node-lease';
import { wasDeleted } from './adopt-signed';
import { isNewerThanRecord } from './confirm-restored-records';
import type { VmsDeps } from './deps';
import { fetchCopies, isTrusted, type NodeCopy } from './node-copies';
import { readKnownOrder } from './record-order';

type KnownRecord = { readonly record: VmRecord; readonly knownOrder: bigint } | 'none' | 'current';

/** A node that does not respond must not use up the deadline of its rival. */
const RIVAL_QUERY_TIMEOUT_MS = 500;

/**
 * Checks whether a running HA VM may keep its claim although no record assigns the VM to the node. That requires a
 * valid copy that is newer than the record, or a copy whose key a restore may have lost. Any node can forge the latter.
 */
export const mayRunUnassigned = async (deps: VmsDeps, id: string, { node, signal }: Requester): Promise<boolean> => {
  const known = await readRecord(deps, id, signal);
  if (known === 'current') return false;
  const [copy] = (await fetchCopies(deps, { id, nodes: [node] }, signal)).copies;
  if (copy === undefined) return false;
  const { verified, spec, clusterId } = copy;
  if (typeof verified !== 'string') {
    const isOutdated = known !== 'none' && !isNewerThanRecord(deps, known, copy);
    return verified.spec.ha && !isOutdated && !(await wasDeleted(deps, verified, signal));
  }
  // Another cluster would restart its VM elsewhere when its own claim expires.
  const mayHaveLostKey = verified === 'invalid-signature' && clusterId === deps.clusterId && deps.generation > 1;
  return mayHaveLostKey && spec.ha && !(await deps.store.wasDeleted(spec, signal));
};

/**
 * Returns those of `nodes` whose valid copy is older than a restored record that names another node. The result omits
 * a node that does not respond in time, and a node whose copy cannot be verified.
 */
export const findFormerNodes = async (
  deps: VmsDeps,
  { id, nodes }: { readonly id: string; readonly nodes: readonly string[] },
  signal: AbortSignal,
): Promise<string[]> => {
  const known = await readRecord(deps, id, signal);
  if (typeof known === 'string') return [];
  const query = (node: string): Promise<NodeCopy[]> =>
    fetchCopies(deps, { id, nodes: [node] }, withTimeout(signal, RIVAL_QUERY_TIMEOUT_MS)).then(
      ({ copies }) => copies,
      () => [],
    );
  const copies = (await Promise.all(nodes.filter((node) => node !== known.record.node).map(query))).flat();
  const isOutdated = (copy: NodeCopy): boolean => isTrusted(copy) && !isNewerThanRecord(deps, known, copy);
  return copies.filter(isOutdated).map(({ node }) => node);
};

/** Returns a restored or provisional record with its order. `current` means that no copy can be newer. */
const readRecord = async (deps: VmsDeps, id: string, signal: AbortSignal): Promise<KnownRecord> => {
  const [stored] = (await deps.store.read(signal)).find('id', id);
  if (stored === undefined) return 'none';
  const knownOrder = await readKnownOrder(deps, stored, signal);
  return knownOrder === null ? 'current' : { record: stored.value, knownOrder };
};
