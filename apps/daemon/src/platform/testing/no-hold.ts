import { createFeed } from '@quorate/kit/feed';
import type { Hold, RestoreHold } from '../restore-hold';

/** Returns the hold of a cluster that was never restored. */
export const createNoHold = (): RestoreHold => ({
  feed: createFeed<Hold | null | undefined>(null),
  awaitedNodes: createFeed<readonly string[]>([]),
  read: async () => null,
  untilNodesReported: async () => undefined,
  untilEnded: async () => undefined,
  follow: async () => undefined,
});
