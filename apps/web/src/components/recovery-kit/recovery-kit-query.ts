import type { Trpc } from '../../lib/api-context';
import { LIVE_SLOW } from '../../lib/query-options';

/** Follows the state of the most recent recovery kit. */
export const recoveryKitQuery = (trpc: Trpc) => trpc.recoveryKit.state.queryOptions(undefined, LIVE_SLOW);
