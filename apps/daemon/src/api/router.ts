/** The list of procedures: nouns, then verbs. Adding one: in the file of its noun, then `docs/reference/api.md`. */

import { accessRouter } from '../modules/access/router';
import { accountRouter } from '../modules/access/users/account-router';
import { alertsRouter } from '../modules/cluster/alerts/router';
import { auditRouter } from '../platform/audit/router';
import { backupsRouter } from '../modules/backup/snapshots/router';
import { browseRouter } from '../modules/backup/browse/router';
import { caRouter, listCertificates } from '../modules/cluster/certificates/ca-router';
import { clusterRouter } from '../modules/cluster/membership/router';
import { clusterKeyRouter } from '../modules/cluster/certificates/cluster-key-router';
import { databaseRouter } from '../modules/cluster/database/router';
import { diagnosticsRouter } from '../modules/cluster/diagnostics/router';
import { eventsRouter } from '../platform/events/router';
import { filesRouter } from '../modules/data/files/router';
import { imagesRouter } from '../modules/compute/pools/images-router';
import { createTrpc, t } from '../platform/rpc/init';
import { jobsRouter } from '../modules/jobs/queue/router';
import { joinTokensRouter } from '../modules/cluster/join/tokens-router';
import { kvRouter } from '../modules/data/kv/router';
import { networksRouter } from '../modules/compute/networks/router';
import { nodesRouter } from '../modules/compute/nodes/router';
import { poolsRouter } from '../modules/compute/pools/router';
import { queuesRouter } from '../modules/jobs/queue/queues-router';
import { recordRestoreRouter } from '../modules/backup/record-restore/router';
import { recoveryRouter } from '../modules/backup/recovery/router';
import { recoveryKitRouter } from '../modules/cluster/certificates/recovery-kit-router';
import { hostRouter, metricsHistory, showSettings } from '../modules/cluster/replica-router';
import { restoreRouter } from '../modules/backup/restore/router';
import { schedulesRouter } from '../modules/jobs/schedules/router';
import { sessionRouter } from '../modules/access/sessions/sign-in-router';
import { upgradeRouter } from '../modules/cluster/upgrade/router';
import { vmBackupsRouter } from '../modules/compute/backups/router';
import { vmsRouter } from '../modules/compute/vms/router';
import { workersRouter } from '../modules/jobs/external-workers/router';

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
