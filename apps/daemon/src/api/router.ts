/**
 * The root tRPC router, which combines the routes of all modules. After adding a procedure, regenerate
 * `docs/reference/api.md`.
 */

import { accessRoutes } from '../modules/access/routes';
import { backupRoutes } from '../modules/backup/routes';
import { clusterRoutes } from '../modules/cluster/routes';
import { computeRoutes } from '../modules/compute/routes';
import { dataRoutes } from '../modules/data/routes';
import { hostsRoutes } from '../modules/hosts/routes';
import { jobsRoutes } from '../modules/jobs/routes';
import { manifestsRoutes } from '../modules/manifests/routes';
import { platformRoutes } from '../platform/routes';
import { createTrpc, t } from '../platform/rpc/init';
import { listProcedures, type ProcedureDeclaration } from '../platform/rpc/introspect';

const routes = {
  ...accessRoutes,
  ...clusterRoutes,
  ...platformRoutes,
  ...jobsRoutes,
  ...backupRoutes,
  ...dataRoutes,
  ...computeRoutes,
  ...hostsRoutes,
  ...manifestsRoutes,
};

export const appRouter = t.router(routes);

/** This interval is shorter than the client's `PROBE_EVERY_MS`, so the client does not probe a healthy replica. */
const PULSE_MS = 500;
/** Serves `cluster.watch?pulse`. It is a separate router because tRPC sets the ping interval per router. */
export const pulseRouter = createTrpc(PULSE_MS).router(routes);

/** The type from which the dashboard and the client library infer all procedures. */
export type AppRouter = typeof appRouter;

/** Returns the dotted name and declaration of every procedure in the API router. */
export const declaredProcedures = (): readonly ProcedureDeclaration[] => listProcedures(appRouter);
