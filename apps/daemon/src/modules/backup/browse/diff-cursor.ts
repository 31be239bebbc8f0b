/** Where a comparison goes on: behind a record, and against the live store as it was when it began. */
import { AppError } from '@quorate/core/errors/app-error';

export type DiffPlace = { readonly after: string | undefined; readonly liveRevision: bigint | null };

/** "<revision>.<path>", without revision between snapshots: ".<path>". */
export const writeDiffCursor = ({
  after,
  liveRevision,
}: {
  readonly after: string;
  readonly liveRevision: bigint | null;
}): string => `${liveRevision ?? ''}.${after}`;

/** Throws INVALID_INPUT. */
export const parseDiffCursor = (cursor: string | undefined, isLive: boolean): DiffPlace => {
  if (cursor === undefined) return { after: undefined, liveRevision: null };
  const [, revision, after] = /^([0-9]{0,19})\.([\s\S]+)$/.exec(cursor) ?? [];
  if (after === undefined || (revision !== '') !== isLive)
    throw new AppError('INVALID_INPUT', {
      message: 'cursor: must be the nextCursor value from the previous page of this comparison',
    });
  return { after, liveRevision: isLive ? BigInt(revision ?? '') : null };
};
