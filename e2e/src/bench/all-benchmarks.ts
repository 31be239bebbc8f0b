/** Lists all benchmarks in the order in which `npm run bench` runs them. */

import { backupMemoryBenchmark } from './backup-memory';
import { backupBenchmark } from './backups';
import type { Benchmark } from './benchmark';
import { callsBenchmark } from './calls';
import { compareBenchmark } from './compare-snapshots';
import { dashboardFailoverBenchmark } from './dashboard-failover';
import { dashboardsBenchmark } from './dashboards';
import { etcdUpgradeBenchmark } from './etcd-upgrade';
import { eventLatencyBenchmark } from './event-latency';
import { failoverBenchmark, failoverByBuildBenchmark } from './failover';
import { firewallBenchmark } from './firewall';
import { gracefulShutdownBenchmark } from './graceful-shutdown';
import { guestDiskBenchmark } from './guest-disk';
import { partitionBenchmark } from './heal-after-partition';
import { leaderCheckBenchmark } from './health-checks';
import { IDLE_HOST_BENCHMARKS } from './idle-host';
import { imagesBenchmark } from './images';
import { inputLatencyBenchmark } from './input-latency';
import { joinBenchmark } from './join-time';
import { labBenchmark } from './lab-startup';
import { lighthouseBenchmark } from './lighthouse';
import { migrationBenchmark } from './migration';
import { networkCpuBenchmark } from './network-cpu';
import { networkStateBenchmark } from './network-state';
import { pageLoadBenchmark, scriptSizeBenchmark } from './page-load';
import { peersBenchmark } from './peers';
import { readyBenchmark } from './ready-after-start';
import { STORAGE_BENCHMARKS } from './replicated-storage';
import { npmStartBenchmark, setupBenchmark } from './setup-time';
import { openBackupBenchmark, restoreBenchmark, snapshotsBenchmark } from './snapshot-benchmarks';
import { cliBenchmark, startupCpuBenchmark } from './startup-cpu';
import { threeReplicasBenchmark } from './three-replicas';
import { virtualIpBenchmark } from './virtual-ip';
import { vmBackupsBenchmark } from './vm-backups';
import { vmFailoverBenchmark } from './vm-failover';
import { vmImportBenchmark } from './vm-import';
import { VM_RECOVERY_BENCHMARKS } from './vm-recovery';
import { vmOperationsBenchmark, vmStartBenchmark } from './vms';
import { largeDatabaseBenchmark } from './years';

export const BENCHMARKS: readonly Benchmark[] = [
  joinBenchmark,
  startupCpuBenchmark,
  cliBenchmark,
  labBenchmark,
  failoverBenchmark,
  failoverByBuildBenchmark,
  gracefulShutdownBenchmark,
  callsBenchmark,
  ...IDLE_HOST_BENCHMARKS,
  readyBenchmark,
  partitionBenchmark,
  virtualIpBenchmark,
  leaderCheckBenchmark,
  backupBenchmark,
  backupMemoryBenchmark,
  compareBenchmark,
  snapshotsBenchmark,
  openBackupBenchmark,
  restoreBenchmark,
  pageLoadBenchmark,
  scriptSizeBenchmark,
  eventLatencyBenchmark,
  dashboardFailoverBenchmark,
  inputLatencyBenchmark,
  lighthouseBenchmark,
  threeReplicasBenchmark,
  peersBenchmark,
  dashboardsBenchmark,
  etcdUpgradeBenchmark,
  vmBackupsBenchmark,
  ...VM_RECOVERY_BENCHMARKS,
  vmStartBenchmark,
  vmFailoverBenchmark,
  vmOperationsBenchmark,
  imagesBenchmark,
  vmImportBenchmark,
  migrationBenchmark,
  guestDiskBenchmark,
  networkCpuBenchmark,
  firewallBenchmark,
  networkStateBenchmark,
  ...STORAGE_BENCHMARKS,
  largeDatabaseBenchmark,
  setupBenchmark,
  npmStartBenchmark,
];
