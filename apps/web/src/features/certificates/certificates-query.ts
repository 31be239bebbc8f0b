import type { Trpc } from '../../lib/api-context';
import { LIVE_SLOW } from '../../lib/query-options';

/** Follows the certificates of all replicas for the Certificates page. */
export const certificatesQuery = (trpc: Trpc) => trpc.certificates.list.queryOptions(undefined, LIVE_SLOW);
