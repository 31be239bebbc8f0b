// The queries and labels that the Alerts and Incidents pages and their dialogs share.

import type { ChannelKind } from '@quorate/core/api/alert-channels';
import { useQueryClient } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, LIVE } from '../../lib/query-options';

export const ALERT_QUERY = { ...ABORT_ON_UNMOUNT, ...LIVE } as const;

/** Follows the channels and mutes. `search` filters only the channels. */
export const alertsQuery = (trpc: Trpc, search = '') =>
  trpc.alerts.list.queryOptions(search === '' ? undefined : { search }, ALERT_QUERY);

/** Returns a function that invalidates the alert queries after a change. */
export const useInvalidateAlerts = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return async () => {
    await Promise.all(
      [trpc.alerts, trpc.incidents].map((router) => queryClient.invalidateQueries(router.pathFilter())),
    );
  };
};

export const CHANNEL_KIND_LABELS = {
  webhook: 'Webhook',
  slack: 'Slack-compatible webhook',
  ntfy: 'ntfy',
  mail: 'Email',
} as const satisfies Record<ChannelKind, string>;
/** The label for each minimum severity of a channel. */
export const SEVERITY_LABELS = {
  critical: 'Critical only',
  warning: 'Warning and critical',
  info: 'All severities',
} as const;
