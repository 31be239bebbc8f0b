import { toClientError } from '@quorate/client/client-error';
import type { JoinCheck } from '@quorate/core/join/saga';

export type RefusalFacts = {
  /** The code of the host where it was the host that refused; else that of the cluster. */
  readonly code: string;
  /** The checks that failed on the host. */
  readonly failed: readonly JoinCheck[];
};

/** What a refused pull says beyond its message. The cluster has checked the form of all of it. */
export const refusalFacts = (thrown: unknown): RefusalFacts => {
  const { code, data } = toClientError(thrown);
  const { host, failed } = data as { host?: { code?: string }; failed?: readonly JoinCheck[] };
  return { code: host?.code ?? code, failed: Array.isArray(failed) ? failed : [] };
};
