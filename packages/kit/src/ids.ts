// Random identifiers.

import { randomBytes, randomFillSync } from 'node:crypto';

/** A source of random bytes that tests can replace. */
export type RandomBytes = (bytes: number) => Uint8Array;

/**
 * A pool of random bytes. Every request needs an ID, and filling the pool costs about as much as generating eight
 * bytes. Each byte is used once and then zeroed.
 */
const pool = { bytes: Buffer.alloc(1_024), remaining: 0 };

/** Returns `bytes` cryptographically random bytes in lowercase hexadecimal. */
export const randomHex = (bytes: number, random?: RandomBytes): string => {
  if (random !== undefined || bytes > pool.bytes.length)
    return Buffer.from((random ?? randomBytes)(bytes)).toString('hex');
  if (pool.remaining < bytes) pool.remaining = randomFillSync(pool.bytes).length;
  pool.remaining -= bytes;
  const hex = pool.bytes.toString('hex', pool.remaining, pool.remaining + bytes);
  pool.bytes.fill(0, pool.remaining, pool.remaining + bytes);
  return hex;
};

/** Creates an ID that sorts lexicographically by time: a 48-bit timestamp and 80 random bits, as 32 hex digits. */
export const createEventId = (nowMs: number, random?: RandomBytes): string =>
  Math.max(0, Math.trunc(nowMs)).toString(16).padStart(12, '0').slice(-12) + randomHex(10, random);
