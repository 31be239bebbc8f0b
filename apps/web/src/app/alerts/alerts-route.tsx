'use client';

import { AlertsPage } from '../../features/alerts/alerts-page';
import { AppFrame } from '../app-frame';

export const AlertsRoute = () => (
  <AppFrame title="Alerts" description="View firing and resolved alerts, and configure alert channels.">
    {() => <AlertsPage />}
  </AppFrame>
);
