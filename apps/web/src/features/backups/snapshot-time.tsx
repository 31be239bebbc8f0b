import { formatTimestamp } from '../../lib/format';

/**
 * Shows a time in the user's time zone and in UTC, which backup file names use. Shows only UTC if the two are the same.
 */
export const SnapshotTime = ({
  at,
  inRow = false,
}: {
  /** The time in ISO 8601 format. */ readonly at: string;
  /** Shows both times on one line instead of two. */
  readonly inRow?: boolean;
}) => {
  const atMs = Date.parse(at);
  const utc = formatTimestamp(atMs, 'utc');
  const local = formatTimestamp(atMs, 'local');
  const isLocalUtc = new Date(atMs).getTimezoneOffset() === 0;
  return (
    <time dateTime={at} className={`tabular-nums ${inRow ? 'flex flex-wrap gap-x-3' : 'flex flex-col'}`}>
      <span className="whitespace-nowrap">{isLocalUtc ? utc : local}</span>
      {!isLocalUtc && <span className="text-xs whitespace-nowrap text-faint">{utc}</span>}
    </time>
  );
};
