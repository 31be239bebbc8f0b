'use client';

import { useEffect, useState } from 'react';
import { formatRoundTrip } from '../../lib/format';
import { ProgressBar } from '../../ui/progress-bar';
import { Skeleton } from '../../ui/skeleton';

type OpeningNoticeProps = {
  /** What takes its time: "Opening the snapshot". */
  readonly what: string;
  /** How long it took the last time, measured; null: never. */
  readonly usualMs: number | null;
};

/** What is open already answers before this: nothing is said then. */
const SLOW_MS = 700;
const TICK_MS = 250;

/** A snapshot is restored into an etcd of its own before it answers: says so, for how long by now, and how long it usually takes. */
export const OpeningNotice = ({ what, usualMs }: OpeningNoticeProps) => {
  const [beganAt] = useState(() => performance.now());
  const [now, setNow] = useState(beganAt);
  useEffect(() => {
    const timer = setTimeout(() => setNow(performance.now()), Math.max(0, now + TICK_MS - performance.now()));
    return () => clearTimeout(timer);
  }, [now]);
  const tookMs = now - beganAt;
  if (tookMs < SLOW_MS) return <Skeleton className="m-4 h-24" />;
  // Beyond that nobody knows how much is left.
  const expectedMs = (usualMs ?? 0) * 1.2;
  const percent = tookMs < expectedMs ? (tookMs / expectedMs) * 100 : null;
  return (
    <div role="status" className="flex flex-col gap-2 p-4">
      <p className="font-medium">{what}</p>
      <p className="text-soft">
        The backup is being restored into a temporary etcd instance that only this replica can access. The instance is
        removed after five minutes of inactivity.
      </p>
      <ProgressBar label={what} percent={percent} />
      <p aria-hidden className="text-xs text-faint tabular-nums">
        {Math.floor(tookMs / 1000)} s
        {usualMs !== null && ` elapsed. The last test restore took ${formatRoundTrip(usualMs)}.`}
      </p>
    </div>
  );
};
