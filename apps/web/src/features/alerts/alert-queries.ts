import type { ChannelKind } from '@quorate/core/alerts/channel';
import { queryOptions, useQueryClient } from '@tanstack/react-query';
import type { ApiClient } from '../../lib/api-context';

const KEY = ['alerts'];
const POLL_MS = 5_000;

/** Alerts, channels and mutes; a search narrows the channels. */
export const alertsQuery = ({ alerts }: ApiClient, search = '') =>
  queryOptions({
    queryKey: [...KEY, search],
    queryFn: ({ signal }) => alerts.list.query(search === '' ? undefined : { search }, { signal }),
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** For after a change. */
export const useReadAlertsAgain = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  return () => queryClient.invalidateQueries({ queryKey: KEY });
};

export const kindLabels = { webhook: 'Webhook', slack: 'Slack-compatible webhook', ntfy: 'ntfy', mail: 'Email' } as const satisfies Record<ChannelKind, string>;
export const severityLabels = { critical: 'Critical only', warning: 'Warning and critical', info: 'All severities' } as const;
