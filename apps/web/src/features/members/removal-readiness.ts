import type { RemovalPreview } from '@quorate/core/api/cluster';

type Readiness = {
  /** Undefined until the daemon has answered. */
  readonly preview: Pick<RemovalPreview, 'verdict' | 'consequences'> | undefined;
  readonly label: string;
  readonly typed: string;
  readonly isForced: boolean;
};

/** Why the member cannot be removed yet; null when it can. */
export const removalDisabledReason = ({ preview, label, typed, isForced }: Readiness): string | null => {
  if (!preview) return 'The safety check has not finished yet.';
  if (preview.verdict === 'refused') return preview.consequences[0] ?? 'This replica cannot be removed safely.';
  if (preview.verdict === 'unsafe' && !isForced)
    return 'This removal is unsafe. Select the checkbox to accept the reduced failure tolerance.';
  return typed.trim() === label ? null : `Type ${label} to confirm.`;
};
