/**
 * Lists every Prometheus metric of Quorate. `registry.ts` creates only the metrics of this catalog, and
 * docs/reference/metrics.md is generated from it.
 */
import { CLUSTER_BACKUP_METRICS, CLUSTER_METRICS, DATABASE_METRICS, JOB_METRICS } from './control-plane-metrics';
import type { MetricType } from './declaration';
import {
  DISK_METRICS,
  HOST_STATE_METRICS,
  NETWORK_METRICS,
  POOL_SPACE_METRICS,
  REPLICATED_STORAGE_METRICS,
} from './host-metrics';
import { HA_METRICS, PROJECT_METRICS, VM_BACKUP_METRICS, VM_STATE_METRICS } from './vm-metrics';

const NEEDS_NODE = 'These metrics appear once the cluster has a node.';

/** The sections of the reference page. */
export const METRIC_GROUPS = [
  { title: 'Quorum and health', metrics: CLUSTER_METRICS },
  { title: 'Database and writes', metrics: DATABASE_METRICS },
  { title: 'Cluster backups', metrics: CLUSTER_BACKUP_METRICS },
  { title: 'Jobs', metrics: JOB_METRICS },
  { title: 'Hosts', metrics: HOST_STATE_METRICS, note: 'The metrics of updates and reboots require the host service.' },
  { title: 'Disks and mirrors', metrics: DISK_METRICS, note: 'These metrics require the host service.' },
  { title: 'Storage pools', metrics: POOL_SPACE_METRICS },
  {
    title: 'Replicated storage',
    metrics: REPLICATED_STORAGE_METRICS,
    note: 'These metrics appear once the cluster has replicated storage.',
  },
  { title: 'Networks and load balancers', metrics: NETWORK_METRICS, note: NEEDS_NODE },
  { title: 'VMs', metrics: VM_STATE_METRICS, note: NEEDS_NODE },
  { title: 'VM high availability', metrics: HA_METRICS, note: NEEDS_NODE },
  { title: 'VM backups', metrics: VM_BACKUP_METRICS, note: NEEDS_NODE },
  { title: 'Projects', metrics: PROJECT_METRICS, note: NEEDS_NODE },
] as const;

/** Converts a union of object types to their intersection. */
type Merged<Union> = (Union extends unknown ? (member: Union) => void : never) extends (all: infer All) => void
  ? All
  : never;
type Metrics = Merged<(typeof METRIC_GROUPS)[number]['metrics']>;

/** The metrics of all groups by name. */
export const METRICS: Metrics = Object.assign({}, ...METRIC_GROUPS.map(({ metrics }) => metrics));

export type MetricName = keyof Metrics;
export type LabelOf<Name extends MetricName> = Metrics[Name]['labels'][number];
type NameOf<Type extends MetricType> = {
  [Name in MetricName]: Metrics[Name]['type'] extends Type ? Name : never;
}[MetricName];
export type CounterName = NameOf<'counter'>;
export type GaugeName = NameOf<'gauge'>;
export type HistogramName = NameOf<'histogram'>;
