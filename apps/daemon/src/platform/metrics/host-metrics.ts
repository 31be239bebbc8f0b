/** Declares the Prometheus metrics of hosts, their storage and their networks. */
import { gauge } from './declaration';

export const HOST_STATE_METRICS = {
  quorate_host_pending_updates: gauge('Packages of the operating system that have an update.', ['host']),
  quorate_host_pending_security_updates: gauge('Pending updates from a security repository.', ['host']),
  quorate_host_reboot_required: gauge('Whether an installed update requires a reboot.', ['host']),
  quorate_host_cpu_usage_ratio: gauge("Used share of the host's CPUs, averaged over one minute.", ['host']),
  quorate_host_cpu_wait_ratio: gauge(
    'Share of time in which at least one task waited for a CPU, averaged over one minute.',
    ['host'],
  ),
  quorate_host_io_wait_ratio: gauge(
    'Share of CPU time that was idle while waiting for a disk, averaged over one minute.',
    ['host'],
  ),
  quorate_host_memory_used_bytes: gauge('Memory that is not available to new processes, averaged over one minute.', [
    'host',
  ]),
  quorate_host_memory_size_bytes: gauge('Memory of the host.', ['host']),
  quorate_host_disk_read_bytes_per_second: gauge(
    "Data read from the host's physical disks, averaged over one minute.",
    ['host'],
  ),
  quorate_host_disk_written_bytes_per_second: gauge(
    "Data written to the host's physical disks, averaged over one minute.",
    ['host'],
  ),
  quorate_host_disk_latency_seconds: gauge('Mean duration of a read or write, averaged over one minute.', ['host']),
  quorate_host_network_received_bytes_per_second: gauge(
    'Data received on physical interfaces, averaged over one minute.',
    ['host'],
  ),
  quorate_host_network_sent_bytes_per_second: gauge('Data sent on physical interfaces, averaged over one minute.', [
    'host',
  ]),
};

export const DISK_METRICS = {
  quorate_host_disk_healthy: gauge('Whether SMART reports no problem of the disk.', ['host', 'disk']),
  quorate_host_disk_health_unknown: gauge('Whether the disk has no SMART status.', ['host', 'disk']),
  quorate_host_disk_reallocated_sectors: gauge('Sectors that the disk has replaced.', ['host', 'disk']),
  quorate_host_disk_wear_ratio: gauge("Used share of an SSD's rated endurance.", ['host', 'disk']),
  quorate_host_mirror_active_disks: gauge('Disks with a complete copy of the mirror.', ['host', 'pool']),
  quorate_host_pool_mounted: gauge("Whether the host has mounted the pool's storage.", ['host', 'pool']),
  quorate_host_array_state: gauge(
    'Is 1 for the current state of the system mirror and of each array that Quorate only monitors.',
    ['host', 'array', 'kind', 'state'],
  ),
};

export const POOL_SPACE_METRICS = {
  quorate_pool_used_bytes: gauge("Space in use on the pool's storage, in bytes. The node is empty for a shared pool.", [
    'pool',
    'node',
  ]),
  quorate_pool_size_bytes: gauge("Size of the pool's storage, in bytes. The node is empty for a shared pool.", [
    'pool',
    'node',
  ]),
};

export const REPLICATED_STORAGE_METRICS = {
  quorate_storage_responding: gauge("Whether Ceph's monitors respond to this host."),
  quorate_storage_healthy: gauge('Whether all data has three copies in the right places.'),
  quorate_storage_used_bytes: gauge('Size of one copy of the stored data.'),
  quorate_storage_usable_bytes: gauge('Amount of data at which Ceph stops writes.'),
  quorate_storage_safe_bytes: gauge('Amount of data whose copies Ceph can restore after one failure.'),
  quorate_storage_pending_copies: gauge('Copies of objects that are missing or on the wrong disk.'),
  quorate_storage_monitor_up: gauge('Whether the monitor is in the quorum.', ['host']),
  quorate_storage_disk_up: gauge("Whether the disk's OSD is running.", ['host', 'osd']),
  quorate_storage_disk_used_ratio: gauge('Used share of the disk.', ['host', 'osd']),
  quorate_storage_disk_latency_seconds: gauge('Mean time of the latest writes to the disk.', ['host', 'osd']),
};

export const NETWORK_METRICS = {
  quorate_network_mode: gauge('Networking mode of the host. The value is 1 for that mode.', ['node', 'mode']),
  quorate_network_failures: gauge("Number of current failures of the host's network service.", ['node']),
  quorate_network_peers: gauge("Number of other hosts, by the result of the host's latest probe.", ['node', 'result']),
  quorate_network_vms_needing_restart: gauge('Number of VMs that must restart to join their overlay networks.', [
    'node',
  ]),
  quorate_load_balancer_backends: gauge(
    'Number of backends of the load balancer, by health: up, down, unknown or isolated.',
    ['load_balancer', 'health'],
  ),
};
