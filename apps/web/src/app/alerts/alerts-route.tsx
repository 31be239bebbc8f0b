import { AlertsPage } from '../../features/alerts/alerts-page';
import { AppFrame } from '../app-frame';

export const AlertsRoute = () => <AppFrame title="Alerts">{() => <AlertsPage />}</AppFrame>;
