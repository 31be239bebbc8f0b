// A shared clock for relative times such as "3 min ago", adjusted to the serving replica's time.

import { createContext, type ReactNode, useContext, useEffect, useState } from 'react';

/** The interval at which relative times are updated. */
const TICK_MS = 5_000;
const NowContext = createContext<number | null>(null);

type ClockProviderProps = {
  /** The replica's time minus the browser's time, in milliseconds. */
  readonly offsetMs: number;
  readonly children: ReactNode;
};

/** Provides one periodically updated time to the whole page. */
export const ClockProvider = ({ offsetMs, children }: ClockProviderProps) => {
  const [browserNow, setBrowserNow] = useState(() => Date.now());
  useEffect(() => {
    // The effect depends only on the last tick, so that other renders do not postpone the next tick.
    const timer = setTimeout(() => setBrowserNow(Date.now()), browserNow + TICK_MS - Date.now());
    return () => clearTimeout(timer);
  }, [browserNow]);
  return <NowContext value={browserNow + offsetMs}>{children}</NowContext>;
};

/** Returns the current time on the serving replica's clock, in Unix milliseconds. It is accurate to a few seconds. */
export const useNow = (): number => {
  const now = useContext(NowContext);
  if (now === null) throw new Error('useNow must be used inside a ClockProvider');
  return now;
};
