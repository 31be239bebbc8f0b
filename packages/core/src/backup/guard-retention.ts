/**
 * Keeps a policy that came back with restored data from deleting snapshots: what keeps less than was in force before holds only once somebody has set it in
 * the present life of the cluster. Pure.
 */
import type { Retention } from './retention';

export type InForce = {
  readonly generation: number;
  /** The edit of the policy that said so; null: the configuration did. */
  readonly edit: string | null;
  readonly retention: Retention;
  /** True: more is kept than the policy says. */
  readonly isHeld: boolean;
};

const TIERS = ['newest', 'hourly', 'daily', 'weekly', 'monthly'] as const satisfies readonly (keyof Retention)[];

/** What is in force from now on. `before` null: nothing is known of before. */
export const guardRetention = (before: InForce | null, now: Omit<InForce, 'isHeld'>): InForce => {
  const isLess = before !== null && TIERS.some((tier) => now.retention[tier] < before.retention[tier]);
  if (!isLess) return { ...now, isHeld: false };
  // A change within one life is what somebody wants; so is another edit than the one that came back.
  const isWanted = before.generation === now.generation && (!before.isHeld || before.edit !== now.edit);
  return isWanted
    ? { ...now, isHeld: false }
    : { ...now, retention: mostOf(before.retention, now.retention), isHeld: true };
};

const mostOf = (one: Retention, other: Retention): Retention => ({
  newest: Math.max(one.newest, other.newest),
  hourly: Math.max(one.hourly, other.hourly),
  daily: Math.max(one.daily, other.daily),
  weekly: Math.max(one.weekly, other.weekly),
  monthly: Math.max(one.monthly, other.monthly),
});
