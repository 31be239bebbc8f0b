import type { RemovalPreview } from '@quorate/core/cluster/reports';

type RemovalFormState = {
  /** The daemon's preview of the removal, or undefined while it is loading. */
  readonly preview: Pick<RemovalPreview, 'verdict' | 'consequences'> | undefined;
  /** The replica's name, which the user must type to confirm. */
  readonly label: string;
  /** The text in the confirmation field. */
  readonly typed: string;
  readonly isForced: boolean;
};

/** Returns the reason why the Remove button in the removal dialog is disabled, or null if it is enabled. */
export const removalDisabledReason = ({ preview, label, typed, isForced }: RemovalFormState): string | null => {
  if (!preview) return 'The safety check has not finished yet.';
  if (preview.verdict === 'refused') return preview.consequences[0] ?? 'This replica cannot be removed safely.';
  if (preview.verdict === 'unsafe' && !isForced)
    return 'This removal is unsafe. Select the checkbox to accept the reduced failure tolerance.';
  return typed.trim() === label ? null : `Type ${label} to confirm.`;
};
