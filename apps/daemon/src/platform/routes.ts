import { auditRouter } from './audit/router';
import { eventsRouter } from './events/router';

/** The tRPC routers of the platform, by the name under which the API serves them. */
export const platformRoutes = {
  audit: auditRouter,
  events: eventsRouter,
};
