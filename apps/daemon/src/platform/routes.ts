import { eventsRouter } from './events/router';
import { auditRouter } from './rpc/audit-router';

/** The platform's tRPC routers, keyed by their name in the API. */
export const platformRoutes = {
  audit: auditRouter,
  events: eventsRouter,
};
