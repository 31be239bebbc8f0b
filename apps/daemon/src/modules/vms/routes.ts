import { t } from '../../platform/rpc/init';
import { fileRestoreRouter } from '../vm-backups/file-restore-router';
import { vmBackupsRouter } from '../vm-backups/router';
import { haRouter } from './ha-suspension/router';
import { actionPlanRouter, restorePlanRouter } from './plans/router';
import { protectionRouter } from './protection/router';
import { restoreInPlaceRouter } from './restore/restore-in-place-router';
import { vmsRouter } from './router';
import { safetyRouter } from './safety/router';
import { sshKeysRouter } from './ssh-keys/router';

/** The tRPC routers of the VMs module, by the name under which the API serves them. */
export const vmsRoutes = {
  vms: t.mergeRouters(vmsRouter, protectionRouter, actionPlanRouter),
  // A restore in place changes a VM, so this module completes the router of VM backups.
  vmBackups: t.mergeRouters(vmBackupsRouter, fileRestoreRouter, restoreInPlaceRouter, restorePlanRouter),
  ha: haRouter,
  safety: safetyRouter,
  sshKeys: sshKeysRouter,
};
