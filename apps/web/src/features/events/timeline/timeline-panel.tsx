'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useNow } from '../../../components/clock';
import { ReadFailure } from '../../../components/failure-notice';
import { useFrame } from '../../../components/frame';
import { TimeText } from '../../../components/time-text';
import { useApi, useTRPC } from '../../../lib/api-context';
import { formatPlural } from '../../../lib/format';
import { usePreference } from '../../../lib/preference';
import { timeZonePreference } from '../../../lib/time-zone';
import { useAddressQuery } from '../../../lib/use-address-query';
import { Panel } from '../../../ui/panel';
import { Segmented } from '../../../ui/segmented';
import { Skeleton } from '../../../ui/skeleton';
import { mergeEvents } from '../event-feed';
import { useEventStream } from '../use-event-stream';
import { fittingSpan, leaderSpans, planTimeline, SPANS, type Span } from './plan-timeline';
import { TimelineDrawing } from './timeline-drawing';
import { standingLooks } from './timeline-looks';
import { timelineQuery } from './timeline-query';
import { TimelineTable } from './timeline-table';

/** Who was a member and who led, over time. */
export const TimelinePanel = () => {
  const zone = usePreference(timeZonePreference);
  const { query, span, setSpan, range, lanes, leads, inRange } = useTimeline();
  return (
    <Panel
      title="Membership and leadership"
      actions={<Segmented label="Time range" segments={spanSegments} value={span} onChange={setSpan} />}
    >
      {query.isPending ? (
        <Skeleton className="h-40" />
      ) : (
        <div className="flex flex-col gap-3">
          <ReadFailure error={query.error} what="The event history" />
          <p className="text-soft">
            {formatPlural(leads.length, 'leadership period')},{' '}
            {formatPlural(inRange.filter(({ type }) => type === 'replica.started').length, 'replica start')} and{' '}
            {formatPlural(
              inRange.filter(({ type }) => /^(member|learner|join)\./.test(type)).length,
              'membership change',
            )}{' '}
            since <TimeText at={new Date(range.fromMs).toISOString()} />.
          </p>
          <ul className="flex flex-wrap gap-x-5 gap-y-1 text-xs text-soft">
            {(['leader', 'voter', 'learner'] as const).map((standing) => {
              const look = standingLooks[standing];
              return (
                <li key={standing} className="flex items-center gap-1.5">
                  <svg aria-hidden="true" width="22" height="20">
                    <rect
                      x="1"
                      y={19 - look.height}
                      width="20"
                      height={look.height - 1}
                      rx="2"
                      strokeDasharray={look.dash}
                      className={look.className}
                    />
                  </svg>
                  {look.label}
                </li>
              );
            })}
          </ul>
          <TimelineDrawing lanes={lanes} range={range} zone={zone} />
          <TimelineTable leads={leads} changes={[...inRange].reverse()} range={range} />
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

/** The end of the drawing moves in steps, so that it is not drawn anew with every tick of the clock. */
const STEP_MS = 15_000;
const LEAST_PAD_MS = 3_000;

/** A little before the cluster was made: nothing was before. */
const birthOf = (events: readonly QuorateEvent[], toMs: number): number => {
  const created = events.find(({ type }) => type === 'cluster.created');
  if (created === undefined) return 0;
  const bornMs = Date.parse(created.at);
  return bornMs - Math.max(LEAST_PAD_MS, (toMs - bornMs) * 0.05);
};

/** What the timeline shows: events of the past and of the stream, planned into lanes for the span that the address asks for, else for the one that fits. */
const useTimeline = () => {
  const { status } = useFrame();
  const [address, change] = useAddressQuery();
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
  const asked = spanSegments.find(({ value }) => value === address.get('span'))?.value;
  const span: Span = asked ?? fittingSpan(oldestMs, toMs);
  const fromMs = Math.max(toMs - SPANS[span], query.data?.knownFromMs ?? 0, birthOf(events, toMs));
  const range = { fromMs, toMs };
  const present = {
    members: status.members
      .filter(({ name }) => name !== '')
      .map(({ name, role }) => ({ name, role: role === 'voter' ? role : ('learner' as const) })),
    leader: status.members.find(({ id }) => id === status.leaderId)?.name ?? null,
  };
  const lanes = planTimeline(events, present, range);
  const inRange = events.filter(({ at }) => Date.parse(at) >= fromMs);
  const leads = leaderSpans(events, present, range);
  return { query, span, setSpan: (next: Span) => change({ span: next }), range, lanes, leads, inRange };
};
