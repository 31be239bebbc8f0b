import { useEffect, useState } from 'react';
import { useServing } from '../../lib/api-context';
import { useLive } from '../../lib/live/live-context';

/** The delay between readiness probes doubles up to the limit, and starts again when a voter leaves or returns. */
const PROBE_DELAY_MS = { first: 1_000, limit: 15_000 } as const;

export type HomeReplica = {
  /** True if the home replica is ready but not in use. */
  readonly isBack: boolean;
  /** Switches back to the home replica, unless it turns out not to be ready. */
  readonly goBack: () => void;
};

/**
 * Probes the home replica (the page's origin) while another replica serves the API. The dashboard does not switch back
 * automatically, because the current replica works.
 */
export const useHomeReplica = (home: string): HomeReplica => {
  const { url, isReady, use } = useServing();
  const hasFailedOver = url !== home;
  const [isBack, setIsBack] = useState(false);
  const reachable = useLive().status?.quorum.reachable;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a change of `reachable` restarts the probes
  useEffect(() => {
    setIsBack(false);
    if (!hasFailedOver) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isStopped = false;
    const probe = async (delayMs: number): Promise<void> => {
      const isHomeReady = await isReady(home);
      if (isStopped) return;
      setIsBack(isHomeReady);
      timer = setTimeout(() => void probe(Math.min(2 * delayMs, PROBE_DELAY_MS.limit)), delayMs);
    };
    void probe(PROBE_DELAY_MS.first);
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [hasFailedOver, home, isReady, reachable]);
  return { isBack: hasFailedOver && isBack, goBack: () => void use(home).then(setIsBack) };
};
