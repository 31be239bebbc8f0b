'use client';

import { SettingsPage } from '../../features/settings/settings-page';
import { AppFrame } from '../app-frame';

/** The configuration of the serving replica, the identity of the cluster, the preferences of this browser. */
export const SettingsRoute = () => (
  <AppFrame
    title="Settings"
    description="View this replica's configuration and the cluster's identity, and set your display preferences."
  >
    {() => <SettingsPage />}
  </AppFrame>
);
