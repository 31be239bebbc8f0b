import { hostsRoutes } from '../../modules/hosts/routes';
import { monitoringRoutes } from '../../modules/monitoring/routes';
import { networksRoutes } from '../../modules/networks/routes';
import { projectsRoutes } from '../../modules/projects/routes';
import { siteRecoveryRoutes } from '../../modules/site-recovery/routes';
import { storageRoutes } from '../../modules/storage/routes';
import { vmBackupsRoutes } from '../../modules/vm-backups/routes';
import { vmsRoutes } from '../../modules/vms/routes';

const { hostDisks: _disks, storage: _replicated, ...poolRoutes } = storageRoutes;

/** The routers of the resources that projects own or use. Each of their routes needs a rule for project members. */
export const resourceRoutes = {
  ...poolRoutes,
  ...projectsRoutes,
  ...networksRoutes,
  ...vmBackupsRoutes,
  ...vmsRoutes,
  history: monitoringRoutes.history,
  ...siteRecoveryRoutes,
  devices: hostsRoutes.devices,
  nodes: hostsRoutes.nodes,
};
