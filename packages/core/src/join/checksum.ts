/**
 * The checksum of tokens and invitations. It detects typing and pasting errors before anything is sent, and does not
 * protect against attackers.
 *
 * The checksum is a 20-bit CRC of the ASCII codes with the primitive polynomial x^20 + x^3 + 1. It detects every error
 * burst of up to 20 bits, which includes any changed character and any swap of adjacent characters. Other errors go
 * undetected with a probability of 1 in 2^20.
 */
import { BASE32_ALPHABET } from './base32';

const BITS = 20;
const MASK = (1 << BITS) - 1;

export const CHECKSUM_LENGTH = 4;

/** Computes the checksum of an ASCII string, as four base32 characters. */
export const computeChecksum = (text: string): string => {
  let crc = MASK;
  for (let index = 0; index < text.length; index += 1) {
    // Process eight bits at once. The outgoing top byte times x^3 + 1 is too short to overflow, so one reduction is
    // enough.
    const top = (crc >> (BITS - 8)) ^ (text.charCodeAt(index) & 0xff);
    crc = ((crc << 8) & MASK) ^ (top << 3) ^ top;
  }
  return [15, 10, 5, 0].map((shift) => BASE32_ALPHABET.charAt((crc >> shift) & 31)).join('');
};

/** Returns true if the text ends with the checksum of the preceding characters. */
export const hasValidChecksum = (text: string): boolean =>
  text.length > CHECKSUM_LENGTH && text.slice(-CHECKSUM_LENGTH) === computeChecksum(text.slice(0, -CHECKSUM_LENGTH));
