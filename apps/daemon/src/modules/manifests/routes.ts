import { manifestsRouter } from './router';

/** The tRPC routers of the manifests module, by the name under which the API serves them. */
export const manifestsRoutes = { manifests: manifestsRouter };
