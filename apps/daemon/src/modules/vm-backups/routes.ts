import { vmBackupPoliciesRouter } from './policies/router';
import { vmBackupRepositoriesRouter } from './router';

/** The tRPC routers of the VM backups module, by the name under which the API serves them. */
export const vmBackupsRoutes = {
  vmBackupRepositories: vmBackupRepositoriesRouter,
  vmBackupPolicies: vmBackupPoliciesRouter,
};
