/** Checks the conditions of a request that creates or replaces a record. See `@quorate/core/api/write-conditions`. */

import { createHash } from 'node:crypto';
import type { WriteConditions } from '@quorate/core/api/write-conditions';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import type { Wording } from '@quorate/core/steps/advice';

type Target = {
  /** The record as the subject of a sentence, such as "schedule nightly". */
  readonly subject: string;
  /** The record that the write compares its revision with, or null if there is none. */
  readonly current: { readonly etag?: string | undefined } | null;
  /** What to do if the record exists. Omit it for a record whose name the user chooses. */
  readonly hint?: Wording;
};

/**
 * Call this inside the write's retry loop. Skip it for a retry that finds the record as the request would leave it,
 * because an earlier attempt may have written that record.
 *
 * @throws AppError `STALE_EDIT`.
 */
export const requireConditions = (
  { ifMatch, ifNoneMatch }: WriteConditions,
  { subject, current, hint }: Target,
): void => {
  const data = { etag: current?.etag ?? null };
  if (ifNoneMatch !== undefined && current !== null)
    throw new AppError('STALE_EDIT', {
      message: `${subject} already exists`,
      hint: hint ?? 'Choose a different name.',
      data: hint === undefined ? { ...data, reason: NAME_TAKEN } : data,
    });
  if (ifMatch === undefined) return;
  if (current === null)
    throw new AppError('STALE_EDIT', {
      message: `${subject} no longer exists`,
      hint: 'Another request may have deleted it. Create it again if you still need it.',
      data,
    });
  if (ifMatch !== '*' && ifMatch !== current.etag)
    throw new AppError('STALE_EDIT', { message: `${subject} was changed by another request`, data });
};

/** Derives an ETag from the settings of a record, so that it also reflects the writes of older versions. */
export const toEtag = (settings: unknown): string =>
  createHash('sha256').update(canonicalJson(settings)).digest().readBigUInt64BE(0).toString();
