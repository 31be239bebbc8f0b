/**
 * Finds the nodes that may have a VM whose record was restored. After a restore, every VM must be looked up, so the
 * locator asks each node for the IDs of all its VMs and reuses the response.
 *
 * A response stays valid for unconfirmed records. A node that has connected to this generation rejects earlier ones,
 * and this generation creates no copy of a VM while the VM's record is unconfirmed.
 */
import type { NodeLinks } from '@quorate/agent/client/links';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';

type Deps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly links: Pick<NodeLinks, 'call' | 'connectedNodes' | 'onConnected'>;
};
/** `ids` resolves to null if the node did not respond. */
type Query = { readonly atMs: number; readonly ids: Promise<ReadonlySet<string> | null> };

/** How long a node may take to report its VMs. */
export const LOCATE_TIMEOUT_MS = 3_000;
const MAX_AGE_MS = 60_000;

export const createVmLocator = ({ clock, links }: Deps) => {
  const queries = new Map<string, Query>();
  // While a node was disconnected, another generation may have controlled it.
  links.onConnected((node) => queries.delete(node));

  const startQuery = (node: string): Query => {
    const options = { signal: withTimeout(undefined, LOCATE_TIMEOUT_MS) };
    const ids = links.call({ node, call: vmCalls.list }, {}, options).then(
      ({ vms }) => new Set(vms.map(({ id }) => id)),
      () => {
        if (queries.get(node) === query) queries.delete(node);
        return null;
      },
    );
    const query = { atMs: clock.monotonic(), ids };
    queries.set(node, query);
    return query;
  };

  /** Returns the nodes among `nodes` that have reported the VM, and those that do not respond. Never rejects. */
  return async (id: string, nodes: readonly string[]) => {
    const connected = new Set(links.connectedNodes());
    const oldestMs = clock.monotonic() - MAX_AGE_MS;
    const responses = await Promise.all(
      nodes.map((node) => {
        if (!connected.has(node)) return null;
        const query = queries.get(node);
        return (query !== undefined && query.atMs >= oldestMs ? query : startQuery(node)).ids;
      }),
    );
    return {
      holders: nodes.filter((_, index) => responses[index]?.has(id)),
      unreachable: nodes.filter((_, index) => responses[index] === null),
    };
  };
};
export type VmLocator = ReturnType<typeof createVmLocator>;
