import { alertsRouter, incidentsRouter } from './alerts/router';
import { historyRouter } from './compute-history/router';
import { diagnosticsRouter } from './diagnostics/router';

/** The tRPC routers of the monitoring module, by the name under which the API serves them. */
export const monitoringRoutes = {
  alerts: alertsRouter,
  incidents: incidentsRouter,
  diagnostics: diagnosticsRouter,
  history: historyRouter,
};
