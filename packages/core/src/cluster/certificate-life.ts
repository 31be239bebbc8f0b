/** When certificates of a replica begin, and when they are issued anew. */

/**
 * So long before it is made a certificate begins to hold: a host whose clock is behind takes it, and one that was made while the clock was ahead is good when
 * that was put right.
 */
export const BACKDATE_MS = 30 * 24 * 3_600_000;
/** Of an issuing CA, and of what it signs: three months, the longest there are. */
export const ISSUER_LIFE_MS = 92 * 24 * 3_600_000;
/** Renewed when less than this part of its life is left: early enough to try for months, whatever the life is. */
const RENEW_BEFORE_PART = 1 / 3;

/** What ends within three months is issued anew each month, unless `cluster_ca.rotate_every` says sooner. */
export const ROTATE_EVERY_MS = 30 * 24 * 3_600_000;

/** From then on a replica issues it anew, in milliseconds since the epoch. `from` and `to` are the dates in the certificate. */
export const renewsAtMs = (
  { from, to }: { readonly from: string; readonly to: string },
  rotateEveryMs = ROTATE_EVERY_MS,
): number => {
  const madeAtMs = Date.parse(from) + BACKDATE_MS;
  const lifeMs = Date.parse(to) - madeAtMs;
  const lateMs = madeAtMs + (1 - RENEW_BEFORE_PART) * lifeMs;
  return lifeMs > ISSUER_LIFE_MS ? lateMs : Math.min(lateMs, madeAtMs + rotateEveryMs);
};
