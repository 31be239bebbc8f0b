/** Says whether the Ceph project still supports the release that the hosts run. */

import { compareNatural } from '../text/natural-order';
import { DAY_MS } from '../units';
import type { CephRelease } from './schemas';

/** The Ceph project has archived this major version and all earlier ones. Source: https://docs.ceph.com/en/latest/releases/. */
const LAST_ARCHIVED_MAJOR = 18;
/** The end of life that the same page estimates for later major versions. The project revises these dates. */
const ESTIMATED_END_OF_LIFE: Readonly<Record<number, string>> = {
  19: '2026-10-31',
  20: '2027-06-01',
  21: '2028-10-28',
};
/** The first versions with the fix for CVE-2025-30156. No archived release has the fix. Source: their release notes. */
const CEPHX_FIXED_IN: Readonly<Record<number, string>> = { 19: '19.2.6', 20: '20.2.4' };

/** Returns 18 for "18.2.7". */
export const getMajorVersion = (version: string): number => Number.parseInt(version, 10);

/** A version that has the fix is safe only with new keys, which `key-types.ts` checks. */
export const lacksCephxFix = (version: string): boolean => {
  const major = getMajorVersion(version);
  return major <= LAST_ARCHIVED_MAJOR || compareNatural(version, CEPHX_FIXED_IN[major] ?? version) < 0;
};

/**
 * Describes the oldest of the versions, or returns null if there is none.
 *
 * @param acknowledged - The version whose notice an administrator has acknowledged. That covers its whole major version.
 * @param nowMs - Unix milliseconds.
 */
export const describeRelease = (
  versions: readonly string[],
  acknowledged: string | null,
  nowMs: number,
): CephRelease | null => {
  const [version] = versions.toSorted(compareNatural);
  if (version === undefined) return null;
  const isAcknowledged = acknowledged !== null && getMajorVersion(acknowledged) === getMajorVersion(version);
  return { version, notice: describeEndOfLife(version, nowMs), isAcknowledged };
};

const describeEndOfLife = (version: string, nowMs: number): string | null => {
  const major = getMajorVersion(version);
  const isArchived = major <= LAST_ARCHIVED_MAJOR;
  const estimate = ESTIMATED_END_OF_LIFE[major];
  if (!isArchived && (estimate === undefined || nowMs < Date.parse(estimate) + DAY_MS)) return null;
  return [
    isArchived
      ? `The Ceph project no longer supports Ceph ${major}.`
      : `Ceph ${major} is past the end of life that the Ceph project has estimated (${estimate}).`,
    'Only your distribution may still fix its bugs and vulnerabilities.',
    ...(lacksCephxFix(version)
      ? [`Ceph ${version} lacks the upstream fix for CVE-2025-30156, a flaw in Ceph's authentication.`]
      : []),
    "Quorate lets only the cluster's hosts reach Ceph's ports, so you must trust every host and the network between them.",
  ].join(' ');
};
