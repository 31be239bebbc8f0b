import type { QuorateEvent } from '@quorate/core/events/event';
import { EVENT_STYLES } from '../../components/event-styles';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';

type EventLineProps = { readonly event: QuorateEvent; readonly onSubject: (subject: string) => void };

/**
 * One row of the event log, with the time, the description and the reporting replica. Clicking the subject filters the
 * log by that subject.
 */
export const EventLine = ({ event, onSubject }: EventLineProps) => {
  const { icon: Icon, before, after } = EVENT_STYLES[event.type];
  return (
    <div className="grid grid-cols-[1rem_minmax(0,1fr)] gap-x-3 px-4 py-2 hover:bg-raised/50 md:grid-cols-[10rem_1rem_minmax(0,1fr)_auto]">
      <span className="hidden text-faint md:block">
        <TimeText at={event.at} />
      </span>
      <Icon aria-hidden className="mt-0.5 size-4 text-faint" />
      <div className="flex min-w-0 flex-wrap items-baseline gap-x-3">
        <p className="wrap-anywhere">
          {before}{' '}
          <button
            type="button"
            onClick={() => onSubject(event.subject)}
            title={`Show only events for ${event.subject}`}
            className="rounded-sm text-left font-medium wrap-anywhere decoration-field underline-offset-4 hover:underline"
          >
            {event.subject}
          </button>{' '}
          {after}
        </p>
        {event.detail !== '' && (
          <p className="min-w-0 text-xs wrap-anywhere text-soft">
            <TextWithTimes text={event.detail} />
          </p>
        )}
      </div>
      <p className="col-start-2 flex flex-wrap gap-x-3 text-xs text-faint md:col-start-auto md:pt-0.5">
        <span className="md:hidden">
          <TimeText at={event.at} />
        </span>
        <span className="font-mono max-lg:hidden">{event.type}</span>
        <span>reported by {event.event_src_id}</span>
      </p>
    </div>
  );
};
