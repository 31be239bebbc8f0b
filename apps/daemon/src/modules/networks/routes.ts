import { loadBalancersRouter } from './load-balancers/router';
import { networksRouter } from './router';
import { securityGroupsRouter } from './security-groups/router';

/** The tRPC routers of the networks module, by the name under which the API serves them. */
export const networksRoutes = {
  networks: networksRouter,
  securityGroups: securityGroupsRouter,
  loadBalancers: loadBalancersRouter,
};
