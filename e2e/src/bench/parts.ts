/** All that `npm run bench` measures, in this order. */
import { addressMoves } from './address-moves';
import { backupsBesideUpstream } from './backups';
import { calls } from './calls';
import { compareSnapshots } from './compare-snapshots';
import { dashboards } from './dashboards';
import { etcdUpgrade } from './etcd-upgrade';
import { eventToPage } from './event-to-page';
import { failOver } from './fail-over';
import { growthEffort } from './growth-effort';
import { healAfterPartition } from './heal-after-partition';
import { healthChecks } from './health-checks';
import { joinTime } from './join-time';
import { labGrowth } from './lab-growth';
import { lighthousePart } from './lighthouse';
import { machineStart, machines } from './machines';
import { pageLoad, scriptWeight } from './page-load';
import { pageMoves } from './page-moves';
import type { BenchPart } from './part';
import { peers } from './peers';
import { politeStop } from './polite-stop';
import { readyAfterStart } from './ready-after-start';
import { residentMemory } from './resident-memory';
import { setupTime, startTime } from './setup-time';
import { smoothness } from './smoothness';
import { lookIntoSnapshot, restoreOfCluster, snapshotFigures } from './snapshot-figures';
import { threeReplicas } from './three-replicas';
import { years } from './years';

export const PARTS: readonly BenchPart[] = [
  joinTime,
  growthEffort,
  labGrowth,
  failOver,
  politeStop,
  calls,
  residentMemory,
  readyAfterStart,
  healAfterPartition,
  addressMoves,
  healthChecks,
  backupsBesideUpstream,
  compareSnapshots,
  snapshotFigures,
  lookIntoSnapshot,
  restoreOfCluster,
  pageLoad,
  scriptWeight,
  eventToPage,
  pageMoves,
  smoothness,
  lighthousePart,
  threeReplicas,
  peers,
  dashboards,
  etcdUpgrade,
  machineStart,
  machines,
  years,
  setupTime,
  startTime,
];
