import { browseRouter } from './browse/router';
import { recordRestoreRouter } from './record-restore/router';
import { recoveryRouter } from './recovery/router';
import { restoreRouter } from './restore/router';
import { backupsRouter } from './snapshots/router';

/** The tRPC routers of the cluster backups module, by the name under which the API serves them. */
export const backupRoutes = {
  backups: backupsRouter,
  browse: browseRouter,
  recordRestore: recordRestoreRouter,
  restore: restoreRouter,
  recovery: recoveryRouter,
};
