/** Exports VM metrics in the Prometheus text format. The nodes are queried on each scrape. */
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { Counter, Gauge, Registry } from 'prom-client';
import type { VmsDeps } from './deps';
import { fetchVmStatusesForDisplay } from './queries';

/** Half of the default scrape timeout of Prometheus. */
const READ_TIMEOUT_MS = 5_000;

const COUNTERS = [
  ['cpuSeconds', 'quorate_vm_cpu_seconds_total', "Total CPU time used by the VM's QEMU process, in seconds."],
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
 * Returns the metrics of all VMs. Returns an empty string if the records cannot be read in time, so that the replica's
 * other metrics are not delayed.
 */
export const renderVmMetrics = async (deps: VmsDeps): Promise<string> => {
  const { links } = deps;
  const nodes = links.connectedNodes();
  const fetchCounters = (node: string) =>
    links
      .call({ node, call: vmCalls.counters }, {}, { signal: withTimeout(deps.signal, links.statusTimeoutMs(node)) })
      .catch(() => ({ vms: [] }));
  const [inventory, statuses, responses] = await Promise.all([
    deps.store.inventory(withTimeout(deps.signal, READ_TIMEOUT_MS)).catch(() => null),
    fetchVmStatusesForDisplay(deps, nodes, deps.signal),
    Promise.all(nodes.map(async (node) => ({ node, ...(await fetchCounters(node)) }))),
  ]);
  if (inventory === null) return '';
  const registry = new Registry();
  const common = { labelNames: ['vm', 'node'], registers: [registry] };
  const state = new Gauge({
    ...common,
    name: 'quorate_vm_state',
    help: 'State of the VM as reported by its node. The value is 1 for the current state.',
    labelNames: ['vm', 'node', 'state'],
  });
  const memory = new Gauge({
    ...common,
    name: 'quorate_vm_memory_bytes',
    help: "Host memory used by the VM's QEMU process, in bytes.",
  });
  const counters = COUNTERS.map(([field, name, help]) => [field, new Counter({ ...common, name, help })] as const);
  const samples = new Map(
    responses.flatMap(({ node, vms }) => vms.map((sample) => [`${node} ${sample.id}`, sample] as const)),
  );
  for (const { spec, node } of inventory.vms.map(({ value }) => value)) {
    const labels = { vm: spec.name, node };
    state.set({ ...labels, state: statuses.get(node)?.get(spec.id)?.state ?? 'unknown' }, 1);
    const sample = samples.get(`${node} ${spec.id}`);
    if (sample === undefined) continue;
    memory.set(labels, sample.memoryBytes);
    for (const [field, counter] of counters) counter.inc(labels, Math.max(0, sample[field]));
  }
  return `\n${await registry.metrics()}`;
};
