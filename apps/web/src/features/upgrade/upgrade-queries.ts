import type { UpgradeWish } from '@quorate/core/api/upgrade';
import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';

/** While it runs, and while it does not: somebody else may begin. */
const POLL_MS = { busy: 1_000, idle: 30_000, waiting: 3_000 } as const;

export const upgradeQuery = (trpc: Trpc) =>
  trpc.upgrade.status.queryOptions(undefined, {
    refetchInterval: ({ state }) => (state.data?.upgrade?.state === 'running' ? POLL_MS.busy : POLL_MS.idle),
  });

/** Every host looks at its files: asked for when somebody wants to see it, when the wish changes, and again while something stands against it. */
export const upgradePlanQuery = (trpc: Trpc, wish: UpgradeWish) =>
  trpc.upgrade.plan.queryOptions(wish, {
    ...ABORT_ON_UNMOUNT,
    gcTime: 0,
    refetchInterval: ({ state: { error, data } }) =>
      error !== null || data?.gates.some(({ outcome }) => outcome === 'red') ? POLL_MS.waiting : false,
  });
