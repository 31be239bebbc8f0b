/** The functions that declare a Prometheus metric, and the labels that a metric can have. */

/** The meaning of each label, for the reference page. */
export const METRIC_LABELS = {
  array: "The name of the RAID array, or `system` for the mirror of the host's operating system",
  budget: 'The kind of data or of requests that the budget limits',
  code: 'The code of the [health check](../troubleshooting/README.md)',
  disk: "The ID of the host's disk",
  health: 'The health of the backends',
  host: 'The name of the host',
  kind: 'The kind of the idempotency keys or of the RAID array',
  load_balancer: 'The name of the load balancer',
  mode: 'The networking mode',
  node: 'The name of the host, in the metrics of VMs, pools and networks',
  osd: "The number of the disk's OSD in Ceph",
  phase: 'The phase of the jobs',
  pool: 'The name of the storage pool',
  project: 'The name of the project',
  queue: 'The name of the job queue',
  repository: 'The ID of the backup repository',
  resource: '`vms`, `cpus`, `memory_bytes` or `disk_bytes`',
  result: '`ok`, `unreachable` or `small-mtu`',
  severity: '`info`, `warning` or `critical`',
  state: 'The state of the VM, of the RAID array or of high availability',
  vm: 'The name of the VM',
};
type MetricLabel = keyof typeof METRIC_LABELS;

export type MetricType = 'counter' | 'gauge' | 'histogram';

/** `help` is both the metric's `# HELP` line and its description on the reference page. */
export type MetricDeclaration<Type extends MetricType = MetricType, Label extends string = string> = {
  readonly type: Type;
  readonly help: string;
  readonly labels: readonly Label[];
};

const declareAs =
  <Type extends MetricType>(type: Type) =>
  <Label extends MetricLabel = never>(
    help: string,
    labels: readonly Label[] = [],
  ): MetricDeclaration<Type, NoInfer<Label>> => ({ type, help, labels });

export const counter = declareAs('counter');
export const gauge = declareAs('gauge');
export const histogram = declareAs('histogram');
