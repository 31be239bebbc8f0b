/** The list of procedures: nouns, then verbs. Adding one: in the file of its noun, then `docs/reference/api.md`. */

import { accessRouter } from './access';
import { accountRouter } from './account';
import { alertsRouter } from './alerts';
import { auditRouter } from './audit';
import { backupsRouter } from './backups';
import { browseRouter } from './browse';
import { caRouter, listCertificates } from './ca';
import { clusterRouter } from './cluster';
import { clusterKeyRouter } from './cluster-key';
import { databaseRouter } from './database';
import { diagnosticsRouter } from './diagnostics';
import { eventsRouter } from './events';
import { filesRouter } from './files';
import { imagesRouter } from './images';
import { createTrpc, t } from './init';
import { jobsRouter } from './jobs';
import { joinTokensRouter } from './join-tokens';
import { kvRouter } from './kv';
import { networksRouter } from './networks';
import { nodesRouter } from './nodes';
import { poolsRouter } from './pools';
import { queuesRouter } from './queues';
import { recordRestoreRouter } from './record-restore';
import { recoveryRouter } from './recovery';
import { recoveryKitRouter } from './recovery-kit';
import { hostRouter, metricsHistory, showSettings } from './replica';
import { restoreRouter } from './restore';
import { schedulesRouter } from './schedules';
import { sessionRouter } from './session';
import { upgradeRouter } from './upgrade';
import { vmBackupsRouter } from './vm-backups';
import { vmsRouter } from './vms';
import { workersRouter } from './workers';

const routes = {
  session: sessionRouter,
  account: accountRouter,
  access: accessRouter,
  cluster: clusterRouter,
  host: hostRouter,
  joinTokens: joinTokensRouter,
  certificates: t.router({ list: listCertificates }),
  ca: caRouter,
  clusterKey: clusterKeyRouter,
  upgrade: upgradeRouter,
  settings: t.router({ show: showSettings }),
  metrics: t.router({ history: metricsHistory }),
  audit: auditRouter,
  jobs: jobsRouter,
  workers: workersRouter,
  queues: queuesRouter,
  schedules: schedulesRouter,
  backups: backupsRouter,
  browse: browseRouter,
  database: databaseRouter,
  recordRestore: recordRestoreRouter,
  recoveryKit: recoveryKitRouter,
  restore: restoreRouter,
  recovery: recoveryRouter,
  events: eventsRouter,
  alerts: alertsRouter,
  kv: kvRouter,
  files: filesRouter,
  pools: poolsRouter,
  images: imagesRouter,
  vms: vmsRouter,
  vmBackups: vmBackupsRouter,
  nodes: nodesRouter,
  networks: networksRouter,
  diagnostics: diagnosticsRouter,
};

export const appRouter = t.router(routes);

/** This interval is shorter than the client's `PROBE_EVERY_MS`, so the client does not probe a healthy replica. */
const PULSE_MS = 500;
/** Serves `cluster.watch?pulse`. It is a separate router because tRPC sets the ping interval per router. */
export const pulseRouter = createTrpc(PULSE_MS).router(routes);

/** All that the page and the client need to know, as a type. */
export type AppRouter = typeof appRouter;
