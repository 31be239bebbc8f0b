/** The pure state changes of an operation's record. */

import type { TaskState } from '@quorate/core/api/tasks';
import { stepsOf } from '@quorate/core/steps/advice';
import {
  listUsualSteps,
  type OperationData,
  type OperationDefinition,
  type Outcome,
  type Progress,
} from './definition';
import type { OperationRecord } from './store';

type Moment = { readonly definition: OperationDefinition; readonly nowMs: number };

const MAX_TEXT_LENGTH = 2_000;
const MAX_NOTES = 100;

export const withProgress = (
  record: OperationRecord,
  progress: Progress<OperationData>,
  nowMs: number,
): OperationRecord => {
  const added = (progress.notes ?? []).map((note) => note.slice(0, MAX_TEXT_LENGTH));
  return {
    ...record,
    data: { ...record.data, ...progress.changes },
    notes: [...new Set([...record.notes, ...added])].slice(-MAX_NOTES),
    stepAtMs: progress.hasProgressed ? nowMs : record.stepAtMs,
  };
};

export const enterStep = (record: OperationRecord, step: string, nowMs: number): OperationRecord => ({
  ...record,
  state: 'running',
  step,
  stepAtMs: nowMs,
  detail: null,
});

/** Ends an operation. By default, the state follows from its failure or cancellation. */
export const endOperation = (record: OperationRecord, nowMs: number, state?: TaskState): OperationRecord => {
  const withoutFailure = record.isCanceled ? 'canceled' : 'succeeded';
  const usual = record.failure === null ? withoutFailure : 'failed';
  return { ...record, state: state ?? usual, detail: null, isSuspended: false, endedAtMs: nowMs };
};

/** Continues with the undo step, or ends an operation that has none. */
export const enterUndo = (record: OperationRecord, { definition: { undo }, nowMs }: Moment): OperationRecord =>
  undo === undefined
    ? endOperation(record, nowMs)
    : enterStep(withProgress(record, { changes: undo.changes }, nowMs), undo.step, nowMs);

/** Returns true if a cancellation takes effect in the current step. */
export const isCancellationDue = (
  { steps, undo }: OperationDefinition,
  { isCanceled, step }: OperationRecord,
): boolean => isCanceled && step !== undo?.step && (steps[step]?.cancel ?? 'now') === 'now';

export const applyOutcome = (
  before: OperationRecord,
  outcome: Outcome<OperationData>,
  moment: Moment,
): OperationRecord => {
  const { definition, nowMs } = moment;
  const record = withProgress(before, outcome, nowMs);
  switch (outcome.kind) {
    case 'wait':
    case 'pause': {
      const state = outcome.kind === 'pause' ? 'paused' : 'running';
      const detail = outcome.detail.slice(0, MAX_TEXT_LENGTH) || null;
      return { ...record, state, detail, ...(outcome.steps && { detailSteps: outcome.steps }) };
    }
    case 'continue':
      return enterStep(record, outcome.step, nowMs);
    case 'next': {
      const steps = listUsualSteps(definition);
      const next = steps.includes(record.step) ? steps[steps.indexOf(record.step) + 1] : undefined;
      return next === undefined ? endOperation(record, nowMs) : enterStep(record, next, nowMs);
    }
    case 'finish':
      return endOperation(record, nowMs, outcome.state);
    case 'fail': {
      const { code = 'OPERATION_FAILED', hint = null, log = '' } = outcome;
      const failure = { code, message: outcome.message.slice(0, MAX_TEXT_LENGTH), hint, ...stepsOf(outcome), log };
      if (definition.onFailure === 'stop') return { ...record, state: 'stopped', detail: null, failure };
      if (record.step !== definition.undo?.step) return enterUndo({ ...record, failure }, moment);
      return endOperation({ ...record, failure: record.failure ?? failure }, nowMs);
    }
  }
};
