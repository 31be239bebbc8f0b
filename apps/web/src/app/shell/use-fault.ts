import { useNow } from '../../components/clock';
import { useServing } from '../../lib/api-context';
import { isRestoring, isStaleStatus } from '../../lib/live/freshness';
import { useLive } from '../../lib/live/live-context';

/**
 * Returns the most important current problem, or null if there is none. Each problem in the list can cause the later
 * ones, so only its banner is shown and all other banners are suppressed.
 */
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
