import { poolsRouter } from './pools/router';
import { imagesRouter } from './pools/images-router';
import { vmsRouter } from './vms/router';
import { vmBackupsRouter } from './backups/router';
import { nodesRouter } from './nodes/router';
import { networksRouter } from './networks/router';

/** The tRPC routers of the compute module, by the name under which the API serves them. */
export const computeRoutes = {
  pools: poolsRouter,
  images: imagesRouter,
  vms: vmsRouter,
  vmBackups: vmBackupsRouter,
  nodes: nodesRouter,
  networks: networksRouter,
};
