import { siteRouter } from './router';

/** The tRPC routers of the site recovery module, by the name under which the API serves them. */
export const siteRecoveryRoutes = {
  site: siteRouter,
};
