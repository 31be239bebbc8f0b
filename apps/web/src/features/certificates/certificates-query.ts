import type { Trpc } from '../../lib/api-context';

/** Certificates change only about once a month. The poll mainly picks up replicas that did not respond before. */
const POLL_MS = 60_000;

/** Polls the certificates of all replicas for the Certificates page. */
export const certificatesQuery = (trpc: Trpc) =>
  trpc.certificates.list.queryOptions(undefined, { refetchInterval: POLL_MS });
