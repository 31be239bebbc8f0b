/** Declares the Prometheus metrics of VMs, their backups and their projects. */
import { counter, gauge } from './declaration';

export const VM_STATE_METRICS = {
  quorate_vm_cpu_seconds_total: counter("Total CPU time used by the VM's QEMU process, in seconds.", ['vm', 'node']),
  quorate_vm_cpu_wait_seconds_total: counter(
    'Total time that a vCPU of the VM has waited for a CPU of the host, averaged over its vCPUs, in seconds.',
    ['vm', 'node'],
  ),
  quorate_vm_disk_operations_total: counter("Total reads, writes and flushes on the VM's disks.", ['vm', 'node']),
  quorate_vm_disk_operation_seconds_total: counter("Total duration of the operations on the VM's disks, in seconds.", [
    'vm',
    'node',
  ]),
  quorate_vm_disk_read_bytes_total: counter('Total bytes that the VM has read from its disks.', ['vm', 'node']),
  quorate_vm_disk_written_bytes_total: counter('Total bytes that the VM has written to its disks.', ['vm', 'node']),
  quorate_vm_network_received_bytes_total: counter('Total bytes that the VM has received over the network.', [
    'vm',
    'node',
  ]),
  quorate_vm_network_sent_bytes_total: counter('Total bytes that the VM has sent over the network.', ['vm', 'node']),
  quorate_vm_metrics_current: gauge(
    'Whether the VM metrics are current (1), or may be outdated because etcd could not be read (0).',
  ),
  quorate_vm_records_unreadable: gauge(
    'Number of VMs that have no metrics because this replica cannot read their records.',
  ),
  quorate_vm_state: gauge('State of the VM as last reported by its node. The value is 1 for that state.', [
    'vm',
    'node',
    'state',
  ]),
  quorate_vm_state_stale: gauge(
    "Whether the VM's node is not responding (1), so that quorate_vm_state is the last known state.",
    ['vm', 'node'],
  ),
  quorate_vm_memory_bytes: gauge("Host memory used by the VM's QEMU process, in bytes.", ['vm', 'node']),
  quorate_vm_guest_memory_used_bytes: gauge(
    'Memory in use as reported by the guest, excluding its caches, in bytes. Requires the balloon driver.',
    ['vm', 'node'],
  ),
  quorate_vm_last_migration_duration_seconds: gauge("Duration of the VM's last migration.", ['vm', 'node']),
  quorate_vm_last_migration_pause_seconds: gauge(
    'How long the guest was paused in its last migration, if that migration was live.',
    ['vm', 'node'],
  ),
  quorate_vm_last_migration_relayed: gauge(
    "Whether a control plane host relayed the data of the VM's last migration (1).",
    ['vm', 'node'],
  ),
};

export const HA_METRICS = {
  quorate_ha_state: gauge(
    'Is 1 for the current state of VM high availability: armed, suspending, suspended or resuming.',
    ['state'],
  ),
  quorate_ha_awaited_nodes: gauge('Number of hosts that have not confirmed the suspension of HA, or its end.'),
};

export const VM_BACKUP_METRICS = {
  quorate_vm_backup_latest_timestamp_seconds: gauge(
    "Unix time of the VM's latest usable backup, or 0 if the VM has none.",
    ['vm'],
  ),
  quorate_vm_backup_repository_bytes: gauge('Approximate size of the backup repository, in bytes.', ['repository']),
  quorate_vm_backup_repository_intact: gauge(
    'Whether the last check of the backup repository passed (1) or failed (0).',
    ['repository'],
  ),
  quorate_vm_backup_repository_corrupt_backups: gauge('Number of corrupt backups in the backup repository.', [
    'repository',
  ]),
  quorate_vm_backup_repository_checked_timestamp_seconds: gauge(
    'Unix time of the last daily check of the backup repository, or of its creation.',
    ['repository'],
  ),
  quorate_vm_backup_repository_deleted_backups: gauge(
    'Number of deleted backups in the backup repository that can be undeleted.',
    ['repository'],
  ),
  quorate_vm_backup_overdue: gauge(
    'Is 1 for each VM that the health check VM_BACKUP_OVERDUE reports. Absent for other VMs.',
    ['vm'],
  ),
};

export const PROJECT_METRICS = {
  quorate_project_quota_used: gauge("Amount that counts toward the project's quota.", ['project', 'resource']),
  quorate_project_quota_limit: gauge("The project's quota. Absent if it is unlimited.", ['project', 'resource']),
  quorate_project_budget_used: gauge("Amount that counts toward the project's budget.", ['project', 'budget']),
  quorate_project_budget_limit: gauge("The project's budget. Absent if it is unlimited.", ['project', 'budget']),
};
