/** Asks nodes whether they have a process for a VM. Concurrent searches share their calls, as during a failover. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { hasProcess } from '@quorate/core/vms/vm';
import { MAX_CHANGED_VMS, vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';

type Deps = { readonly links: Pick<NodeLinks, 'call'>; readonly signal: AbortSignal };
type Search = { readonly id: string; readonly nodes: ReadonlySet<string>; readonly finish: (node?: string) => void };

/**
 * Creates the search of one replica. It calls the nodes in rounds, and each round serves the searches that began before
 * it, so an answer is never older than its search.
 *
 * @param timeoutMs - How long a round waits for the nodes. A node that does not respond counts as having no process.
 * @returns A function that resolves to one of `nodes` that has a process for the VM, or to undefined. It never rejects.
 */
export const createProcessSearch = ({ links, signal }: Deps, timeoutMs: number) => {
  const waiting: Search[] = [];
  let isSearching = false;
  const runRound = async (searches: readonly Search[]): Promise<void> => {
    const input = { ids: searches.map(({ id }) => id) };
    const options = { signal: withTimeout(signal, timeoutMs) };
    const found = new Map<Search, string>();
    const queryNode = async (node: string): Promise<void> => {
      const response = await links.call({ node, call: vmCalls.list }, input, options).catch(() => null);
      const ids = new Set(response?.vms.filter(({ state }) => hasProcess(state)).map(({ id }) => id));
      for (const search of searches) if (ids.has(search.id) && search.nodes.has(node)) found.set(search, node);
    };
    await Promise.all([...new Set(searches.flatMap(({ nodes }) => [...nodes]))].map(queryNode));
    for (const search of searches) search.finish(found.get(search));
  };
  const runRounds = async (): Promise<void> => {
    isSearching = true;
    while (waiting.length > 0) await runRound(waiting.splice(0, MAX_CHANGED_VMS));
    isSearching = false;
  };
  return (id: string, nodes: readonly string[]): Promise<string | undefined> =>
    new Promise((finish) => {
      waiting.push({ id, nodes: new Set(nodes), finish });
      if (!isSearching) void runRounds();
    });
};
