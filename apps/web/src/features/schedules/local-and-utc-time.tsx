import { formatTimestamp } from '../../lib/format';

/** Shows a time in both the user's time zone and UTC. */
export const LocalAndUtcTime = ({ atMs }: { readonly atMs: number }) => (
  <time dateTime={new Date(atMs).toISOString()} className="flex flex-wrap gap-x-3 tabular-nums">
    <span className="whitespace-nowrap">{formatTimestamp(atMs, 'local')}</span>
    <span className="whitespace-nowrap text-faint">{formatTimestamp(atMs, 'utc')}</span>
  </time>
);
