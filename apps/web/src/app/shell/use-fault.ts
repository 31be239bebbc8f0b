'use client';

import { useNow } from '../../components/clock';
import { useServing } from '../../lib/api-context';
import { isRestoring, isStaleStatus } from '../../lib/live/freshness';
import { useLive } from '../../lib/live/live-context';

/** The one thing that the banner above every page speaks of; null: nothing is amiss. Each explains those after it, and all other banners wait for it to pass. */
export const useFault = (): 'restore' | 'unreachable' | 'stale' | 'quorum' | null => {
  const { status, connection } = useLive();
  const { phase } = useServing();
  const nowMs = useNow();
  if (status && isRestoring(status)) return 'restore';
  if (phase === 'unreachable') return 'unreachable';
  if (!status) return null;
  if (isStaleStatus({ status, connection, nowMs })) return 'stale';
  return status.quorum.hasQuorum ? null : 'quorum';
};
