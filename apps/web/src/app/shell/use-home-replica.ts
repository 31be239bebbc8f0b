'use client';

import { useEffect, useState } from 'react';
import { useServing } from '../../lib/api-context';

/** The interval between readiness probes of the home replica while another replica is in use. */
const PROBE_INTERVAL_MS = 15_000;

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
  useEffect(() => {
    setIsBack(false);
    if (!hasFailedOver) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isStopped = false;
    const probe = async (): Promise<void> => {
      const isHomeReady = await isReady(home);
      if (isStopped) return;
      setIsBack(isHomeReady);
      timer = setTimeout(() => void probe(), PROBE_INTERVAL_MS);
    };
    void probe();
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [hasFailedOver, home, isReady]);
  return { isBack: hasFailedOver && isBack, goBack: () => void use(home).then(setIsBack) };
};
