/**
 * Creates the idempotency key for one mutation.
 *
 * `crypto.randomUUID` is not used, because browsers provide it only to pages that are served over HTTPS.
 *
 * @returns 128 random bits as 32 hexadecimal digits.
 */
export const createIdempotencyKey = (): string =>
  Array.from(globalThis.crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join(
    '',
  );
