/**
 * The root tRPC router, which combines the routes of all modules. After adding a procedure, regenerate
 * `docs/reference/api.md`.
 */

import { accessRoutes } from '../modules/access/routes';
import { certificatesRoutes } from '../modules/certificates/routes';
import { clusterRoutes } from '../modules/cluster/routes';
import { backupRoutes } from '../modules/cluster-backups/routes';
import { restoreRoutes } from '../modules/cluster-restore/routes';
import { dataRoutes } from '../modules/data/routes';
import { hostsRoutes } from '../modules/hosts/routes';
import { jobsRoutes } from '../modules/jobs/routes';
import { manifestsRoutes } from '../modules/manifests/routes';
import { monitoringRoutes } from '../modules/monitoring/routes';
import { networksRoutes } from '../modules/networks/routes';
import { projectsRoutes } from '../modules/projects/routes';
import { settingsRoutes } from '../modules/settings/routes';
import { siteRecoveryRoutes } from '../modules/site-recovery/routes';
import { storageRoutes } from '../modules/storage/routes';
import { tasksRouter } from '../modules/tasks/router';
import { vmBackupsRoutes } from '../modules/vm-backups/routes';
import { vmsRoutes } from '../modules/vms/routes';
import { platformRoutes } from '../platform/routes';
import { createTrpc, t } from '../platform/rpc/init';
import { listProcedures, type ProcedureDeclaration } from '../platform/rpc/introspect';

const routes = {
  ...accessRoutes,
  ...clusterRoutes,
  ...certificatesRoutes,
  ...settingsRoutes,
  ...platformRoutes,
  ...jobsRoutes,
  ...backupRoutes,
  ...restoreRoutes,
  ...dataRoutes,
  ...storageRoutes,
  ...projectsRoutes,
  ...networksRoutes,
  ...vmBackupsRoutes,
  ...vmsRoutes,
  ...monitoringRoutes,
  ...siteRecoveryRoutes,
  ...hostsRoutes,
  ...manifestsRoutes,
  tasks: tasksRouter,
};

export const appRouter = t.router(routes);

/** This interval is shorter than the client's `PROBE_EVERY_MS`, so the client does not probe a healthy replica. */
export const PULSE_MS = 500;
/** Serves `cluster.watch?pulse`. It is a separate router because tRPC sets the ping interval per router. */
export const pulseRouter = createTrpc(PULSE_MS).router(routes);

/** The type from which the dashboard and the client library infer all procedures. */
export type AppRouter = typeof appRouter;

/** Returns the dotted name and declaration of every procedure in the API router. */
export const declaredProcedures = (): readonly ProcedureDeclaration[] => listProcedures(appRouter);
