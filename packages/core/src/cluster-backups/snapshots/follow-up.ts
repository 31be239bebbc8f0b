/**
 * Tracks the follow-up steps of a backup: the upload to an object store, and the success ping to a monitoring URL. A
 * failed follow-up does not fail the backup. The results are stored in the backup state of the replica.
 */

import * as z from 'zod';
import { stepsOf } from '../../steps/advice';
import { type Step, StepsSchema } from '../../steps/step-schema';
import { LifecycleProblemSchema } from './bucket-lifecycle';

/** A failed attempt. `hint` says how to fix the failure. */
export const StoredFailureSchema = z.object({
  atMs: z.number(),
  code: z.string(),
  message: z.string(),
  hint: z.string().optional(),
  steps: StepsSchema,
});

const fields = {
  lastSuccessAtMs: z.number().nullable(),
  /** The error of the latest attempt, or null if that attempt succeeded. */
  lastFailure: StoredFailureSchema.nullable(),
  failuresInRow: z.number().int().nonnegative(),
};

/** The state of uploads to an object store. */
export const OffSiteStateSchema = z.object({
  ...fields,
  /** The location name under which the uploaded copies are listed: `s3:<bucket>@<host>`. */
  place: z.string(),
  /** Absent if the bucket's lifecycle rules had no known problem at the last check. */
  lifecycleProblems: z.array(LifecycleProblemSchema).optional(),
});
export type OffSiteState = z.output<typeof OffSiteStateSchema>;

/** The state of success pings. */
export const PingStateSchema = z.object({
  ...fields,
  /** The time of the latest successful backup for which a ping was sent, or null if none. */
  notifiedAtMs: z.number().nullable(),
});
export type PingState = z.output<typeof PingStateSchema>;

type FollowUpState = Pick<OffSiteState, keyof typeof fields>;
/** The state of a follow-up step that has never been attempted. */
export const INITIAL_FOLLOW_UP_STATE: FollowUpState = { lastSuccessAtMs: null, lastFailure: null, failuresInRow: 0 };

/** Returns the state after a successful attempt. */
export const recordFollowUpSuccess = (nowMs: number): FollowUpState => ({
  lastSuccessAtMs: nowMs,
  lastFailure: null,
  failuresInRow: 0,
});

/** Returns the state after a failed attempt. */
export const recordFollowUpFailure = (
  previous: FollowUpState,
  failure: Omit<z.infer<typeof StoredFailureSchema>, 'atMs' | 'steps'> & { readonly steps?: readonly Step[] },
  nowMs: number,
): FollowUpState => ({
  lastSuccessAtMs: previous.lastSuccessAtMs,
  lastFailure: { atMs: nowMs, code: failure.code, message: failure.message, hint: failure.hint, ...stepsOf(failure) },
  failuresInRow: previous.failuresInRow + 1,
});
