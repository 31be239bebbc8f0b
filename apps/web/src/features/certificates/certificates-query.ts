import type { Trpc } from '../../lib/api-context';

/** Certificates change once a month; a replica that did not answer may be back. */
const POLL_MS = 60_000;

export const certificatesQuery = (trpc: Trpc) =>
  trpc.certificates.list.queryOptions(undefined, { refetchInterval: POLL_MS });
