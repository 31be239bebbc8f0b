/**
 * Removes secrets from a mutation's input and records before they are written to the audit log. A value is redacted
 * because of its field name, because its schema has `meta({ secret: true })`, or because it looks like a secret, such
 * as a token in a field of any name.
 */
import { withRedactedPayload } from '@quorate/core/jobs/payload-secrets';
import { redactSecretsInText } from '@quorate/kit/redact';

const REDACTED = '[redacted]';

/** Field names that are secret on an exact match, ignoring case, "-" and "_". */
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
/** A field is secret if its name ends with one of these ("newPassword", "ca_key_pem", but not "tokenId"). */
const SECRET_SUFFIXES = [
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
/** The maximum length of an input or a record. Longer text is truncated and marked as such. */
const MAX_TEXT = 4_096;

/** Returns true if the value of a field with this name must be redacted. */
export const isSecretName = (name: string): boolean => {
  const normalized = name.replaceAll(/[-_]/g, '').toLowerCase();
  return SECRET_NAMES.has(normalized) || SECRET_SUFFIXES.some((suffix) => normalized.endsWith(suffix));
};

/**
 * Serializes a value to JSON without secrets, or returns null for undefined. If the JSON is too long, the result is
 * `{ cutAt, of, begin }`: the limit, the full length and the start of the text.
 * @param secretFields - Additional field names that the schema marks as secret.
 */
export const toAuditJson = (value: unknown, secretFields: ReadonlySet<string> = new Set()): string | null => {
  if (value === undefined) return null;
  const text = JSON.stringify(redact(value, secretFields, 0)) ?? 'null';
  return text.length <= MAX_TEXT
    ? text
    : JSON.stringify({ cutAt: MAX_TEXT, of: text.length, begin: text.slice(0, MAX_TEXT) });
};

/** Redacts anything that looks like a secret in a client-supplied string, and truncates the result. */
export const toAuditString = (text: string, maxLength = 128): string => redactSecretsInText(text).slice(0, maxLength);

const redact = (value: unknown, secretFields: ReadonlySet<string>, depth: number): unknown => {
  if (typeof value === 'string') return redactSecretsInText(value);
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  if (depth >= MAX_DEPTH) return '[too deep]';
  if (Array.isArray(value)) return value.map((item) => redact(item, secretFields, depth + 1));
  const entries = Object.entries(value)
    .filter(([, item]) => item !== undefined)
    .map(([name, item]) => [
      name,
      shouldRedact(name, item, secretFields) ? REDACTED : redact(item, secretFields, depth + 1),
    ]);
  return withRedactedPayload(Object.fromEntries(entries));
};

/** Null and boolean values are never redacted, because whether a password was set is not a secret. */
const shouldRedact = (name: string, item: unknown, secretFields: ReadonlySet<string>): boolean =>
  item !== null && typeof item !== 'boolean' && (secretFields.has(name) || isSecretName(name));
