/** What follows a backup and may fail without it: its copy in an object store, the sign of life that is sent. Kept in the state of the replica that does it. */
import { z } from 'zod';

/** A failed attempt. `hint` says how to fix the failure; version 0.3.2 did not store it. */
export const StoredFailureSchema = z.object({
  atMs: z.number(),
  code: z.string(),
  message: z.string(),
  hint: z.string().optional(),
});

const fields = {
  lastSuccessAtMs: z.number().nullable(),
  /** Why the newest attempt failed; null: it did not. */
  lastFailure: StoredFailureSchema.nullable(),
  failuresInRow: z.number().int().nonnegative(),
};

/** Copies in an object store. */
export const OffSiteStateSchema = z.object({
  ...fields,
  /** As copies are listed: `s3:<bucket>@<host>`. */ place: z.string(),
});
export type OffSiteState = z.output<typeof OffSiteStateSchema>;

/** Signs of life. */
export const PingStateSchema = z.object({
  ...fields,
  /** Of the newest success that was told; null: none yet. */ toldAtMs: z.number().nullable(),
});
export type PingState = z.output<typeof PingStateSchema>;

type Going = Pick<OffSiteState, keyof typeof fields>;
export const NEVER_FOLLOWED: Going = { lastSuccessAtMs: null, lastFailure: null, failuresInRow: 0 };

/** As it goes after one more that went well. */
export const wentWell = (nowMs: number): Going => ({ lastSuccessAtMs: nowMs, lastFailure: null, failuresInRow: 0 });

/** As it goes after one more that did not. */
export const wentWrong = (
  before: Going,
  failure: { readonly code: string; readonly message: string; readonly hint?: string },
  nowMs: number,
): Going => ({
  lastSuccessAtMs: before.lastSuccessAtMs,
  lastFailure: { atMs: nowMs, code: failure.code, message: failure.message, hint: failure.hint },
  failuresInRow: before.failuresInRow + 1,
});
