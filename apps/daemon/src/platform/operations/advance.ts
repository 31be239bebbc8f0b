/** Runs one step of one operation, and stores its outcome. */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import type { NewEvent } from '@quorate/core/events/event';
import { stepsOf } from '@quorate/core/steps/advice';
import { formatDuration } from '@quorate/core/text/duration';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Txn } from '../store/txn';
import {
  type OperationData,
  type OperationDefinition,
  type Outcome,
  type Step,
  type StepContext,
  toOperation,
} from './definition';
import type { OperationRecord, OperationStore, StoredOperation } from './store';
import { applyOutcome, enterUndo, isCancellationDue, withProgress } from './transitions';

export type AdvanceDeps = {
  readonly clock: Pick<Clock, 'now'>;
  readonly events: { readonly toPut: (event: NewEvent, signal: AbortSignal) => Promise<Op> };
  readonly logger: Logger;
  readonly store: OperationStore;
};

type Write = {
  readonly definition: OperationDefinition;
  /** Null for a new operation. */
  readonly before: StoredOperation | null;
  readonly record: OperationRecord;
  readonly also?: readonly (Txn | undefined)[];
};

/** Writes a record together with its event. Returns null if it has changed since `before`. */
export const writeOperation = async (
  { events, store }: AdvanceDeps,
  { definition, before, record, also = [] }: Write,
  signal: AbortSignal,
): Promise<StoredOperation | null> => {
  const event = definition.toEvent?.(before && toOperation(definition, before.value), toOperation(definition, record));
  const parts = also.filter((txn) => txn !== undefined);
  if (event) parts.push({ compares: [], then: [await events.toPut(event, signal)] });
  return store.write({ record, expected: before?.modRevision ?? 0n, also: parts }, signal);
};

type Turn = {
  readonly definition: OperationDefinition;
  readonly found: StoredOperation;
  /** False while a replica has only just taken over, because the hosts may still be starting after an outage. */
  readonly mayTimeOut: boolean;
};

/**
 * Runs the current step once.
 *
 * @returns True if the step waits, and has stored a new detail.
 * @throws The errors of etcd, and the signal's reason. The errors of the step become its outcome.
 */
export const advance = async (
  deps: AdvanceDeps,
  { definition, found, mayTimeOut }: Turn,
  signal: AbortSignal,
): Promise<boolean> => {
  const { clock } = deps;
  let before = found;
  const write = (record: OperationRecord, also?: Txn) =>
    writeOperation(deps, { definition, before, record, also: [also] }, signal);
  if (isCancellationDue(definition, found.value)) {
    await write(enterUndo(found.value, { definition, nowMs: clock.now() }));
    return false;
  }
  const save: StepContext<OperationData>['save'] = async (detail, progress = {}) => {
    const record = withProgress(before.value, progress, clock.now());
    const written = await write({ ...record, detail: detail || null }, progress.also);
    if (written === null)
      throw new AppError('CONFLICT', {
        message: 'the operation was changed during its step',
        data: { isFinal: false },
      });
    before = written;
  };
  const step = definition.steps[found.value.step];
  if (step === undefined) throw new Error(`${definition.kind} has no step ${found.value.step}`);
  const result = await step.run(toOperation(definition, found.value), { signal, save }).catch((thrown: unknown) => {
    signal.throwIfAborted();
    const error = toAppError(thrown);
    // The record has only the generic message of such an error.
    if (error.code === 'INTERNAL') deps.logger.error({ err: thrown, id: found.value.id }, 'failed to run a step');
    return toOutcome(definition, error);
  });
  const nowMs = clock.now();
  const outcome = mayTimeOut ? withTimeLimit(step, result, nowMs - before.value.stepAtMs) : result;
  const record = applyOutcome(before.value, outcome, { definition, nowMs });
  if (JSON.stringify(record) === JSON.stringify(before.value)) return false;
  await write(record, outcome.also);
  return outcome.kind === 'wait' || outcome.kind === 'pause';
};

const isTemporary = ({ code, data }: AppError): boolean =>
  typeof data.isFinal === 'boolean'
    ? !data.isFinal
    : getErrorDefinition(code).http === 503 || code === 'TIMEOUT' || code === 'CLONE_SUSPENDED';

const toOutcome = (definition: OperationDefinition, error: AppError): Outcome<OperationData> => {
  const { code, message, hint } = error;
  const isFinal = definition.isFinalError?.(error) ?? !isTemporary(error);
  return isFinal
    ? { kind: 'fail', code, message, hint, ...stepsOf(error) }
    : { kind: 'wait', detail: message, ...stepsOf(error) };
};

const withTimeLimit = (
  { timeoutMs, timeoutHint }: Step<OperationData>,
  outcome: Outcome<OperationData>,
  elapsedMs: number,
): Outcome<OperationData> => {
  if (outcome.kind !== 'wait' || outcome.hasProgressed || timeoutMs === undefined || elapsedMs < timeoutMs)
    return outcome;
  const message = `no result after ${formatDuration(timeoutMs)}: ${outcome.detail}`;
  return { ...outcome, kind: 'fail', message: timeoutHint ? `${message.replace(/\.$/, '')}. ${timeoutHint}` : message };
};
