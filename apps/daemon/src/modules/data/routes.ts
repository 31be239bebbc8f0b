import { filesRouter } from './files/router';
import { kvRouter } from './kv/router';

/** The tRPC routers of the data module, by the name under which the API serves them. */
export const dataRoutes = {
  kv: kvRouter,
  files: filesRouter,
};
