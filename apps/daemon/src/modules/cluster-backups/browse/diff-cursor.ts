/**
 * The pagination cursor of a backup comparison. It holds the last path that was compared and, for a comparison with the
 * live store, the revision of the first page.
 */
import { AppError } from '@quorate/core/errors/app-error';

export type DiffPosition = { readonly after: string | undefined; readonly liveRevision: bigint | null };

/** Formats the cursor as `<revision>.<path>`, or as `.<path>` for a comparison of two backups. */
export const formatDiffCursor = ({
  after,
  liveRevision,
}: {
  readonly after: string;
  readonly liveRevision: bigint | null;
}): string => `${liveRevision ?? ''}.${after}`;

/**
 * Parses a cursor. An undefined cursor means the first page.
 *
 * @throws AppError `INVALID_INPUT` if the cursor is malformed or does not match `isLive`.
 */
export const parseDiffCursor = (cursor: string | undefined, isLive: boolean): DiffPosition => {
  if (cursor === undefined) return { after: undefined, liveRevision: null };
  const [, revision, after] = /^([0-9]{0,19})\.([\s\S]+)$/.exec(cursor) ?? [];
  if (after === undefined || (revision !== '') !== isLive)
    throw new AppError('INVALID_INPUT', {
      message: 'cursor: must be the nextCursor value from the previous page of this comparison',
    });
  return { after, liveRevision: isLive ? BigInt(revision ?? '') : null };
};
