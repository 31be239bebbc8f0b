import { useEffect, useState } from 'react';
import { formatRoundTrip } from '../../lib/format';
import { ProgressBar } from '../../ui/progress-bar';
import { Skeleton } from '../../ui/skeleton';

type OpeningProgressProps = {
  /** The name of the slow operation, for example "Opening the backup". */
  readonly title: string;
  /** The last measured duration in milliseconds, or null if there is no measurement. */
  readonly typicalMs: number | null;
};

/** A backup that is already open responds within this time, so only a skeleton is shown until then. */
const SLOW_MS = 700;
const TICK_MS = 250;

/**
 * A progress notice for a backup that is being opened. The server must first restore the backup into a temporary etcd
 * instance, so the notice shows the elapsed and the typical duration.
 */
export const OpeningProgress = ({ title, typicalMs }: OpeningProgressProps) => {
  const [startedAt] = useState(() => performance.now());
  const [now, setNow] = useState(startedAt);
  useEffect(() => {
    const timer = setTimeout(() => setNow(performance.now()), Math.max(0, now + TICK_MS - performance.now()));
    return () => clearTimeout(timer);
  }, [now]);
  const elapsedMs = now - startedAt;
  if (elapsedMs < SLOW_MS) return <Skeleton className="m-4 h-24" />;
  // After 120% of the typical duration, the progress bar becomes indeterminate.
  const expectedMs = (typicalMs ?? 0) * 1.2;
  const percent = elapsedMs < expectedMs ? (elapsedMs / expectedMs) * 100 : null;
  return (
    <div role="status" className="flex flex-col gap-2 p-4">
      <p className="font-medium">{title}</p>
      <p className="text-soft">
        The backup is being restored into a temporary etcd instance that only this host can access. The instance is
        removed after five minutes of inactivity.
      </p>
      <ProgressBar label={title} percent={percent} />
      <p aria-hidden className="text-xs text-faint tabular-nums">
        {Math.floor(elapsedMs / 1000)} s
        {typicalMs !== null && ` elapsed. The last test restore took ${formatRoundTrip(typicalMs)}.`}
      </p>
    </div>
  );
};
