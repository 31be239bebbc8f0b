/** The interface between the coordinator and the steps of a host operation. */
import type { HostStep } from '@quorate/core/api/host-operations';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import type { OperationRecord, Visit } from '../../nodes/host-service/operation';
import type { OperationsDeps } from './deps';

export type StepInput = {
  readonly record: OperationRecord;
  readonly visit: Visit;
  readonly host: ClusterHost;
  readonly signal: AbortSignal;
};

/** `changes` are stored together with the outcome. `notes` tell the user what was skipped or not restored. */
export type StepOutcome = { readonly changes?: Partial<Visit>; readonly notes?: readonly string[] } & (
  | { readonly kind: 'wait'; readonly detail: string }
  | { readonly kind: 'continue'; readonly step: HostStep }
  | { readonly kind: 'fail'; readonly message: string; readonly log?: string }
  | { readonly kind: 'finish'; readonly state: 'done' | 'skipped' }
);

/**
 * Observes the host, and sends at most the requests that are due now. A step must be safe to repeat, because the leader
 * can fail before the outcome is stored. An error counts as waiting, until the step's time is up.
 */
export type Step = (deps: OperationsDeps, input: StepInput) => Promise<StepOutcome>;
