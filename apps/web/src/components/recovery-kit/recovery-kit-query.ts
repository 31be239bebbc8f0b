import type { Trpc } from '../../lib/api-context';

/** The state is polled because another user may create a kit. */
const POLL_MS = 60_000;

/** Polls the state of the most recent recovery kit. */
export const recoveryKitQuery = (trpc: Trpc) =>
  trpc.recoveryKit.state.queryOptions(undefined, { refetchInterval: POLL_MS });
