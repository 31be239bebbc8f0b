'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { EVENT_STYLES } from '../../../components/event-styles';
import { TextWithTimes } from '../../../components/text-with-times';
import { TimeText } from '../../../components/time-text';
import { formatSpan } from '../../../lib/format';
import { useQueryFlag } from '../../../lib/use-query-params';
import { DataTable } from '../../../ui/data-table';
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
  const [isOpen, setIsOpen] = useQueryFlag('tables');
  return (
    <details open={isOpen} onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary className="w-fit rounded-sm text-soft underline-offset-4 select-none hover:underline">
        Show the timeline as tables
      </summary>
      {isOpen && (
        <div className="mt-3 grid grid-cols-1 items-start gap-4 2xl:grid-cols-2">
          <div className="min-w-0 rounded-lg border border-line">
            <DataTable
              label="Leader history"
              rows={leaderPeriods}
              getRowId={(period) => String(period.fromMs)}
              columns={[
                { header: 'Leader', cell: (period) => period.name, sortValue: (period) => period.name },
                {
                  header: 'From',
                  cell: (period) =>
                    period.fromMs === range.fromMs ? (
                      'before this time range'
                    ) : (
                      <TimeText at={new Date(period.fromMs).toISOString()} />
                    ),
                  sortValue: (period) => period.fromMs,
                  isDescendingFirst: true,
                },
                {
                  header: 'Until',
                  cell: (period) =>
                    period.toMs === range.toMs ? 'now' : <TimeText at={new Date(period.toMs).toISOString()} />,
                  sortValue: (period) => period.toMs,
                  isDescendingFirst: true,
                },
                {
                  header: 'Duration',
                  align: 'right',
                  cell: (period) => formatSpan(period.toMs - period.fromMs),
                  sortValue: (period) => period.toMs - period.fromMs,
                  isDescendingFirst: true,
                },
              ]}
              limit={MAX_ROWS}
            />
          </div>
          <div className="min-w-0 rounded-lg border border-line">
            <DataTable
              label="Membership changes"
              rows={changes.slice(0, MAX_ROWS)}
              getRowId={(event) => event.id}
              columns={[
                { header: 'Time', cell: (event) => <TimeText at={event.at} />, sortValue: (event) => event.at },
                {
                  header: 'Event',
                  cell: (event) => (
                    <>
                      {EVENT_STYLES[event.type].before} {event.subject} {EVENT_STYLES[event.type].after}
                    </>
                  ),
                },
                { header: 'Details', cell: (event) => <TextWithTimes text={event.detail} /> },
              ]}
              isPartial={changes.length > MAX_ROWS}
            />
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
