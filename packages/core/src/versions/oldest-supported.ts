/** The oldest Quorate release that this release can be upgraded from, and can run next to. */
import { compareNatural } from '../cluster/natural-order';
import { AppError } from '../errors/app-error';

export const OLDEST_SUPPORTED_VERSION = '0.3.2';

/** Returns true if a Quorate version, such as "0.3.1", is older than `OLDEST_SUPPORTED_VERSION`. */
export const isUnsupportedVersion = (version: string): boolean => compareNatural(version, OLDEST_SUPPORTED_VERSION) < 0;

/** A replica's name and the Quorate version that the replica runs or last ran. */
export type ReplicaVersion = { readonly name: string; readonly version: string };

/**
 * Checks that no replica is too old for this release.
 *
 * @returns An `UPGRADE_UNSUPPORTED` error that names the replicas that are too old, or null if there are none.
 */
export const unsupportedUpgradeError = (replicas: readonly ReplicaVersion[]): AppError | null => {
  const tooOld = replicas.filter(({ version }) => isUnsupportedVersion(version));
  if (tooOld.length === 0) return null;
  const versions = tooOld.map(({ name, version }) => `replica ${name} last ran Quorate ${version}`).join(', ');
  return new AppError('UPGRADE_UNSUPPORTED', {
    message: `${versions}; upgrade every replica to ${OLDEST_SUPPORTED_VERSION} first`,
  });
};
