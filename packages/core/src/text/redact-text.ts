/** Removes secrets from free text, such as an error message or a stack trace. */

/** The placeholder that replaces a secret. */
export const SECRET_PLACEHOLDER = '…';

/** Matches Quorate's tokens and invitations, and private keys. */
export const SECRET_PATTERN = /\bqr[tis]\w*[_.][A-Za-z0-9_.-]{8,}|-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*/g;
/** Matches the username and password of any URL. */
export const USER_INFO = /(:\/\/)[^\s/?#@]+@/g;
const AUTHORIZATION = /\b(Bearer |Authorization: Basic )[\w.~+/=-]{12,}/gi;
const SECRET_NAME = '(?:password|passwd|passphrase|secret|token|(?:api|access|private)[-_]?key|signature)';
const SECRET_PARAMETER = new RegExp(`(${SECRET_NAME}=)[^\\s&;,"']+`, 'gi');
const SECRET_FIELD = new RegExp(`((?:${SECRET_NAME}|authorization|cookie)": ?")(?:[^"\\\\]|\\\\.)+`, 'gi');

/** A shorter value would match ordinary text. */
const MIN_SECRET_LENGTH = 4;
/** The length from which the start of a secret is recognized in a line that was truncated. */
const MIN_PREFIX_LENGTH = 8;

/** Replaces tokens, private keys, credentials in URLs, and parameters and JSON fields with secret names. */
export const redactCredentials = (text: string): string =>
  text
    .replaceAll(SECRET_PATTERN, SECRET_PLACEHOLDER)
    .replaceAll(USER_INFO, `$1${SECRET_PLACEHOLDER}@`)
    .replaceAll(AUTHORIZATION, `$1${SECRET_PLACEHOLDER}`)
    .replaceAll(SECRET_PARAMETER, `$1${SECRET_PLACEHOLDER}`)
    .replaceAll(SECRET_FIELD, `$1${SECRET_PLACEHOLDER}`);

/** Replaces known secret values, also where they are escaped as JSON, or truncated at the end of a line. */
export const redactValues = (text: string, secrets: readonly string[]): string =>
  secrets
    .filter((secret) => secret.length >= MIN_SECRET_LENGTH)
    .flatMap((secret) => [secret, JSON.stringify(secret).slice(1, -1)])
    // A secret can contain a shorter one, whose replacement would leave the rest visible.
    .toSorted((left, right) => right.length - left.length)
    .reduce(redactValue, text);

const redactValue = (text: string, secret: string): string => {
  const prefix = secret.slice(0, MIN_PREFIX_LENGTH);
  let redacted = '';
  let copiedUpTo = 0;
  for (let start = text.indexOf(prefix); start >= 0; start = text.indexOf(prefix, Math.max(start + 1, copiedUpTo))) {
    let end = start + prefix.length;
    while (end - start < secret.length && text[end] === secret[end - start]) end += 1;
    if (end - start < secret.length && end < text.length && text[end] !== '\n') continue;
    redacted += `${text.slice(copiedUpTo, start)}${SECRET_PLACEHOLDER}`;
    copiedUpTo = end;
  }
  return redacted + text.slice(copiedUpTo);
};
