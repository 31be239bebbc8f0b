import { platformPorts } from '@quorate/client/ports';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { SessionAnswer } from '@quorate/core/api/session';

/** `status` is null when the cluster did not say. */
export type EarlyAnswers = { readonly session: SessionAnswer; readonly status: ClusterStatus | null };

/** Longer than a replica that is well takes; from one that is not, the page asks by itself and goes to another. Milliseconds. */
const PATIENCE_MS = 300;

/** What `public/early.js` asked before the code of the page was there, good once; null when there was nothing to ask, or no answer. */
export const takeEarlyAnswers = (): Promise<EarlyAnswers | null> => {
  const page = globalThis as { quorateEarlyAnswers?: Promise<EarlyAnswers | null> | undefined };
  const asked = page.quorateEarlyAnswers ?? Promise.resolve(null);
  page.quorateEarlyAnswers = undefined;
  return Promise.race([asked, platformPorts.sleep(PATIENCE_MS).then(() => null)]);
};
