import { browseRouter } from './browse/router';
import { backupsRouter } from './snapshots/router';

/** The tRPC routers of the cluster backups module, by the name under which the API serves them. */
export const backupRoutes = {
  backups: backupsRouter,
  browse: browseRouter,
};
