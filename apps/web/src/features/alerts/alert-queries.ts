// The queries and labels that the Alerts page and its dialogs share.

import type { ChannelKind } from '@quorate/core/api/alert-channels';
import { useQueryClient } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';

const POLL_MS = 5_000;

/** Polls the alerts, channels and mutes. `search` filters only the channels. */
export const alertsQuery = (trpc: Trpc, search = '') =>
  trpc.alerts.list.queryOptions(search === '' ? undefined : { search }, {
    ...ABORT_ON_UNMOUNT,
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** Returns a function that invalidates the alert queries after a change. */
export const useInvalidateAlerts = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return () => queryClient.invalidateQueries(trpc.alerts.pathFilter());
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
