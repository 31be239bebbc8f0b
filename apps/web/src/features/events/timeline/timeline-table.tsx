'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { useState } from 'react';
import { eventLooks } from '../../../components/event-looks';
import { TextWithTimes } from '../../../components/text-with-times';
import { TimeText } from '../../../components/time-text';
import { formatSpan } from '../../../lib/format';
import { Cell, Head, RowHead, Table } from '../../../ui/table';
import type { Range } from './plan-timeline';

/** Newest rows; the log has them all. */
const ROWS = 100;

type TimelineTableProps = {
  readonly leads: readonly (Range & { readonly name: string })[];
  /** Newest first. */
  readonly changes: readonly QuorateEvent[];
  readonly range: Range;
};

/** The drawing in words. Built only while it is open. */
export const TimelineTable = ({ leads, changes, range }: TimelineTableProps) => {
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
              {leads.slice(0, ROWS).map((lead) => (
                <tr key={lead.fromMs}>
                  <RowHead>{lead.name}</RowHead>
                  <Cell>
                    {lead.fromMs === range.fromMs ? (
                      'before this time range'
                    ) : (
                      <TimeText at={new Date(lead.fromMs).toISOString()} />
                    )}
                  </Cell>
                  <Cell>{lead.toMs === range.toMs ? 'now' : <TimeText at={new Date(lead.toMs).toISOString()} />}</Cell>
                  <Cell align="right">{formatSpan(lead.toMs - lead.fromMs)}</Cell>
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
              {changes.slice(0, ROWS).map((event) => (
                <tr key={event.id}>
                  <RowHead>
                    <TimeText at={event.at} />
                  </RowHead>
                  <Cell>
                    {eventLooks[event.type].before} {event.subject} {eventLooks[event.type].after}
                  </Cell>
                  <Cell>
                    <TextWithTimes text={event.detail} />
                  </Cell>
                </tr>
              ))}
            </Table>
            {changes.length > ROWS && (
              <p className="px-4 py-2 text-xs text-faint">
                Showing the latest {ROWS} changes. See the event log for older changes.
              </p>
            )}
          </div>
        </div>
      )}
    </details>
  );
};
