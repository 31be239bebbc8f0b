/**
 * Prevents a policy that returns with restored data from deleting snapshots. A retention that is lower than the
 * previous one takes effect only after a user has set it in the current generation of the cluster.
 */
import type { Retention } from './retention';

/** The retention that a replica applies. The replica stores these fields in `backup-memory.json`. */
export type EffectiveRetention = {
  readonly generation: number;
  /** The edit ID of the cluster policy that set the retention, or null if it comes from the configuration. */
  readonly edit: string | null;
  readonly retention: Retention;
  /** True while more snapshots are kept than the policy requests. */
  readonly isHeld: boolean;
};

const TIERS = ['newest', 'hourly', 'daily', 'weekly', 'monthly'] as const satisfies readonly (keyof Retention)[];

/** Returns the effective retention for the `requested` policy. `previous` is null if no earlier retention is known. */
export const guardRetention = (
  previous: EffectiveRetention | null,
  requested: Omit<EffectiveRetention, 'isHeld'>,
): EffectiveRetention => {
  const isLower = previous !== null && TIERS.some((tier) => requested.retention[tier] < previous.retention[tier]);
  if (!isLower) return { ...requested, isHeld: false };
  // A change within one generation is intentional. If the retention was deferred, the edit ID must also differ from the
  // restored one.
  const isIntentional =
    previous.generation === requested.generation && (!previous.isHeld || previous.edit !== requested.edit);
  return isIntentional
    ? { ...requested, isHeld: false }
    : { ...requested, retention: maxRetention(previous.retention, requested.retention), isHeld: true };
};

const maxRetention = (a: Retention, b: Retention): Retention => ({
  newest: Math.max(a.newest, b.newest),
  hourly: Math.max(a.hourly, b.hourly),
  daily: Math.max(a.daily, b.daily),
  weekly: Math.max(a.weekly, b.weekly),
  monthly: Math.max(a.monthly, b.monthly),
});
