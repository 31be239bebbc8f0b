'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { useState } from 'react';
import { EVENT_STYLES } from '../../../components/event-styles';
import { TextWithTimes } from '../../../components/text-with-times';
import { TimeText } from '../../../components/time-text';
import { formatSpan } from '../../../lib/format';
import { Cell, Head, RowHead, Table } from '../../../ui/table';
import type { Range } from './plan-timeline';

/** The maximum number of rows per table. The event log has the older entries. */
const MAX_ROWS = 100;

type TimelineTableProps = {
  readonly leaderPeriods: readonly (Range & { readonly name: string })[];
  /** The events in the range, newest first. */
  readonly changes: readonly QuorateEvent[];
  readonly range: Range;
};

/** The timeline as two tables, which are rendered only while the section is expanded. */
export const TimelineTable = ({ leaderPeriods, changes, range }: TimelineTableProps) => {
  const [isOpen, setIsOpen] = useState(false);
  return (
    <details onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary className="w-fit rounded-sm text-soft underline-offset-4 select-none hover:underline">
        Show the timeline as tables
      </summary>
      {isOpen && (
        <div className="mt-3 grid grid-cols-1 items-start gap-4 2xl:grid-cols-2">
          <div className="min-w-0 rounded-lg border border-line">
            <Table
              label="Leader history"
              head={
                <>
                  <Head>Leader</Head>
                  <Head>From</Head>
                  <Head>Until</Head>
                  <Head align="right">Duration</Head>
                </>
              }
            >
              {leaderPeriods.slice(0, MAX_ROWS).map((period) => (
                <tr key={period.fromMs}>
                  <RowHead>{period.name}</RowHead>
                  <Cell>
                    {period.fromMs === range.fromMs ? (
                      'before this time range'
                    ) : (
                      <TimeText at={new Date(period.fromMs).toISOString()} />
                    )}
                  </Cell>
                  <Cell>
                    {period.toMs === range.toMs ? 'now' : <TimeText at={new Date(period.toMs).toISOString()} />}
                  </Cell>
                  <Cell align="right">{formatSpan(period.toMs - period.fromMs)}</Cell>
                </tr>
              ))}
            </Table>
          </div>
          <div className="min-w-0 rounded-lg border border-line">
            <Table
              label="Membership changes"
              head={
                <>
                  <Head>Time</Head>
                  <Head>Event</Head>
                  <Head>Details</Head>
                </>
              }
            >
              {changes.slice(0, MAX_ROWS).map((event) => (
                <tr key={event.id}>
                  <RowHead>
                    <TimeText at={event.at} />
                  </RowHead>
                  <Cell>
                    {EVENT_STYLES[event.type].before} {event.subject} {EVENT_STYLES[event.type].after}
                  </Cell>
                  <Cell>
                    <TextWithTimes text={event.detail} />
                  </Cell>
                </tr>
              ))}
            </Table>
            {changes.length > MAX_ROWS && (
              <p className="px-4 py-2 text-xs text-faint">
                Showing the latest {MAX_ROWS} changes. See the event log for older changes.
              </p>
            )}
          </div>
        </div>
      )}
    </details>
  );
};
