'use client';

import { SettingsPage } from '../../features/settings/settings-page';
import { AppFrame } from '../app-frame';

/** The Settings page, with the cluster settings, the serving replica's configuration and the display preferences. */
export const SettingsRoute = () => <AppFrame title="Settings">{() => <SettingsPage />}</AppFrame>;
