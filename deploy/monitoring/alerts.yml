# Prometheus alerting rules for Quorate. Load them with "rule_files: [quorate-alerts.yml]".
# Each replica exports its own metrics, so most rules aggregate over all replicas.
groups:
  - name: quorate
    rules:
      - alert: QuorateReplicaDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Quorate replica {{ $labels.instance }} is unreachable"
          description: 'Check that the host is up and that quorated is running. Run "systemctl status quorated" on the host for details.'
      - alert: QuorateNoQuorum
        expr: max(quorate_has_quorum) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Quorum is lost, and the cluster is read-only"
          description: "Start the replicas that are down. Do not remove members or delete data. If the replicas cannot be restarted, see /docs/troubleshooting/lost-quorum on any replica."
      - alert: QuorateNoFailureTolerance
        expr: max(quorate_failure_tolerance) == 0 and max(quorate_voters) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more voter failure will cause quorum loss"
          description: 'Run "quorate status" to see which voters are down, and restart them.'
      - alert: QuorateHealthCheckFailing
        expr: max(quorate_health_checks_failing{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Critical health checks are failing ({{ $value }})"
          description: 'Run "quorate status" or open the dashboard to see the failing health checks and how to fix them.'
      - alert: QuorateBackupStale
        expr: min(quorate_backup_newest_verified_age_seconds) > max(quorate_backup_target_age_seconds) or absent(quorate_backup_newest_verified_age_seconds)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "No recent verified cluster backup exists"
          description: 'Run "quorate cluster backup status" to see whether creating or verifying backups has failed.'
      - alert: QuorateDatabaseFilling
        expr: min(quorate_database_full_in_seconds) < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The etcd database will be full in {{ $value | humanizeDuration }} at the current growth rate"
          description: 'Run "quorate cluster database" to see what uses the space. To free space, see /docs/troubleshooting/full-or-corrupt-database on any replica.'
      - alert: QuorateWritesSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(quorate_write_duration_seconds_bucket[10m]))) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile write latency is {{ $value | humanizeDuration }}"
          description: "The usual cause is a slow disk. Compare disk latency across the replicas, and check for other processes that write to the same disk."
  - name: quorate-vms
    rules:
      - alert: QuorateVmFailed
        expr: max(quorate_health_check_status{code="VM_FAILED"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A VM has crashed, had a kernel panic or was paused by a failed disk write"
          description: 'Run "quorate status" to see the VMs, and "quorate vm show NAME" to see the cause.'
      - alert: QuorateVmRestoreStalled
        expr: max(quorate_health_check_status{code="VM_RESTORE_STALLED"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A restored VM is waiting for data from its backup"
          description: 'Run "quorate status" to see the VMs and the reasons. Repair the repository or free space in the pool.'
      - alert: QuorateHaVmRestartFailed
        expr: max(quorate_health_check_status{code="VM_HA_RESTART_FAILED"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A highly available VM is down and cannot be restarted"
          description: 'Run "quorate status" to see the VMs and the reasons. Repair or add a node, or stop other VMs.'
      - alert: QuorateHaCapacityLow
        expr: max(quorate_health_check_status{code="VM_HA_CAPACITY_LOW"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster cannot restart all highly available VMs if a node fails"
          description: 'Run "quorate status" to see the nodes. Add a node, or stop VMs that you do not need.'
      - alert: QuorateNodeKvmUnavailable
        expr: max(quorate_health_check_status{code="NODE_KVM_UNAVAILABLE"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The VMs of a node cannot use KVM"
          description: 'Run "quorate status" to see the nodes and the reasons. Fix KVM, or set node.accel to tcg.'
      - alert: QuorateNodeWatchdogFailed
        expr: max(quorate_health_check_status{code="NODE_WATCHDOG_FAILED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A node runs highly available VMs but cannot arm its watchdog device"
          description: 'Run "quorate status" to see the nodes and the reasons. Fix the device, or remove node.watchdog_device.'
      - alert: QuorateHostOperationFailed
        expr: max(quorate_health_check_status{code="HOST_OPERATION_FAILED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The maintenance, reboot or update of a host has stopped"
          description: 'Run "quorate task list" to see the error. Then resume or cancel the operation.'
      - alert: QuorateHostDiskFailing
        expr: max(quorate_health_check_status{code="HOST_DISK_FAILING"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "SMART reports a problem of a disk"
          description: 'Run "quorate status" to see the disks, and replace them.'
      - alert: QuorateHostMirrorDegraded
        expr: max(quorate_health_check_status{code="HOST_MIRROR_DEGRADED"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A mirror is degraded"
          description: 'Run "quorate status" to see the mirror, and "quorate host disk replace" to repair it.'
      - alert: QuorateStorageUnavailable
        expr: max(quorate_health_check_status{code=~"STORAGE_DATA_UNAVAILABLE|STORAGE_FULL|STORAGE_LOST|STORAGE_NOT_RESPONDING"}) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Replicated storage is unavailable or full, or its state is unknown"
          description: 'Run "quorate storage status" to see what is at risk and what to do.'
      - alert: QuorateStorageDegraded
        expr: max(quorate_health_check_status{code=~"STORAGE_DISK_DOWN|STORAGE_MONITOR_DOWN|STORAGE_CEPH_WARNING"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A disk or a monitor of replicated storage is down, or Ceph reports a problem"
          description: 'Run "quorate storage status" to see what is at risk and what to do.'
      - alert: QuorateStorageLacksCopies
        expr: max(quorate_health_check_status{code="STORAGE_DEGRADED"}) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Data in replicated storage has had fewer than three copies for an hour"
          description: 'Run "quorate storage status" to see what is at risk and what to do.'
      - alert: QuorateStorageNearlyFull
        expr: max(quorate_health_check_status{code="STORAGE_NEARLY_FULL"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Replicated storage is low on space"
          description: 'Run "quorate storage status" to see what is at risk and what to do.'
      - alert: QuorateHostNfsNotMounted
        expr: max(quorate_health_check_status{code="HOST_NFS_NOT_MOUNTED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An NFS storage pool is missing on a node"
          description: 'Run "quorate status" to see the nodes, and check the export on the server.'
      - alert: QuorateHostClusterShutdown
        expr: max(quorate_health_check_status{code="HOST_CLUSTER_SHUTDOWN"}) == 1
        labels: { severity: critical }
        annotations:
          summary: "The cluster is shutting down"
          description: 'Run "quorate task show cluster.shutdown" to see the progress and who requested the shutdown.'
      - alert: QuorateHostNetworkDegraded
        expr: max(quorate_health_check_status{code="HOST_NETWORK_DEGRADED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A managed network interface of a host has no link or has other settings"
          description: 'Run "quorate status" to see the hosts and the interfaces, and check the cables and the switch ports.'
      - alert: QuorateHostReplacementUnfinished
        expr: max(quorate_health_check_status{code="HOST_REPLACEMENT_UNFINISHED"}) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The replacement of a host is not finished"
          description: 'Run "quorate task list" to see the hosts and the next steps.'
      - alert: QuorateHostServiceFailed
        expr: max(quorate_health_check_status{code="HOST_SERVICE_FAILED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The host service does not work on a host"
          description: 'Run "quorate status" to see the hosts and the reasons, and check "journalctl -u quorate-host" there.'
      - alert: QuorateHaSuspended
        expr: max(quorate_health_check_status{code="HA_SUSPENDED"}) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "VM high availability has been suspended for an hour"
          description: 'Run "quorate cluster ha" to see the reason. When the work is finished, run "quorate cluster ha --resume".'
      - alert: QuorateHaNodeNotRearmed
        expr: max(quorate_health_check_status{code="HA_NODE_NOT_REARMED"}) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The VMs of a node cannot fail over, because the node has not re-armed"
          description: 'Reconnect the node, or power it off and run "quorate host confirm-off NODE".'
      - alert: QuorateVmUnmanaged
        expr: max(quorate_health_check_status{code="VM_UNMANAGED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A node has VMs that the cluster has not adopted"
          description: 'Run "quorate vm list --unmanaged", and adopt or discard each VM.'
      - alert: QuorateNetworkDegraded
        expr: max by (code) (quorate_health_check_status{code=~"NETWORK_PEER_UNREACHABLE|NETWORK_OUTBOUND_BLOCKED|NETWORK_SERVICE_FAILED"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An overlay network is degraded ({{ $labels.code }})"
          description: 'Run "quorate status" to see the nodes, the cause and the remedy.'
      - alert: QuoratePoolMountUnsafe
        expr: max(quorate_health_check_status{code="POOL_MOUNT_UNSAFE"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A storage pool is mounted with unsafe NFS settings"
          description: 'Run "quorate status" to see the node and the setting. Mount the export with "vers=4.2,hard".'
      - alert: QuoratePoolNearlyFull
        expr: max(quorate_health_check_status{code="POOL_NEARLY_FULL"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A storage pool is nearly full"
          description: 'Run "quorate storage list" to see the free space. Enlarge the file system, or delete or migrate VMs.'
      - alert: QuorateLoadBalancerUnhealthy
        expr: max(quorate_health_check_status{code="LOAD_BALANCER_UNHEALTHY"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A load balancer has no healthy backend, or a node does not serve it"
          description: 'Run "quorate network load-balancer list" to find the load balancer, and check its backends.'
      - alert: QuoratePoolUnusable
        expr: max(quorate_health_check_status{code="POOL_UNUSABLE"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A node cannot access a storage pool"
          description: 'Run "quorate status" to see the pool and the node, and check that the file system is mounted and responds.'
      - alert: QuorateVmBackupFailed
        expr: max(quorate_health_check_status{code="VM_BACKUP_FAILED"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The latest backup of a VM has failed"
          description: 'Run "quorate status" to see the VMs and the errors. Fix the cause, and run "quorate backup create NAME".'
      - alert: QuorateJobsFailing
        expr: max(quorate_health_check_status{code="JOBS_FAILING"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A scheduled or automatic job has failed, or a job is quarantined"
          description: 'Run "quorate status" to see the jobs and the errors.'
      - alert: QuorateJobBacklogHigh
        expr: max(quorate_health_check_status{code="JOB_BUDGET_HIGH"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The budget for unfinished jobs or for idempotency keys is nearly full"
          description: 'Run "quorate status" to see the budget and the remedy.'
      - alert: QuorateVmChangeFailing
        expr: max(quorate_health_check_status{code="VM_CHANGE_FAILING"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A VM keeps failing to start, stop or apply an edit"
          description: 'Run "quorate status" to see the VMs and the errors.'
      - alert: QuorateProjectOverQuota
        expr: max(quorate_health_check_status{code="PROJECT_OVER_QUOTA"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A project uses more than its quota"
          description: 'Run "quorate project list" to see the usage. Delete or downsize VMs, or raise the quota.'
      - alert: QuorateClusterOnHold
        expr: max(quorate_health_check_status{code="CLUSTER_ON_HOLD"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster is on hold after a restore or a recovery"
          description: 'Nothing fails over during the hold. Run "quorate cluster restore status --changes" to see what it is waiting for.'
      - alert: QuorateBackupLockAtRisk
        expr: max(quorate_health_check_status{code="BACKUP_LOCK_FAILING"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Backups are not fully protected by S3 Object Lock"
          description: 'Run "quorate cluster backup status" to see whether the locks are missing, weakened or not being extended.'
      - alert: QuorateSiteBackupIncomplete
        expr: max(quorate_health_check_status{code="SITE_BACKUP_INCOMPLETE"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Files or images have no backup in the object store"
          description: 'Run "quorate cluster site upload" to retry the upload and see its errors.'
      - alert: QuorateVmBackupRepositoryCorrupt
        expr: max(quorate_health_check_status{code="VM_BACKUP_REPOSITORY_CORRUPT"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A repository of VM backups failed its check"
          description: 'Run "quorate backup list" to find the corrupt backups. Check the storage, and back up the VMs again.'
      - alert: QuorateVmBackupCheckOverdue
        expr: max(quorate_health_check_status{code="VM_BACKUP_MAINTENANCE_FAILING"}) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A repository of VM backups is not being checked or pruned"
          description: 'Run "quorate status" to see whether the daily check is late or restic is missing.'
      - alert: QuorateVmBackupRepositoryExposed
        expr: max(quorate_health_check_status{code="VM_BACKUP_REPOSITORY_EXPOSED"}) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A node that is not trusted can delete VM backups"
          description: 'Run "quorate status" to see the repositories and nodes. Trust the nodes, restrict the pool to trusted nodes, or use the object store.'
      - alert: QuorateVmBackupSameLocation
        expr: max(quorate_health_check_status{code="VM_BACKUP_SAME_LOCATION"}) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The backups of a VM would be lost with its disks"
          description: 'Run "quorate status" to see the VMs. Back them up to an object store, another host or a separate shared pool.'
      - alert: QuorateVmBackupOverdue
        expr: max by (vm) (quorate_vm_backup_overdue) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "VM {{ $labels.vm }} is overdue for a scheduled backup"
          description: 'Run "quorate job list --kind vm.backup" to see whether the backup jobs fail or wait. To back up the VM now, run "quorate backup create {{ $labels.vm }}".'
