'use client';

import { AlertsPage } from '../../features/alerts/alerts-page';
import { AppFrame } from '../app-frame';

/** Who is told when something is wrong, and what they were told. */
export const AlertsRoute = () => (
  <AppFrame title="Alerts" description="View firing and resolved alerts, and configure alert channels.">
    {() => <AlertsPage />}
  </AppFrame>
);
