'use client';

import { AlertsPage } from '../../features/alerts/alerts-page';
import { AppFrame } from '../app-frame';

/** The Alerts page, with the alert history and the alert channels. */
export const AlertsRoute = () => (
  <AppFrame title="Alerts" description="View firing and resolved alerts, and configure alert channels.">
    {() => <AlertsPage />}
  </AppFrame>
);
