import { t } from '../../platform/rpc/init';
import { vmBackupPoliciesRouter } from './backup-policies/router';
import { fileRestoreRouter } from './backups/file-restore-router';
import { vmBackupRepositoriesRouter, vmBackupsRouter } from './backups/router';
import { imageCatalogsRouter } from './catalogs/router';
import { devicesRouter } from './devices/router';
import { haRouter } from './ha-suspension/router';
import { historyRouter } from './history/router';
import { loadBalancersRouter } from './load-balancers/router';
import { networksRouter } from './networks/router';
import { nodesRouter } from './node-operations/router';
import { imagesRouter } from './pools/images-router';
import { poolsRouter } from './pools/router';
import { projectsRouter } from './projects/router';
import { safetyRouter } from './safety/router';
import { securityGroupsRouter } from './security-groups/router';
import { siteRouter } from './site/router';
import { sshKeysRouter } from './ssh-keys/router';
import { restoreInPlaceRouter } from './vms/restore/restore-in-place-router';
import { vmsRouter } from './vms/router';

/** The tRPC routers of the compute module, by the name under which the API serves them. */
export const computeRoutes = {
  pools: poolsRouter,
  devices: devicesRouter,
  images: imagesRouter,
  imageCatalogs: imageCatalogsRouter,
  vms: vmsRouter,
  vmBackups: t.mergeRouters(vmBackupsRouter, fileRestoreRouter, restoreInPlaceRouter),
  vmBackupRepositories: vmBackupRepositoriesRouter,
  nodes: nodesRouter,
  ha: haRouter,
  loadBalancers: loadBalancersRouter,
  networks: networksRouter,
  safety: safetyRouter,
  site: siteRouter,
  securityGroups: securityGroupsRouter,
  vmBackupPolicies: vmBackupPoliciesRouter,
  sshKeys: sshKeysRouter,
  projects: projectsRouter,
  history: historyRouter,
};
