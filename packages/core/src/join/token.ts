/**
 * Formats and parses join tokens. The format is `qrt_join_<id>_<secret><checksum>`, with 10, 52 and 4 characters of
 * lowercase base32.
 *
 * The ID is public and appears in lists and events. The secret is 256 random bits. The caller supplies the random bytes
 * and does the hashing. A replica stores only the SHA-256 hash of the complete token.
 */
import { encodeBase32 } from './base32';
import { CHECKSUM_LENGTH, computeChecksum, hasValidChecksum } from './checksum';

export const TOKEN_SECRET_BYTES = 32;
/** The number of random bytes for a token ID. The ID uses 50 of the 56 bits. */
export const TOKEN_ID_BYTES = 7;

const ID_LENGTH = 10;
const SECRET_LENGTH = 52;
const TAIL_LENGTH = SECRET_LENGTH + CHECKSUM_LENGTH;
const BASE32 = 'a-z2-7';
const JOIN_TOKEN = new RegExp(`^qrt_join_([${BASE32}]{${ID_LENGTH}})_[${BASE32}]{${TAIL_LENGTH}}$`);
/** Matches text that has the length of a token but may contain invalid characters. */
const ALMOST_JOIN_TOKEN = new RegExp(`^qrt_join_[^_\\s]{${ID_LENGTH}}_[^_\\s]{${TAIL_LENGTH}}$`);

/** `plaintext` is the token without surrounding whitespace, which is the form that is hashed and sent. */
export type ParsedJoinToken = { readonly ok: true; readonly id: string; readonly plaintext: string } | TokenProblem;
/** `malformed`: the text is not a join token. `mistyped`: the token has a wrong or swapped character. */
export type TokenProblem = { readonly ok: false; readonly reason: 'malformed' | 'mistyped' };

/** Builds a token ID of 10 characters from `TOKEN_ID_BYTES` random bytes. */
export const formatTokenId = (random: Uint8Array): string =>
  encodeBase32(checkLength(random, TOKEN_ID_BYTES)).slice(0, ID_LENGTH);

/** Builds the plaintext of a join token, which is shown once and never stored. */
export const formatJoinToken = ({ id, secret }: { readonly id: string; readonly secret: Uint8Array }): string =>
  withChecksum(`qrt_join_${id}_${encodeBase32(checkLength(secret, TOKEN_SECRET_BYTES))}`);

/** Parses a join token. Surrounding whitespace, such as the newline at the end of a file, is ignored. */
export const parseJoinToken = (text: string): ParsedJoinToken => {
  const plaintext = text.trim();
  const id = JOIN_TOKEN.exec(plaintext)?.[1];
  if (id !== undefined && hasValidChecksum(plaintext)) return { ok: true, id, plaintext };
  return { ok: false, reason: ALMOST_JOIN_TOKEN.test(plaintext) ? 'mistyped' : 'malformed' };
};

const withChecksum = (text: string): string => text + computeChecksum(text);

const checkLength = (bytes: Uint8Array, length: number): Uint8Array => {
  if (bytes.length !== length) throw new RangeError(`expected ${length} random bytes, not ${bytes.length}`);
  return bytes;
};
