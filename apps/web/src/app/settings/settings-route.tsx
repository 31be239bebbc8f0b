'use client';

import { SettingsPage } from '../../features/settings/settings-page';
import { AppFrame } from '../app-frame';

/** The Settings page, with the serving replica's configuration, the cluster's identity and the display preferences. */
export const SettingsRoute = () => (
  <AppFrame
    title="Settings"
    description="View this replica's configuration and the cluster's identity, and set your display preferences."
  >
    {() => <SettingsPage />}
  </AppFrame>
);
