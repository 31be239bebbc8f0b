import type { ClusterStatus } from '../api/cluster';
import type { Evidence } from './problems';
import type { IncidentRecord } from './record';

export type Status = Pick<ClusterStatus, 'healthChecks' | 'leaderId' | 'members' | 'servedBy'>;

/** What one replica knows when it plans steps. */
export type PlanView = Pick<Evidence, 'published' | 'restarts'> & {
  readonly nowMs: number;
  readonly status: Status;
  /** Whether the local etcd member has a leader, so that writes are possible. */
  readonly hasLeader: boolean;
  /** How long this replica has been tracking incidents. */
  readonly uptimeMs: number;
  readonly incidents: readonly IncidentRecord[];
  /** What Quorate has recently done to a host, or without one to the replicated storage, one sentence each. */
  readonly actions: readonly { readonly atMs: number; readonly text: string; readonly host: string | null }[];
  /** Returns an unused ID. Replicas that have the same records get the same ID for a key. */
  readonly createId: (key: string) => string;
};
