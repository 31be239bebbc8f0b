import { historyRouter } from './history/router';

/** The tRPC routers of the monitoring module, by the name under which the API serves them. */
export const monitoringRoutes = {
  history: historyRouter,
};
