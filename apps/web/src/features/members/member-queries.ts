import { queryOptions } from '@tanstack/react-query';
import type { ApiClient } from '../../lib/api-context';
import { queryKeys } from '../../lib/query-keys';

const EVENTS_SHOWN = 20;

/** What removing this member would do, worked out by the daemon. Asked anew each time the dialog opens, and when the cluster changes. */
export const removalPreviewQuery = (api: ApiClient, memberId: string) =>
  queryOptions({
    queryKey: queryKeys.removalPreview(memberId),
    queryFn: ({ signal }) => api.cluster.previewRemoval.query({ id: memberId }, { signal }),
    gcTime: 0,
  });

/** What handing leadership to this member would mean. Kept with the removal previews: the same changes make it old. */
export const leadershipPreviewQuery = (api: ApiClient, memberId: string) =>
  queryOptions({
    queryKey: [...queryKeys.removalPreviews, 'leader', memberId],
    queryFn: ({ signal }) => api.cluster.previewLeadership.query({ to: memberId }, { signal }),
    gcTime: 0,
  });

/** The newest events about this member. */
export const memberEventsQuery = (api: ApiClient, name: string) =>
  queryOptions({
    queryKey: [...queryKeys.events, 'subject', name],
    queryFn: ({ signal }) => api.events.list.query({ limit: EVENTS_SHOWN, subject: name }, { signal }),
  });

/** Whether the cluster can do without this member now. */
export const safetyQuery = (api: ApiClient, memberId: string) =>
  queryOptions({
    queryKey: [...queryKeys.removalPreviews, 'safety', memberId],
    queryFn: ({ signal }) => api.cluster.rebootSafe.query({ id: memberId }, { signal }),
    refetchInterval: 3_000,
    gcTime: 0,
  });
