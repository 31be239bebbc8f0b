import { toClientError } from '@quorate/client/client-error';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';

/** The structured details of a rejected adoption. */
export type AdoptErrorDetails = {
  /** The host's error code if the host rejected the request, otherwise the cluster's error code. */
  readonly code: string;
  /** The preflight checks that failed on the host. */
  readonly failed: readonly JoinCheck[];
};

/**
 * Extracts the error code and the failed checks from the error of a rejected adoption. The cluster has already
 * validated the shape of this data.
 */
export const getAdoptErrorDetails = (error: unknown): AdoptErrorDetails => {
  const { code, data } = toClientError(error);
  const { host, failed } = data as { host?: { code?: string }; failed?: readonly JoinCheck[] };
  return { code: host?.code ?? code, failed: Array.isArray(failed) ? failed : [] };
};
