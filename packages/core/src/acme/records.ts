/** The stored records of the ACME certificate, and the rules for when the cluster orders one. */

import * as z from 'zod';
import { type AcmeSettings, AcmeSettingsSchema } from '../api/acme';
import { MINUTE_MS } from '../units';

/** These delays allow four attempts in the first hour. Let's Encrypt allows five failed validations per hour. */
const RETRY_MS = { first: 5 * MINUTE_MS, max: 6 * 60 * MINUTE_MS };
/** Keeps a CA that wants every new certificate renewed from causing more than five orders per week. */
const SUGGESTED_INTERVAL_MS = 48 * 60 * MINUTE_MS;
const CLOCK_TOLERANCE_MS = 60 * MINUTE_MS;

// @stored etcd/acme/settings
export const AcmeSettingsRecordSchema = z.object({
  v: z.literal(1),
  /** Changes with every edit, so that an order for earlier settings can be discarded. */
  edit: z.string(),
  settings: AcmeSettingsSchema,
  /** The encrypted secrets of `settings.dns` and `settings.eab`. */
  ciphertext: z.string(),
  updatedBy: z.string(),
  createdBySet: z.string().optional(),
});
export type AcmeSettingsRecord = z.infer<typeof AcmeSettingsRecordSchema>;

// @stored etcd/acme/state
export const AcmeStateRecordSchema = z.object({
  v: z.literal(1),
  /** `thumbprint` identifies the account key (RFC 7638) and is public. `ciphertext` holds certbot's account files. */
  account: z.object({ thumbprint: z.string(), ciphertext: z.string() }).nullable(),
  /** `ciphertext` holds the private key. `directoryUrl` and `domains` are the settings of the order. */
  certificate: z
    .object({
      certPem: z.string(),
      ciphertext: z.string(),
      directoryUrl: z.string(),
      domains: z.array(z.string()),
      notBeforeMs: z.number(),
      notAfterMs: z.number(),
      orderedAtMs: z.number(),
      /** The time that the CA suggests for the renewal (RFC 9773). */
      renewAtMs: z.number().optional(),
      /** True if the suggested time of the previous certificate had come when this one was ordered. */
      wasSuggested: z.boolean().optional(),
    })
    .nullable(),
  failure: z
    .object({ message: z.string(), atMs: z.number(), replica: z.string(), attempts: z.int(), retryAtMs: z.number() })
    .nullable(),
  /** The number of consecutive orders that have started without storing a result. Absent means 0. */
  unfinishedOrders: z.int().optional(),
  /** The last manual renewal. It is kept after the order, so that a retry of the request orders nothing. */
  renewal: z.object({ id: z.string(), isPending: z.boolean() }).nullable(),
});
export type AcmeStateRecord = z.infer<typeof AcmeStateRecordSchema>;

/** A certificate that an administrator has uploaded instead of using ACME. `ciphertext` holds the private key. */
// @stored etcd/acme/uploaded
export const UploadedRecordSchema = z.object({ v: z.literal(1), certPem: z.string(), ciphertext: z.string() });
export type UploadedRecord = z.infer<typeof UploadedRecordSchema>;

export const EMPTY_ACME_STATE: AcmeStateRecord = {
  v: 1,
  account: null,
  certificate: null,
  failure: null,
  renewal: null,
};

/**
 * Returns the time of the next order in Unix milliseconds, or 0 if an order is required immediately. A certificate is
 * renewed after two thirds of its lifetime, or earlier if the CA suggests that, as it does for a revoked one.
 */
export const planNextOrderMs = (settings: AcmeSettings, state: AcmeStateRecord, nowMs: number): number => {
  const { certificate, failure, renewal } = state;
  // A time that was recorded while the clock was ahead must not postpone an order after the clock is corrected.
  const isInFuture = (atMs: number): boolean => atMs > nowMs + CLOCK_TOLERANCE_MS;
  if (failure !== null) return isInFuture(failure.atMs) ? 0 : failure.retryAtMs;
  if (certificate === null || renewal?.isPending === true) return 0;
  const { directoryUrl, domains, notBeforeMs, notAfterMs, orderedAtMs } = certificate;
  if (directoryUrl !== settings.directoryUrl || domains.toSorted().join() !== settings.domains.toSorted().join())
    return 0;
  const thirdMs = Math.round((notAfterMs - notBeforeMs) / 3);
  // While the clock is far ahead, every new certificate would otherwise be due immediately.
  const afterOrder = (delayMs: number): number => (isInFuture(orderedAtMs) ? 0 : orderedAtMs + delayMs);
  const regularMs = Math.max(notAfterMs - thirdMs, afterOrder(thirdMs));
  const { renewAtMs = regularMs, wasSuggested } = certificate;
  return Math.min(regularMs, Math.max(renewAtMs, wasSuggested ? afterOrder(SUGGESTED_INTERVAL_MS) : 0));
};

/** Returns the delay after the given number of consecutive failed orders, which is at least 1. */
export const getRetryDelayMs = (attempts: number): number =>
  Math.min(RETRY_MS.max, RETRY_MS.first * 2 ** (attempts - 1));
