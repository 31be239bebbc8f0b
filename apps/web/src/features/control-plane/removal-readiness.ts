import type { RemovalPreview } from '@quorate/core/cluster/reports';

type RemovalFormState = {
  /** The daemon's preview of the removal, or undefined while it is loading. */
  readonly preview: Pick<RemovalPreview, 'verdict' | 'consequences'> | undefined;
  readonly isForced: boolean;
};

/** Returns the reason why the safety check blocks the removal, or null if it does not. */
export const removalDisabledReason = ({ preview, isForced }: RemovalFormState): string | null => {
  if (!preview) return 'The safety check has not finished yet.';
  if (preview.verdict === 'refused') return preview.consequences[0] ?? 'This host cannot be removed safely.';
  if (preview.verdict === 'unsafe' && !isForced)
    return 'This removal is unsafe. Select the checkbox to accept the reduced failure tolerance.';
  return null;
};
