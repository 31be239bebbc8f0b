import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, LIVE } from '../../lib/query-options';

/** Follows the cluster settings and their state on each replica. */
export const clusterSettingsQuery = (trpc: Trpc) =>
  trpc.settings.list.queryOptions(undefined, { ...ABORT_ON_UNMOUNT, ...LIVE });

/** Follows the serving replica's effective configuration. */
export const settingsQuery = (trpc: Trpc) => trpc.settings.show.queryOptions(undefined, LIVE);
