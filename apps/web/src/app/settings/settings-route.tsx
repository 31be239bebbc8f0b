import { SettingsPage } from '../../features/settings/settings-page';
import { AppFrame } from '../app-frame';

/** The Settings page. */
export const SettingsRoute = () => <AppFrame title="Settings">{() => <SettingsPage />}</AppFrame>;
