import { settingsRouter } from './router';

/** The tRPC routers of the settings module, by the name under which the API serves them. */
export const settingsRoutes = {
  settings: settingsRouter,
};
