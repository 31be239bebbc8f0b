import type { ChannelKind } from '@quorate/core/alerts/channel';
import { useQueryClient } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';

const POLL_MS = 5_000;

/** Alerts, channels and mutes; a search narrows the channels. */
export const alertsQuery = (trpc: Trpc, search = '') =>
  trpc.alerts.list.queryOptions(search === '' ? undefined : { search }, {
    ...ABORT_ON_UNMOUNT,
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** For after a change. */
export const useReadAlertsAgain = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return () => queryClient.invalidateQueries(trpc.alerts.pathFilter());
};

export const kindLabels = {
  webhook: 'Webhook',
  slack: 'Slack-compatible webhook',
  ntfy: 'ntfy',
  mail: 'Email',
} as const satisfies Record<ChannelKind, string>;
export const severityLabels = {
  critical: 'Critical only',
  warning: 'Warning and critical',
  info: 'All severities',
} as const;
