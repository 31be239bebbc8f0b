import { projectsRouter } from './router';

/** The tRPC routers of the projects module, by the name under which the API serves them. */
export const projectsRoutes = {
  projects: projectsRouter,
};
