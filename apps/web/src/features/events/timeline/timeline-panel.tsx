'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useNow } from '../../../components/clock';
import { ReadFailure } from '../../../components/failure-notice';
import { usePageContext } from '../../../components/page-context';
import { TimeText } from '../../../components/time-text';
import { useApi, useTRPC } from '../../../lib/api-context';
import { formatPlural } from '../../../lib/format';
import { usePreference } from '../../../lib/preference';
import { timeZonePreference } from '../../../lib/time-zone';
import { useQueryParams } from '../../../lib/use-query-params';
import { Panel } from '../../../ui/panel';
import { Segmented } from '../../../ui/segmented';
import { Skeleton } from '../../../ui/skeleton';
import { mergeEvents } from '../event-feed';
import { useEventStream } from '../use-event-stream';
import { BAND_STYLES } from './band-styles';
import { chooseSpan, leaderSpans, planTimeline, SPANS, type Span } from './plan-timeline';
import { TimelineDrawing } from './timeline-drawing';
import { timelineQuery } from './timeline-query';
import { TimelineTable } from './timeline-table';

/** Shows the history of cluster membership and leadership as a timeline and as tables. */
export const TimelinePanel = () => {
  const zone = usePreference(timeZonePreference);
  const { query, span, setSpan, range, lanes, leaderPeriods, inRange } = useTimeline();
  return (
    <Panel
      title="Membership and leadership"
      actions={<Segmented label="Time range" segments={spanSegments} value={span} onChange={setSpan} />}
    >
      {query.isPending ? (
        <Skeleton className="h-40" />
      ) : (
        <div className="flex flex-col gap-3">
          <ReadFailure error={query.error} subject="The event history" />
          <p className="text-soft">
            {formatPlural(leaderPeriods.length, 'leadership period')},{' '}
            {formatPlural(inRange.filter(({ type }) => type === 'replica.started').length, 'replica start')} and{' '}
            {formatPlural(
              inRange.filter(({ type }) => /^(member|learner|join)\./.test(type)).length,
              'membership change',
            )}{' '}
            since <TimeText at={new Date(range.fromMs).toISOString()} />.
          </p>
          <ul className="flex flex-wrap gap-x-5 gap-y-1 text-xs text-soft">
            {(['leader', 'voter', 'learner'] as const).map((role) => {
              const style = BAND_STYLES[role];
              return (
                <li key={role} className="flex items-center gap-1.5">
                  <svg aria-hidden="true" width="22" height="20">
                    <rect
                      x="1"
                      y={19 - style.height}
                      width="20"
                      height={style.height - 1}
                      rx="2"
                      strokeDasharray={style.dash}
                      className={style.className}
                    />
                  </svg>
                  {style.label}
                </li>
              );
            })}
          </ul>
          <TimelineDrawing lanes={lanes} range={range} zone={zone} />
          <TimelineTable leaderPeriods={leaderPeriods} changes={[...inRange].reverse()} range={range} />
        </div>
      )}
    </Panel>
  );
};

const spanSegments = [
  { value: 'hour', label: 'Hour' },
  { value: 'day', label: 'Day' },
  { value: 'week', label: 'Week' },
  { value: 'month', label: '30 days' },
] as const satisfies readonly { value: Span; label: string }[];

/** The end of the range advances in steps of this size, so that the timeline does not change with every clock tick. */
const STEP_MS = 15_000;
const MIN_PADDING_MS = 3_000;

/**
 * Returns the earliest useful start of the range, which is shortly before the cluster was created. Returns 0 if the
 * creation event is unknown.
 */
const getEarliestStart = (events: readonly QuorateEvent[], toMs: number): number => {
  const created = events.find(({ type }) => type === 'cluster.created');
  if (created === undefined) return 0;
  const createdMs = Date.parse(created.at);
  return createdMs - Math.max(MIN_PADDING_MS, (toMs - createdMs) * 0.05);
};

/**
 * Combines stored and streamed events and computes the timeline. The span comes from `?span=`, and defaults to the
 * shortest one that covers all events.
 */
const useTimeline = () => {
  const { status } = usePageContext();
  const [params, updateQuery] = useQueryParams();
  const queryClient = useQueryClient();
  const options = timelineQuery(useTRPC(), useApi());
  const stream = useEventStream(() => void queryClient.resetQueries({ queryKey: options.queryKey }));
  const query = useQuery(options);
  const events = useMemo(() => {
    const listed = [...(query.data?.events ?? [])].reverse();
    return [...mergeEvents(stream.events, listed)].filter(({ type }) => !type.startsWith('token.')).reverse();
  }, [query.data, stream.events]);
  const newestMs = events.length === 0 ? 0 : Date.parse(events.at(-1)?.at ?? '');
  const toMs = Math.max(Math.ceil(useNow() / STEP_MS) * STEP_MS, newestMs);
  const oldestMs = events[0] === undefined ? undefined : Date.parse(events[0].at);
  const requestedSpan = spanSegments.find(({ value }) => value === params.get('span'))?.value;
  const span: Span = requestedSpan ?? chooseSpan(oldestMs, toMs);
  const fromMs = Math.max(toMs - SPANS[span], query.data?.knownFromMs ?? 0, getEarliestStart(events, toMs));
  const range = { fromMs, toMs };
  const current = {
    members: status.members
      .filter(({ name }) => name !== '')
      .map(({ name, role }) => ({ name, role: role === 'voter' ? role : ('learner' as const) })),
    leader: status.members.find(({ id }) => id === status.leaderId)?.name ?? null,
  };
  const lanes = planTimeline(events, current, range);
  const inRange = events.filter(({ at }) => Date.parse(at) >= fromMs);
  const leaderPeriods = leaderSpans(events, current, range);
  return { query, span, setSpan: (next: Span) => updateQuery({ span: next }), range, lanes, leaderPeriods, inRange };
};
