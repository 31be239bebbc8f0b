// Components that display absolute and relative times.

import { formatPast, formatRelative, formatShortTime, formatTimestamp } from '../lib/format';
import { usePreference } from '../lib/preference';
import { timeZonePreference } from '../lib/time-zone';
import { Tooltip } from '../ui/tooltip';
import { useNow } from './clock';

type TimeProps = {
  /** The time in ISO 8601 format. */
  readonly at: string;
};

/**
 * Shows a time in the preferred time zone, with the date unless it is today. The `title` attribute has the full
 * timestamp.
 */
export const TimeText = ({ at }: TimeProps) => {
  const zone = usePreference(timeZonePreference);
  const now = useNow();
  const atMs = Date.parse(at);
  return (
    <time dateTime={at} title={formatBothZones(atMs)} className="whitespace-nowrap tabular-nums">
      {formatShortTime(atMs, now, zone)}
    </time>
  );
};

type RelativeTimeProps = TimeProps & {
  /** Set this for a time that can be in the future, such as an expiry or the next run. */
  readonly isDeadline?: boolean;
};

/** Shows a time relative to now. A tooltip shows the local and UTC timestamps. */
export const RelativeTime = ({ at, isDeadline = false }: RelativeTimeProps) => {
  const now = useNow();
  const atMs = Date.parse(at);
  const text = isDeadline ? formatRelative(atMs, now) : formatPast(atMs, now);
  return (
    <Tooltip text={<BothZones atMs={atMs} />}>
      <button
        type="button"
        aria-label={`${text}: ${formatBothZones(atMs)}`}
        className="rounded-sm text-left whitespace-nowrap tabular-nums decoration-field decoration-dotted underline-offset-4 hover:underline"
      >
        <time dateTime={at}>{text}</time>
      </button>
    </Tooltip>
  );
};

const BothZones = ({ atMs }: { readonly atMs: number }) => (
  <span className="flex flex-col tabular-nums">
    <span>{formatTimestamp(atMs, 'local')} (local)</span>
    <span>{formatTimestamp(atMs, 'utc')}</span>
  </span>
);

const formatBothZones = (atMs: number): string =>
  `${formatTimestamp(atMs, 'local')} (local), ${formatTimestamp(atMs, 'utc')}`;
