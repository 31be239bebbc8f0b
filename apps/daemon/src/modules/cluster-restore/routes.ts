import { recordRestoreRouter } from './record-restore/router';
import { recoveryRouter } from './recovery/router';
import { restoreRouter } from './restore/router';

/** The tRPC routers of the cluster restore module, by the name under which the API serves them. */
export const restoreRoutes = {
  recordRestore: recordRestoreRouter,
  restore: restoreRouter,
  recovery: recoveryRouter,
};
