import { platformPorts } from '@quorate/client/ports';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { SessionResponse } from '@quorate/core/api/session';

/** The responses that `public/early.js` prefetched. `status` is null if the status request failed. */
export type PrefetchedResponses = { readonly session: SessionResponse; readonly status: ClusterStatus | null };

/**
 * How long to wait for the prefetched responses. A healthy replica responds sooner. After the timeout, the page sends
 * its own requests, which can fail over.
 */
const PREFETCH_TIMEOUT_MS = 300;

/**
 * Returns the responses to the requests that `public/early.js` sent before the main bundle was loaded. Resolves to null
 * on later calls, if no requests were sent, or if there was no response in time.
 */
export const takePrefetchedResponses = (): Promise<PrefetchedResponses | null> => {
  const globals = globalThis as { quoratePrefetchedResponses?: Promise<PrefetchedResponses | null> | undefined };
  const pending = globals.quoratePrefetchedResponses ?? Promise.resolve(null);
  globals.quoratePrefetchedResponses = undefined;
  return Promise.race([pending, platformPorts.sleep(PREFETCH_TIMEOUT_MS).then(() => null)]);
};
