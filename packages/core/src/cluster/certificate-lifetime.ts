/** The validity periods of replica certificates, and the time at which a replica renews them. */

/**
 * How long before its creation a certificate becomes valid. Backdating lets a host with a slow clock accept the
 * certificate, and keeps the certificate valid after a fast clock on the issuer is corrected.
 */
export const BACKDATE_MS = 30 * 24 * 3_600_000;
/** The lifetime of an issuing CA and of the certificates that it signs: the longest possible three months. */
export const ISSUER_LIFE_MS = 92 * 24 * 3_600_000;
/**
 * A certificate is renewed when less than this fraction of its lifetime remains, which leaves ample time for retries.
 */
const RENEW_AT_REMAINING_FRACTION = 1 / 3;

/**
 * How often certificates with a lifetime of up to three months are renewed, unless `cluster_ca.rotate_every` sets a
 * shorter interval.
 */
export const ROTATE_EVERY_MS = 30 * 24 * 3_600_000;

/**
 * Returns the time from which a replica renews a certificate, in Unix milliseconds. `from` and `to` are the
 * certificate's validity dates.
 */
export const renewsAtMs = (
  { from, to }: { readonly from: string; readonly to: string },
  rotateEveryMs = ROTATE_EVERY_MS,
): number => {
  const issuedAtMs = Date.parse(from) + BACKDATE_MS;
  const lifetimeMs = Date.parse(to) - issuedAtMs;
  const latestRenewalMs = issuedAtMs + (1 - RENEW_AT_REMAINING_FRACTION) * lifetimeMs;
  return lifetimeMs > ISSUER_LIFE_MS ? latestRenewalMs : Math.min(latestRenewalMs, issuedAtMs + rotateEveryMs);
};
