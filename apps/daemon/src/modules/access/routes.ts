import { accountRouter } from './account-router';
import { accessRouter } from './router';
import { sessionRouter } from './sign-in/router';

/** The tRPC routers of the access module, by the name under which the API serves them. */
export const accessRoutes = {
  session: sessionRouter,
  account: accountRouter,
  access: accessRouter,
};
