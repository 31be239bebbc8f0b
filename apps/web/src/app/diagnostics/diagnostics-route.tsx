'use client';

import { HostsPanel } from '../../features/diagnostics/hosts-panel';
import { LogPanel } from '../../features/diagnostics/log-panel';
import { AppFrame } from '../app-frame';

/** A look into the host of each replica. */
export const DiagnosticsRoute = () => (
  <AppFrame title="Diagnostics" description="How the host of each replica is now, and what it writes to its log.">
    {() => (
      <>
        <HostsPanel />
        <LogPanel />
      </>
    )}
  </AppFrame>
);
