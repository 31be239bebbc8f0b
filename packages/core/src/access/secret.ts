/**
 * The text form of the secrets of people and programs (see join/token.ts for those of replicas):
 *
 *   qrt_api_<id>_<secret><checksum>       API token: 10, 52 and 4 characters of lower-case base32
 *   qrt_session_<id>_<secret><checksum>   session cookie
 *   qrt_setup_<secret><checksum>          set-up secret
 *   qrt_access_<payload>.<mac>            access token: base64url; signed, not stored
 *   qrt_handover_<payload>.<mac>          hand-over code: the same, good once
 *
 * Random bytes come from the caller, and so does hashing.
 */
import { encodeBase32 } from '../join/base32';
import { CHECKSUM_LENGTH, checksumOf, hasValidChecksum } from '../join/checksum';
import { TOKEN_SECRET_BYTES } from '../join/token';

const ID = '[a-z2-7]{10}';
const TAIL = `[a-z2-7]{${52 + CHECKSUM_LENGTH}}`;
const STORED = {
  api: new RegExp(`^qrt_api_(${ID})_${TAIL}$`),
  session: new RegExp(`^qrt_session_(${ID})_${TAIL}$`),
} as const;
const SETUP = new RegExp(`^qrt_setup_${TAIL}$`);
const SIGNED = /^qrt_(access|handover)_([A-Za-z0-9_-]{1,400})\.([A-Za-z0-9_-]{43})$/;
/** Longer than any secret of these kinds: nothing longer is looked at. */
const MAX_LENGTH = 512;

/** Secrets of which the cluster keeps a digest under the id. */
export type StoredSecretKind = keyof typeof STORED;
/** Secrets that carry their content and a signature. */
export type SignedSecretKind = 'access' | 'handover';
export type SignedSecret = { readonly kind: SignedSecretKind; readonly payload: string; readonly mac: string };

/** `id`: 10 base32 characters (`formatTokenId`); `secret`: 32 bytes. */
export const formatStoredSecret = (
  kind: StoredSecretKind,
  parts: { readonly id: string; readonly secret: Uint8Array },
): string => withChecksum(`qrt_${kind}_${parts.id}_${encodeSecret(parts.secret)}`);

/** The id in a secret of this kind, also with white space around it; null when it is none. */
export const parseStoredSecret = (
  kind: StoredSecretKind,
  text: string,
): { readonly id: string; readonly plaintext: string } | null => {
  if (text.length > MAX_LENGTH) return null;
  const plaintext = text.trim();
  const id = STORED[kind].exec(plaintext)?.[1];
  return id !== undefined && hasValidChecksum(plaintext) ? { id, plaintext } : null;
};

export const formatSetupSecret = (secret: Uint8Array): string => withChecksum(`qrt_setup_${encodeSecret(secret)}`);

/** The set-up secret without white space around it; null when it is none. */
export const parseSetupSecret = (text: string): string | null => {
  if (text.length > MAX_LENGTH) return null;
  const plaintext = text.trim();
  return SETUP.test(plaintext) && hasValidChecksum(plaintext) ? plaintext : null;
};

/** `payload` and `mac` in base64url. */
export const formatSignedSecret = ({ kind, payload, mac }: SignedSecret): string => `qrt_${kind}_${payload}.${mac}`;

export const parseSignedSecret = (text: string): SignedSecret | null => {
  if (text.length > MAX_LENGTH) return null;
  const [, kind, payload, mac] = SIGNED.exec(text.trim()) ?? [];
  return (kind === 'access' || kind === 'handover') && payload !== undefined && mac !== undefined
    ? { kind, payload, mac }
    : null;
};

/** Text for people to type: base32 in groups, such as "abcd-efgh-ijkl-mnop" for 10 bytes in groups of 4. */
export const formatGroups = (random: Uint8Array, groupLength: number): string =>
  (encodeBase32(random).match(new RegExp(`.{1,${groupLength}}`, 'g')) ?? []).join('-');

const encodeSecret = (secret: Uint8Array): string => {
  if (secret.length !== TOKEN_SECRET_BYTES)
    throw new RangeError(`expected ${TOKEN_SECRET_BYTES} bytes, not ${secret.length}`);
  return encodeBase32(secret);
};

const withChecksum = (text: string): string => text + checksumOf(text);
