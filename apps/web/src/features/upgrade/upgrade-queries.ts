import type { UpgradeOptions } from '@quorate/core/api/upgrade';
import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';

/**
 * The poll intervals: `busy` during an upgrade, `idle` otherwise (another user may start one), and `waiting` while a
 * plan is blocked.
 */
const POLL_MS = { busy: 1_000, idle: 30_000, waiting: 3_000 } as const;

/** Polls the status of the most recent upgrade. */
export const upgradeQuery = (trpc: Trpc) =>
  trpc.upgrade.status.queryOptions(undefined, {
    refetchInterval: ({ state }) => (state.data?.upgrade?.state === 'running' ? POLL_MS.busy : POLL_MS.idle),
  });

/**
 * Queries the plan for an upgrade. Every host has to inspect its installed files, so the plan is polled only while the
 * request or one of its checks fails.
 */
export const upgradePlanQuery = (trpc: Trpc, options: UpgradeOptions) =>
  trpc.upgrade.plan.queryOptions(options, {
    ...ABORT_ON_UNMOUNT,
    gcTime: 0,
    refetchInterval: ({ state: { error, data } }) =>
      error !== null || data?.gates.some(({ outcome }) => outcome === 'failed') ? POLL_MS.waiting : false,
  });
