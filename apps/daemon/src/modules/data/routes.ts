import { filesRouter } from './files/router';
import { kvRouter } from './kv/router';

/** The data module's tRPC routers, keyed by their name in the API. */
export const dataRoutes = {
  kv: kvRouter,
  files: filesRouter,
};
