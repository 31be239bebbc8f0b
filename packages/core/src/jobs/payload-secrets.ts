/**
 * Finds and redacts the secrets in a job's payload. A value is secret if the job kind declares it, if the job's creator
 * marked it, or if its field name suggests a secret. Users see a placeholder instead, and the real values are stored
 * separately for the worker that runs the job.
 */
import type { Json } from '../text/json-value';
import { SECRET_PLACEHOLDER, USER_INFO } from '../text/redact-text';

export type Payload = Record<string, Json>;
/** Replaces a secret value with the placeholder. Empty values and booleans are returned unchanged. */
type Hide = (value: Json) => Json;

/** The HTTP headers that never contain credentials. All other headers are treated as secret. */
const SAFE_HEADERS = /^(accept(-.*)?|cache-control|content-(type|language|encoding)|user-agent|prefer|date)$/i;
const SECRET_NAME =
  /(password|passwd|passphrase|secret|token|apikey|accesskey|privatekey|authorization|cookie|credentials?)$/i;

/** Keeps only the scheme and host of a URL, because many webhooks use the path or query string as a credential. */
const hideUrl = (value: Json, hide: Hide): Json => {
  if (typeof value !== 'string' || !URL.canParse(value)) return hide(value);
  const { protocol, host, pathname, search, hash, username, password } = new URL(value);
  if (`${search}${hash}${username}${password}` === '' && pathname === '/') return value;
  return hide(value === `${protocol}//${host}/${SECRET_PLACEHOLDER}` ? SECRET_PLACEHOLDER : value) ===
    SECRET_PLACEHOLDER
    ? `${protocol}//${host}/${SECRET_PLACEHOLDER}`
    : value;
};
const hideHeaders = (value: Json, hide: Hide): Json =>
  mapFields(value, (header, name) => (SAFE_HEADERS.test(name) ? header : hide(header)));
const hideAll = (value: Json, hide: Hide): Json => mapFields(value, hide);

/** The redaction rules for specific fields, keyed by "<job kind> <field name>". */
const FIELD_RULES: ReadonlyMap<string, (value: Json, hide: Hide) => Json> = new Map([
  ['http.request url', hideUrl],
  ['http.request headers', hideHeaders],
  ['command.run env', hideAll],
]);

/** Maps the fields of an object. Returns the same object if no field changes, and other values unchanged. */
const mapFields = (value: Json, change: (value: Json, name: string) => Json): Json => {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  let result = value;
  for (const name of Object.keys(value)) {
    const changed = change(value[name] as Json, name);
    if (changed === value[name]) continue;
    if (result === value) result = { ...value };
    result[name] = changed;
  }
  return result;
};

/**
 * Recursively redacts fields with secret names, and credentials in URLs. The caller must have limited the nesting
 * depth.
 */
const hideByName = (value: Json, name: string, hide: Hide): Json => {
  if (SECRET_NAME.test(name.replaceAll(/[-_]/g, ''))) return hide(value);
  if (typeof value === 'string')
    return value.includes('@') ? value.replaceAll(USER_INFO, `$1${SECRET_PLACEHOLDER}@`) : value;
  if (!Array.isArray(value)) return mapFields(value, (field, inner) => hideByName(field, inner, hide));
  const items = value.map((item) => hideByName(item, '', hide));
  return items.some((item, index) => item !== value[index]) ? items : value;
};

const hideWith = (hide: Hide, { kind, payload, marked = [] }: Job): Payload => {
  const change = (value: Json, name: string): Json =>
    marked.includes(name)
      ? hide(value)
      : (FIELD_RULES.get(`${kind} ${name}`)?.(value, hide) ?? hideByName(value, name, hide));
  return mapFields(payload, change) as Payload;
};

/** `marked` lists the payload fields that the job's creator declared as entirely secret. */
type Job = { readonly kind: string; readonly payload: Payload; readonly marked?: readonly string[] };
const isWorthHiding = (value: Json): boolean => value !== null && value !== '' && typeof value !== 'boolean';

/** Returns the payload as users see it, with placeholders instead of secrets. */
export const redactPayload = (job: Job): Payload =>
  hideWith((value) => (isWorthHiding(value) ? SECRET_PLACEHOLDER : value), job);

/**
 * Splits a payload into its redacted form and its secrets.
 *
 * @returns `shown` is the redacted payload. `secret` holds the original top-level fields that contain secrets, or is
 *   null if there are none. `hasPlaceholder` is true if the input had the placeholder instead of a secret, as happens
 *   when a user copies a redacted payload.
 */
export const splitPayload = (
  job: Job,
): { readonly shown: Payload; readonly secret: Payload | null; readonly hasPlaceholder: boolean } => {
  let hasPlaceholder = false;
  const hide: Hide = (value) => {
    hasPlaceholder ||= value === SECRET_PLACEHOLDER;
    return isWorthHiding(value) ? SECRET_PLACEHOLDER : value;
  };
  const redacted = hideWith(hide, job);
  if (redacted === job.payload) return { shown: redacted, secret: null, hasPlaceholder };
  const secret = Object.entries(job.payload).filter(([name, value]) => redacted[name] !== value);
  return { shown: redacted, secret: secret.length === 0 ? null : Object.fromEntries(secret), hasPlaceholder };
};

/** Returns the strings and numbers that `shown` hides of `original`, as text. */
export const listHiddenValues = (original: Json, shown: Json | undefined): string[] => {
  if (original === shown || original === null || typeof original === 'boolean') return [];
  if (typeof original !== 'object') return [String(original)];
  const shownFields = (typeof shown === 'object' && shown !== null ? shown : {}) as Payload;
  return Object.entries(original as Payload).flatMap(([name, value]) => listHiddenValues(value, shownFields[name]));
};

/** Redacts the payload of a record or request that contains a job. Other objects are returned unchanged. */
export const withRedactedPayload = <T extends Readonly<Record<string, unknown>>>(fields: T): T => {
  const { kind, payload, secrets } = fields;
  if (typeof kind !== 'string' || typeof payload !== 'object' || payload === null || Array.isArray(payload))
    return fields;
  const marked = Array.isArray(secrets) ? secrets.map(String) : [];
  return { ...fields, payload: redactPayload({ kind, payload: payload as Payload, marked }) };
};
