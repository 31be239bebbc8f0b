/** Caches what nodes answer to a query, so that lists call nodes rarely and do not wait for silent nodes. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';

type Deps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly signal: AbortSignal;
  readonly links: Pick<NodeLinks, 'connectedNodes' | 'statusTimeoutMs'>;
};
/** `value` is null if the node did not answer. */
type Answer<T> = { readonly value: T | null; readonly atMs: number };

/** How long callers wait for a query. A later answer is still cached. */
const MAX_WAIT_MS = 1_000;
/** While a node is slow, its previous answer is returned up to this age. */
const MAX_STALE_MS = 60_000;

/**
 * Creates the cache for one query.
 *
 * @returns A function that queries the connected nodes whose answer is at least `maxAgeMs` old, and returns the answers
 *   by node name. Nodes without an answer are left out. Concurrent callers share queries. A node that stops responding
 *   delays callers once, for at most a second, and is then queried in the background until it responds again.
 */
export const createNodeQueryCache = <T>(
  { clock, links, signal }: Deps,
  query: (node: string, signal: AbortSignal) => Promise<T>,
) => {
  const answers = new Map<string, Answer<T>>();
  /** The queries in progress. Each promise resolves when callers should stop waiting for its query. */
  const pending = new Map<string, Promise<void>>();
  const startQuery = (node: string): Promise<void> =>
    new Promise((stopWaiting) => {
      const timer = setTimeout(stopWaiting, answers.get(node)?.value === null ? 0 : MAX_WAIT_MS);
      const finish = (value: T | null): void => {
        answers.set(node, { value, atMs: clock.monotonic() });
        pending.delete(node);
        clearTimeout(timer);
        stopWaiting();
      };
      query(node, withTimeout(signal, links.statusTimeoutMs(node))).then(finish, () => finish(null));
    });
  const getAgeMs = (node: string): number => clock.monotonic() - (answers.get(node)?.atMs ?? Number.NEGATIVE_INFINITY);

  return async (maxAgeMs: number): Promise<ReadonlyMap<string, T>> => {
    const connected = new Set(links.connectedNodes());
    for (const node of answers.keys()) if (!connected.has(node)) answers.delete(node);
    for (const node of connected)
      if (!pending.has(node) && getAgeMs(node) >= maxAgeMs) pending.set(node, startQuery(node));
    await Promise.all(pending.values());
    const result = new Map<string, T>();
    for (const [node, { value }] of answers)
      if (value !== null && getAgeMs(node) <= MAX_STALE_MS) result.set(node, value);
    return result;
  };
};
