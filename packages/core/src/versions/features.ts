/**
 * Feature gates for mixed-version clusters. During a rolling upgrade, a feature that older replicas cannot handle stays
 * disabled. It is enabled automatically when the last replica has been upgraded.
 */

import type { Member } from '../cluster/member';
import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { compareNatural } from '../text/natural-order';

export type FeatureGate = {
  /** The feature's name for messages, such as "VM renaming". */
  readonly name: string;
  /** The Quorate version that introduced the feature. */
  readonly since: string;
  /** The API procedures that are rejected until the feature is enabled, such as "vms.rename". */
  readonly procedures: readonly string[];
};

/**
 * The gates of this release. Every supported version has all current features, so there are none. Delete a gate when
 * its version becomes the oldest supported one.
 *
 * The list is a property, because the rolling upgrade drill finds it by name to add a gate to a copy of the bundle.
 */
export const RELEASE: { readonly featureGates: readonly FeatureGate[] } = { featureGates: [] };

/** Cron forms such as "0/15". Every replica evaluates schedules, and an older one cannot parse these. */
export const CRON_DIALECTS: FeatureGate = { name: 'this cron syntax', since: '0.7.0', procedures: [] };

/** An older replica cannot run the operation. */
export const CEPH_KEY_ROTATION: FeatureGate = { name: "the rotation of Ceph's keys", since: '0.7.0', procedures: [] };

export const hasFeature = (version: string, { since }: Pick<FeatureGate, 'since'>): boolean =>
  compareNatural(version, since) >= 0;

/**
 * Checks that a feature that a user requested is enabled. An unreachable replica with an unknown version is ignored,
 * because its failure may be the reason for the request.
 *
 * @throws AppError `CONFLICT`, with the names of the replicas that are too old.
 */
export const requireFeature = (
  gate: FeatureGate,
  members: readonly Pick<Member, 'name' | 'quorateVersion'>[],
): void => {
  const old = members
    .filter(({ quorateVersion }) => quorateVersion !== null && !hasFeature(quorateVersion, gate))
    .map(({ name, quorateVersion }) => `${name} runs ${quorateVersion}`);
  if (old.length === 0) return;
  throw new AppError('CONFLICT', {
    message: `${gate.name} requires Quorate ${gate.since} on every control plane host, but ${old.join(', ')}`,
    hint: advice`Upgrade the cluster first, with ${step('upgrade-cluster')}.`,
  });
};
