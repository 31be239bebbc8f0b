/** Exports VM metrics in the Prometheus text format, from the stored statuses and the latest usage samples. */

import { succeeds } from '@quorate/core/errors/attempt';
import { withTimeout } from '@quorate/kit/abort';
import { Counter, Gauge, Registry } from 'prom-client';
import type { VmsDeps } from './deps';
import { getSilence, getUsage, getVmState, readCaches } from './queries';

/** Well below the default scrape timeout of Prometheus, which is 10 seconds. */
const TIMEOUT_MS = 2_000;
/** Scrapes within this time share the same usage samples. */
const MAX_SAMPLE_AGE_MS = 1_000;

const COUNTERS = [
  ['cpuSeconds', 'quorate_vm_cpu_seconds_total', "Total CPU time used by the VM's QEMU process, in seconds."],
  [
    'cpuWaitSeconds',
    'quorate_vm_cpu_wait_seconds_total',
    'Total time that a vCPU of the VM has waited for a CPU of the host, averaged over its vCPUs, in seconds.',
  ],
  ['diskOperations', 'quorate_vm_disk_operations_total', "Total reads, writes and flushes on the VM's disks."],
  [
    'diskSeconds',
    'quorate_vm_disk_operation_seconds_total',
    "Total duration of the operations on the VM's disks, in seconds.",
  ],
  ['diskReadBytes', 'quorate_vm_disk_read_bytes_total', 'Total bytes that the VM has read from its disks.'],
  ['diskWrittenBytes', 'quorate_vm_disk_written_bytes_total', 'Total bytes that the VM has written to its disks.'],
  [
    'networkReceivedBytes',
    'quorate_vm_network_received_bytes_total',
    'Total bytes that the VM has received over the network.',
  ],
  ['networkSentBytes', 'quorate_vm_network_sent_bytes_total', 'Total bytes that the VM has sent over the network.'],
] as const;

/**
 * Returns the metrics of all VMs. If etcd cannot be read in time, the VMs are reported from the cache as it is, and
 * `quorate_vm_metrics_current` is 0.
 */
export const renderVmMetrics = async (deps: VmsDeps): Promise<string> => {
  const [isCurrent] = await Promise.all([
    succeeds(readCaches(deps, withTimeout(deps.signal, TIMEOUT_MS))),
    deps.usage.update(deps.links.connectedNodes(), { waitMs: TIMEOUT_MS, maxAgeMs: MAX_SAMPLE_AGE_MS }),
  ]);
  const registry = new Registry();
  new Gauge({
    name: 'quorate_vm_metrics_current',
    help: 'Whether the VM metrics are current (1), or may be outdated because etcd could not be read (0).',
    registers: [registry],
  }).set(Number(isCurrent));
  new Gauge({
    name: 'quorate_vm_records_unreadable',
    help: 'Number of VMs that have no metrics because this replica cannot read their records.',
    registers: [registry],
  }).set(deps.store.cache.unreadable().length);
  const common = { labelNames: ['vm', 'node'], registers: [registry] };
  const state = new Gauge({
    ...common,
    name: 'quorate_vm_state',
    help: 'State of the VM as last reported by its node. The value is 1 for that state.',
    labelNames: ['vm', 'node', 'state'],
  });
  const stale = new Gauge({
    ...common,
    name: 'quorate_vm_state_stale',
    help: "Whether the VM's node is not responding (1), so that quorate_vm_state is the last known state.",
  });
  const memory = new Gauge({
    ...common,
    name: 'quorate_vm_memory_bytes',
    help: "Host memory used by the VM's QEMU process, in bytes.",
  });
  const guestMemory = new Gauge({
    ...common,
    name: 'quorate_vm_guest_memory_used_bytes',
    help: 'Memory in use as reported by the guest, excluding its caches, in bytes. Requires the balloon driver.',
  });
  const counters = COUNTERS.map(([field, name, help]) => [field, new Counter({ ...common, name, help })] as const);
  for (const vm of deps.store.cache.all()) {
    const labels = { vm: vm.name, node: vm.value.node };
    state.set({ ...labels, state: getVmState(deps, vm) }, 1);
    stale.set(labels, Number(getSilence(deps, vm.value.node) !== null));
    const sample = deps.usage.get(vm.value);
    if (sample === undefined || getUsage(deps, vm) === null) continue;
    memory.set(labels, sample.memoryBytes);
    if (sample.guestMemoryBytes !== undefined) guestMemory.set(labels, sample.guestMemoryBytes);
    for (const [field, counter] of counters) {
      const total = sample[field];
      if (total !== undefined) counter.inc(labels, Math.max(0, total));
    }
  }
  addMigrationMetrics(deps, registry);
  return `\n${await registry.metrics()}`;
};

const addMigrationMetrics = ({ store }: VmsDeps, registry: Registry): void => {
  const createGauge = (name: string, help: string) =>
    new Gauge({ name, help, labelNames: ['vm', 'node'], registers: [registry] });
  const duration = createGauge('quorate_vm_last_migration_duration_seconds', "Duration of the VM's last migration.");
  const pause = createGauge(
    'quorate_vm_last_migration_pause_seconds',
    'How long the guest was paused in its last migration, if that migration was live.',
  );
  const relayed = createGauge(
    'quorate_vm_last_migration_relayed',
    "Whether a control plane host relayed the data of the VM's last migration (1).",
  );
  for (const { name, value } of store.cache.all()) {
    if (value.lastMigration === undefined) continue;
    const { durationMs, pauseMs, relayReason } = value.lastMigration.report;
    const labels = { vm: name, node: value.node };
    duration.set(labels, durationMs / 1_000);
    if (pauseMs !== null) pause.set(labels, pauseMs / 1_000);
    relayed.set(labels, Number(relayReason !== null));
  }
};
