/**
 * Formats and parses the secrets of users and API clients. For join tokens, see `join/token.ts`. The caller supplies
 * random bytes and does all hashing.
 *
 * - API token: `qrt_api_<id>_<secret><checksum>`, with 10, 52 and 4 lowercase base32 characters.
 * - Session cookie: `qrt_session_<id>_<secret><checksum>`.
 * - Setup secret: `qrt_setup_<secret><checksum>`.
 * - Access token: `qrt_access_<payload>.<mac>`, in base64url. It is signed and not stored.
 * - Session transfer code: `qrt_handover_<payload>.<mac>`. It is like an access token, but single-use.
 */
import { encodeBase32 } from '../join/base32';
import { CHECKSUM_LENGTH, computeChecksum, hasValidChecksum } from '../join/checksum';
import { TOKEN_SECRET_BYTES } from '../join/token';

const ID_PATTERN = '[a-z2-7]{10}';
const SECRET_AND_CHECKSUM_PATTERN = `[a-z2-7]{${52 + CHECKSUM_LENGTH}}`;
const STORED_SECRET_PATTERNS = {
  api: new RegExp(`^qrt_api_(${ID_PATTERN})_${SECRET_AND_CHECKSUM_PATTERN}$`),
  session: new RegExp(`^qrt_session_(${ID_PATTERN})_${SECRET_AND_CHECKSUM_PATTERN}$`),
} as const;
const SETUP_SECRET_PATTERN = new RegExp(`^qrt_setup_${SECRET_AND_CHECKSUM_PATTERN}$`);
const SIGNED_SECRET_PATTERN = /^qrt_(access|handover)_([A-Za-z0-9_-]{1,400})\.([A-Za-z0-9_-]{43})$/;
/** Longer input cannot be a valid secret and is rejected without parsing. */
const MAX_LENGTH = 512;

/** The kinds of secrets whose digest is stored in etcd under the ID that the secret contains. */
export type StoredSecretKind = keyof typeof STORED_SECRET_PATTERNS;
/** The kinds of secrets that contain a payload and its signature. `handover` is a session transfer code. */
export type SignedSecretKind = 'access' | 'handover';
export type SignedSecret = { readonly kind: SignedSecretKind; readonly payload: string; readonly mac: string };

/**
 * Formats an API token or a session cookie. `id` is 10 base32 characters (see `formatTokenId`).
 *
 * @throws RangeError if `secret` is not 32 bytes long.
 */
export const formatStoredSecret = (
  kind: StoredSecretKind,
  parts: { readonly id: string; readonly secret: Uint8Array },
): string => withChecksum(`qrt_${kind}_${parts.id}_${encodeSecret(parts.secret)}`);

/**
 * Parses an API token or a session cookie, ignoring surrounding whitespace. Returns null if the format or the checksum
 * is invalid.
 */
export const parseStoredSecret = (
  kind: StoredSecretKind,
  text: string,
): { readonly id: string; readonly plaintext: string } | null => {
  if (text.length > MAX_LENGTH) return null;
  const plaintext = text.trim();
  const id = STORED_SECRET_PATTERNS[kind].exec(plaintext)?.[1];
  return id !== undefined && hasValidChecksum(plaintext) ? { id, plaintext } : null;
};

/**
 * Formats the one-time secret for creating the first administrator.
 *
 * @throws RangeError if `secret` is not 32 bytes long.
 */
export const formatSetupSecret = (secret: Uint8Array): string => withChecksum(`qrt_setup_${encodeSecret(secret)}`);

/** Returns the setup secret without surrounding whitespace, or null if the format or the checksum is invalid. */
export const parseSetupSecret = (text: string): string | null => {
  if (text.length > MAX_LENGTH) return null;
  const plaintext = text.trim();
  return SETUP_SECRET_PATTERN.test(plaintext) && hasValidChecksum(plaintext) ? plaintext : null;
};

/** Formats an access token or a transfer code. `payload` and `mac` must be base64url. */
export const formatSignedSecret = ({ kind, payload, mac }: SignedSecret): string => `qrt_${kind}_${payload}.${mac}`;

/** Splits a signed secret into its parts without verifying the MAC. Returns null if the text is malformed. */
export const parseSignedSecret = (text: string): SignedSecret | null => {
  if (text.length > MAX_LENGTH) return null;
  const [, kind, payload, mac] = SIGNED_SECRET_PATTERN.exec(text.trim()) ?? [];
  return (kind === 'access' || kind === 'handover') && payload !== undefined && mac !== undefined
    ? { kind, payload, mac }
    : null;
};

/** Encodes bytes as grouped base32 that is easy to type, such as "abcd-efgh-ijkl-mnop" for 10 bytes in groups of 4. */
export const formatGroups = (random: Uint8Array, groupLength: number): string =>
  (encodeBase32(random).match(new RegExp(`.{1,${groupLength}}`, 'g')) ?? []).join('-');

const encodeSecret = (secret: Uint8Array): string => {
  if (secret.length !== TOKEN_SECRET_BYTES)
    throw new RangeError(`expected ${TOKEN_SECRET_BYTES} bytes, not ${secret.length}`);
  return encodeBase32(secret);
};

const withChecksum = (text: string): string => text + computeChecksum(text);
