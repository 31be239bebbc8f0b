import type { NodeLinks } from '@quorate/agent/client/links';
import { type FoundVolume, poolCalls } from '@quorate/core/storage/pool-calls';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';

/** The volumes that a node found in a pool. `isComplete` is false if the pool has more. */
export type NodeListing = { readonly volumes: readonly FoundVolume[]; readonly isComplete: boolean };
type ListRequest = {
  readonly node: string;
  readonly pool: PoolLocation;
  readonly pageTimeoutMs?: number;
  readonly withSnapshots?: boolean | undefined;
};

/** Limits a listing to 200,000 volumes, so that a faulty node cannot fill the replica's memory. */
const MAX_PAGES = 50;

/** Lists the volumes of a pool on a node, page by page. Throws `NODE_UNREACHABLE`, `POOL_UNUSABLE` or a timeout. */
export const listVolumesOnNode = async (
  links: Pick<NodeLinks, 'call'>,
  { node, pool, pageTimeoutMs, withSnapshots }: ListRequest,
  signal: AbortSignal,
): Promise<NodeListing> => {
  const volumes: FoundVolume[] = [];
  let after: string | undefined;
  for (let pageNumber = 1; ; pageNumber += 1) {
    const options = { signal: pageTimeoutMs === undefined ? signal : withTimeout(signal, pageTimeoutMs) };
    const page = await links.call({ node, call: poolCalls.list }, { pool, after, withSnapshots }, options);
    volumes.push(...page.volumes);
    if (page.next === null || pageNumber === MAX_PAGES) return { volumes, isComplete: page.next === null };
    after = page.next;
  }
};
