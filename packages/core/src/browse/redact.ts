/** Removes credentials and other secrets from stored records before they are shown to users. */

import { withRedactedPayload } from '../jobs/payload-secrets';
import { RETIRED_KINDS } from '../old-data/migrations';
import { getKindTraits, getRecordKind } from './kinds';

export const REDACTED = '[redacted]';

/**
 * The secret payload fields of a job or schedule. They are matched by path when a single field is shown, because the
 * job kind is then unknown.
 */
const PAYLOAD_SECRETS = /^(job\.)?payload\.(url|headers|env)\b/;

/** Matches encrypted values, password hashes, tokens and private keys in any record. */
const SECRET_PATTERNS =
  /\bqs1\.[0-9a-f]{16}\.[\w-]+|\$(?:scrypt|argon2)[\w$=,+/.-]*|\bqr[tis]\w*[_.][\w.-]{8,}|-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*/g;

/**
 * Returns true if the record belongs to another application or to a retired kind. Such a record is hidden entirely
 * unless secrets are requested, because Quorate cannot know which parts are secret.
 */
export const isHiddenKind = (path: string): boolean => {
  const kind = getRecordKind(path);
  return kind === 'other' || RETIRED_KINDS.includes(kind);
};

/**
 * Returns the value with its secrets replaced by {@link REDACTED}. Null values are kept, so that users can see that a
 * secret is not set.
 *
 * @param field - If `value` is only one field of the record, that field's dotted path, such as "twoFactor.ciphertext".
 */
export const redactRecord = (path: string, value: unknown, field = ''): unknown => {
  if (isHiddenKind(path)) return REDACTED;
  const kind = getRecordKind(path);
  if ((kind.startsWith('jobs/') || kind === 'schedules') && PAYLOAD_SECRETS.test(field)) return REDACTED;
  return redactAt(value, field, new Set(getKindTraits(kind).secrets));
};

const redactAt = (value: unknown, fieldPath: string, secretFields: ReadonlySet<string>): unknown => {
  if (value === null) return null;
  if (secretFields.has(fieldPath)) return REDACTED;
  if (typeof value === 'string') return value.replaceAll(SECRET_PATTERNS, REDACTED);
  if (Array.isArray(value)) return value.map((item: unknown) => redactAt(item, `${fieldPath}[]`, secretFields));
  if (typeof value !== 'object') return value;
  return withRedactedPayload(
    Object.fromEntries(
      Object.entries(value).map(([name, item]) => [
        name,
        redactAt(item, fieldPath === '' ? name : `${fieldPath}.${name}`, secretFields),
      ]),
    ),
  );
};
