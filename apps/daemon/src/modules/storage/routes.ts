import { imageCatalogsRouter } from './catalogs/router';
import { hostDisksRouter } from './disks/router';
import { imagesRouter } from './pools/images-router';
import { poolsRouter } from './pools/router';
import { storageRouter } from './replicated/router';

/** The tRPC routers of the storage module, by the name under which the API serves them. */
export const storageRoutes = {
  pools: poolsRouter,
  images: imagesRouter,
  imageCatalogs: imageCatalogsRouter,
  hostDisks: hostDisksRouter,
  storage: storageRouter,
};
