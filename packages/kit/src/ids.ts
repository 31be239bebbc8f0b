import { randomBytes, randomFillSync } from 'node:crypto';

export type RandomBytes = (bytes: number) => Uint8Array;

/** Asking the system costs the same for eight bytes as for these, and every request needs some. Each is given once, and wiped. */
const drawn = { bytes: Buffer.alloc(1_024), left: 0 };

/** `bytes` random bytes in lower-case hex. */
export const randomHex = (bytes: number, random?: RandomBytes): string => {
  if (random !== undefined || bytes > drawn.bytes.length)
    return Buffer.from((random ?? randomBytes)(bytes)).toString('hex');
  if (drawn.left < bytes) drawn.left = randomFillSync(drawn.bytes).length;
  drawn.left -= bytes;
  const hex = drawn.bytes.toString('hex', drawn.left, drawn.left + bytes);
  drawn.bytes.fill(0, drawn.left, drawn.left + bytes);
  return hex;
};

/** An id that sorts by time as text: 48-bit milliseconds and 80 random bits, 32 hex digits. */
export const createEventId = (nowMs: number, random?: RandomBytes): string =>
  Math.max(0, Math.trunc(nowMs)).toString(16).padStart(12, '0').slice(-12) + randomHex(10, random);
