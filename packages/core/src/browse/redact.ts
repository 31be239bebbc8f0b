/** What of a record is shown to those who may read it, but not what proves anybody's identity. */
import { withShownPayload } from '../jobs/payload-secrets';
import { factsOf, kindOf } from './kinds';

export const REDACTED = '[redacted]';

/** Of a payload whose kind nobody tells: one field of a job or a schedule, alone. Versions before 0.2.1 did not seal them. */
const PAYLOAD_SECRETS = /^(job\.)?payload\.(url|headers|env)\b/;

/** Sealed values, hashed passwords, tokens and private keys, in whatever record they stand. */
const SECRET_FORMS =
  /\bqs1\.[0-9a-f]{16}\.[\w-]+|\$(?:scrypt|argon2)[\w$=,+/.-]*|\bqr[tis]\w*[_.][\w.-]{8,}|-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*/g;

/** True when no record of this kind is shown without being asked for with its secrets: nobody here knows what others keep. */
export const isHiddenKind = (path: string): boolean => kindOf(path) === 'other';

/** The same value without secrets; what is absent (null) stays visible as absent. `field`: the value is that of a field within, "secondFactor.sealed". */
export const redactRecord = (path: string, value: unknown, field = ''): unknown => {
  if (isHiddenKind(path)) return REDACTED;
  const kind = kindOf(path);
  if ((kind.startsWith('jobs/') || kind === 'schedules') && PAYLOAD_SECRETS.test(field)) return REDACTED;
  return redactAt(value, field, new Set(factsOf(kind).secrets));
};

const redactAt = (value: unknown, at: string, secret: ReadonlySet<string>): unknown => {
  if (value === null) return null;
  if (secret.has(at)) return REDACTED;
  if (typeof value === 'string') return value.replaceAll(SECRET_FORMS, REDACTED);
  if (Array.isArray(value)) return value.map((item: unknown) => redactAt(item, `${at}[]`, secret));
  if (typeof value !== 'object') return value;
  return withShownPayload(
    Object.fromEntries(
      Object.entries(value).map(([name, item]) => [name, redactAt(item, at === '' ? name : `${at}.${name}`, secret)]),
    ),
  );
};
