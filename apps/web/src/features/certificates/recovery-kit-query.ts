import type { Trpc } from '../../lib/api-context';

/** Somebody else may make one. */
const POLL_MS = 60_000;

export const recoveryKitQuery = (trpc: Trpc) =>
  trpc.recoveryKit.state.queryOptions(undefined, { refetchInterval: POLL_MS });
