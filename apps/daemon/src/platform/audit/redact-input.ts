/**
 * What of a mutation's input and of the records around it may stand in the audit log. A value is left out by the name it goes by, by the
 * mark its schema gives it (`meta({ secret: true })`), and by its own form: a token is a token whatever it is called.
 */
import { withShownPayload } from '@quorate/core/jobs/payload-secrets';
import { withoutSecretForms } from '@quorate/kit/redact';

const REDACTED = '[redacted]';

/** Whole names, compared without case, "-" and "_". */
const SECRET_NAMES = new Set([
  'code',
  'current',
  'next',
  'otp',
  'pin',
  'cookie',
  'authorization',
  'invite',
  'seed',
  'uri',
  'callbackurl',
]);
/** Also as the last word of a longer name ("newPassword", "ca_key_pem"), not as the first ("tokenId"). */
const SECRET_ENDINGS = [
  'password',
  'passphrase',
  'secret',
  'token',
  'tokens',
  'credential',
  'credentials',
  'plaintext',
  'invitation',
  'keypem',
  'privatekey',
  'codes',
];

const MAX_DEPTH = 8;
/** Longest text of an input or a record; what is longer is cut and says so. */
const MAX_TEXT = 4_096;

/** True when a value of this name is never written down. */
export const isSecretName = (name: string): boolean => {
  const plain = name.replaceAll(/[-_]/g, '').toLowerCase();
  return SECRET_NAMES.has(plain) || SECRET_ENDINGS.some((ending) => plain.endsWith(ending));
};

/** The value as JSON text without secrets; `fields` are further names that a schema marks. Null for undefined. */
export const auditText = (value: unknown, fields: ReadonlySet<string> = new Set()): string | null => {
  if (value === undefined) return null;
  const text = JSON.stringify(redact(value, fields, 0)) ?? 'null';
  return text.length <= MAX_TEXT
    ? text
    : JSON.stringify({ cutAt: MAX_TEXT, of: text.length, begin: text.slice(0, MAX_TEXT) });
};

/** A text from outside, fit for a line of the log: without secrets by form, and of bounded length. */
export const auditWord = (text: string, maxLength = 128): string => withoutSecretForms(text).slice(0, maxLength);

const redact = (value: unknown, fields: ReadonlySet<string>, depth: number): unknown => {
  if (typeof value === 'string') return withoutSecretForms(value);
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  if (depth >= MAX_DEPTH) return '[too deep]';
  if (Array.isArray(value)) return value.map((item) => redact(item, fields, depth + 1));
  const shown = Object.entries(value)
    .filter(([, item]) => item !== undefined)
    .map(([name, item]) => [name, isHidden(name, item, fields) ? REDACTED : redact(item, fields, depth + 1)]);
  return withShownPayload(Object.fromEntries(shown));
};

/** Absence and switches are no secrets: whether a password was set may be known. */
const isHidden = (name: string, item: unknown, fields: ReadonlySet<string>): boolean =>
  item !== null && typeof item !== 'boolean' && (fields.has(name) || isSecretName(name));
