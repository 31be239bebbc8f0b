/** The interface between a host operation and its steps for one host. */
import type { HostStep } from '@quorate/core/api/host-operations';
import type { Progress } from '../../../platform/operations/definition';
import type { OperationRecord } from '../../../platform/operations/store';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import type { HostOperationData, Visit } from '../../nodes/host-service/operation';
import type { OperationsDeps } from './deps';

/** The data of the operation, together with the fields of its record that the steps need. */
export type HostOperation = HostOperationData & Pick<OperationRecord, 'attempt' | 'id' | 'isCanceled' | 'startedBy'>;

export type StepInput = {
  readonly record: HostOperation;
  /** `stepAtMs` is the start of the step's timeout. */
  readonly visit: Visit & Pick<OperationRecord, 'stepAtMs'>;
  readonly host: ClusterHost;
  readonly signal: AbortSignal;
};

/** Like `Outcome`, but `changes` apply to the visit, and `finish` only ends the work on the current host. */
export type StepOutcome = Progress<Visit> &
  (
    | { readonly kind: 'wait' | 'pause'; readonly detail: string }
    | { readonly kind: 'continue'; readonly step: HostStep }
    | { readonly kind: 'fail'; readonly message: string; readonly log?: string }
    | { readonly kind: 'finish'; readonly state: 'done' | 'skipped' }
  );

/**
 * Observes the host, and sends at most the requests that are due now. A step must be safe to repeat, because the leader
 * can fail before the outcome is stored. An error counts as waiting, until the step's time is up.
 */
export type Step = (deps: OperationsDeps, input: StepInput) => Promise<StepOutcome>;
