import { describeEntry } from '@quorate/core/audit/describe-action';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { EVENT_SENTENCES } from '@quorate/core/events/describe-event';
import type { QuorateEvent } from '@quorate/core/events/event';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import type { QueryChanges } from '../../lib/use-query-params';
import { AuditResult } from './audit-result';
import type { LogItem } from './log-query';

const GRID_CLASSES = 'grid grid-cols-2 gap-x-4 px-4 py-1.5 md:grid-cols-[9rem_8rem_minmax(0,1fr)_minmax(0,9rem)]';
const BUTTON_CLASSES = 'rounded-sm text-left font-medium underline-offset-4 hover:underline';

/** The column headers. Each row is a sentence, so screen readers do not need them. */
export const LogHeader = () => (
  <div aria-hidden className={`${GRID_CLASSES} border-b border-line text-xs font-medium text-faint max-md:hidden`}>
    <span>Time</span>
    <span>User or host</span>
    <span>Description</span>
    <span>Result</span>
  </div>
);

type OnChange = (changes: QueryChanges) => void;

/** One row of the log. The subject of an event filters the log, and the action of a change opens its details. */
export const LogLine = ({ item, onChange }: { readonly item: LogItem; readonly onChange: OnChange }) => (
  <div className={`${GRID_CLASSES} hover:bg-raised/50`}>
    <span className="text-faint">
      <TimeText at={item.at} />
    </span>
    {'event' in item ? (
      <EventCells event={item.event} onSubject={() => onChange({ subject: item.event.subject })} />
    ) : (
      <ChangeCells entry={item.entry} onOpen={() => onChange({ entry: item.id })} />
    )}
  </div>
);

const EventCells = ({ event, onSubject }: { readonly event: QuorateEvent; readonly onSubject: () => void }) => {
  const { before, after } = EVENT_SENTENCES[event.type];
  // A detail that restates the sentence, such as "VM web started on host-0", replaces its end.
  const start = `${before} ${event.subject} `;
  const restated = event.detail.startsWith(start) ? event.detail.slice(start.length) : null;
  return (
    <>
      <span className="truncate text-faint">{event.event_src_id}</span>
      <p title={event.detail} className="col-span-2 wrap-anywhere md:truncate">
        {before}{' '}
        <button
          type="button"
          onClick={onSubject}
          title={`Show only events for ${event.subject}`}
          className={BUTTON_CLASSES}
        >
          {event.subject}
        </button>{' '}
        <TextWithTimes text={restated ?? after} />{' '}
        <span className="ml-2 text-xs text-soft">{restated === null && <TextWithTimes text={event.detail} />}</span>
      </p>
    </>
  );
};

const ChangeCells = ({ entry, onOpen }: { readonly entry: AuditEntry; readonly onOpen: () => void }) => (
  <>
    <span className="truncate">{entry.actor.name}</span>
    <p className="truncate max-md:col-span-2">
      <button type="button" onClick={onOpen} className={BUTTON_CLASSES}>
        {describeEntry(entry)}
      </button>{' '}
      <span className="ml-2 text-soft">{entry.target}</span>
    </p>
    <span title={entry.code ?? undefined}>
      <AuditResult entry={{ result: entry.result, code: null }} />
    </span>
  </>
);
