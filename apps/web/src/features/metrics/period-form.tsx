import { HISTORY_DAYS } from '@quorate/core/api/history-metrics';
import { ZoomOut } from 'lucide-react';
import { type FormEvent, useState } from 'react';
import { formatClock, formatDate } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { Button } from '../../ui/button';
import { TextField } from '../../ui/text-field';
import { type Interval, MAX_LENGTH_MS, toWholeMinutes, zoomOut } from './period';

type PeriodFormProps = { readonly interval: Interval; readonly onChange: (interval: Interval) => void };
type Draft = { readonly key: string; readonly from: string; readonly to: string };

/** Lets the user enter a time range with the keyboard. Typed values are discarded when the displayed range changes. */
export const PeriodForm = ({ interval, onChange }: PeriodFormProps) => {
  const zone = usePreference(timeZonePreference);
  const key = `${interval.fromMs} ${interval.toMs} ${zone}`;
  const [typed, setTyped] = useState<Draft | null>(null);
  const formatInput = (atMs: number) => `${formatDate(atMs, zone)}T${formatClock(atMs, zone).slice(0, 5)}`;
  const parseInput = (text: string) => Date.parse(zone === 'utc' ? `${text}Z` : text);
  const draft =
    typed?.key === key ? typed : { key, from: formatInput(interval.fromMs), to: formatInput(interval.toMs) };
  const requested = { fromMs: parseInput(draft.from), toMs: parseInput(draft.to) };
  const lengthMs = requested.toMs - requested.fromMs;
  const problem =
    lengthMs > 0 && lengthMs <= MAX_LENGTH_MS
      ? null
      : `The start time must be before the end time, and the range cannot exceed ${HISTORY_DAYS} days.`;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (problem !== null) return;
    setTyped(null);
    onChange(toWholeMinutes(requested));
  };
  const suffix = zone === 'utc' ? ' (UTC)' : '';
  const isLongest = interval.toMs - interval.fromMs >= MAX_LENGTH_MS;
  return (
    <form onSubmit={submit} className="flex flex-wrap items-end gap-3 border-b border-line px-4 py-3">
      <TextField
        type="datetime-local"
        label={`From${suffix}`}
        value={draft.from}
        onValue={(from) => setTyped({ ...draft, from })}
      />
      <TextField
        type="datetime-local"
        label={`To${suffix}`}
        value={draft.to}
        onValue={(to) => setTyped({ ...draft, to })}
      />
      <Button type="submit" disabledReason={problem}>
        Apply
      </Button>
      <Button
        icon={ZoomOut}
        disabledReason={isLongest ? 'The charts already cover the full retention period.' : null}
        onClick={() => onChange(zoomOut(interval, Date.now()))}
      >
        Zoom out
      </Button>
    </form>
  );
};
