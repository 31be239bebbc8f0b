/** Exports VM metrics in the Prometheus text format, from the stored statuses and the latest usage samples. */

import { succeeds } from '@quorate/core/errors/attempt';
import { withTimeout } from '@quorate/kit/abort';
import { Registry } from 'prom-client';
import { createCounter, createGauge } from '../../../platform/metrics/registry';
import type { VmsDeps } from './deps';
import { getSilence, getUsage, getVmState, readCaches } from './queries';

/** Well below the default scrape timeout of Prometheus, which is 10 seconds. */
const TIMEOUT_MS = 2_000;
/** Scrapes within this time share the same usage samples. */
const MAX_SAMPLE_AGE_MS = 1_000;

const COUNTERS = [
  ['cpuSeconds', 'quorate_vm_cpu_seconds_total'],
  ['cpuWaitSeconds', 'quorate_vm_cpu_wait_seconds_total'],
  ['diskOperations', 'quorate_vm_disk_operations_total'],
  ['diskSeconds', 'quorate_vm_disk_operation_seconds_total'],
  ['diskReadBytes', 'quorate_vm_disk_read_bytes_total'],
  ['diskWrittenBytes', 'quorate_vm_disk_written_bytes_total'],
  ['networkReceivedBytes', 'quorate_vm_network_received_bytes_total'],
  ['networkSentBytes', 'quorate_vm_network_sent_bytes_total'],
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
  createGauge(registry, 'quorate_vm_metrics_current').set(Number(isCurrent));
  createGauge(registry, 'quorate_vm_records_unreadable').set(deps.store.cache.unreadable().length);
  const state = createGauge(registry, 'quorate_vm_state');
  const stale = createGauge(registry, 'quorate_vm_state_stale');
  const memory = createGauge(registry, 'quorate_vm_memory_bytes');
  const guestMemory = createGauge(registry, 'quorate_vm_guest_memory_used_bytes');
  const counters = COUNTERS.map(([field, name]) => [field, createCounter(registry, name)] as const);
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
  const duration = createGauge(registry, 'quorate_vm_last_migration_duration_seconds');
  const pause = createGauge(registry, 'quorate_vm_last_migration_pause_seconds');
  const relayed = createGauge(registry, 'quorate_vm_last_migration_relayed');
  for (const { name, value } of store.cache.all()) {
    if (value.lastMigration === undefined) continue;
    const { durationMs, pauseMs, relayReason } = value.lastMigration.report;
    const labels = { vm: name, node: value.node };
    duration.set(labels, durationMs / 1_000);
    if (pauseMs !== null) pause.set(labels, pauseMs / 1_000);
    relayed.set(labels, Number(relayReason !== null));
  }
};
