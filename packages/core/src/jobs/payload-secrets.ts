/**
 * What of a job's payload is secret: each kind says it of its own fields, who writes a job marks more, and some names speak for themselves in any kind. Such
 * values are shown to nobody. Where they stood there is a sign, and they are kept apart, for whoever runs the job.
 */
import type { Json } from '../api/json';

export type Payload = Record<string, Json>;
/** Makes a value unreadable; what is empty, or a switch, tells nothing. */
type Hide = (value: Json) => Json;

/** Stands where something is hidden. */
export const HIDDEN = '…';

/** Everything else in a request may open something; these never do. */
const PLAIN_HEADERS = /^(accept(-.*)?|cache-control|content-(type|language|encoding)|user-agent|prefer|date)$/i;
const SECRET_NAME =
  /(password|passwd|passphrase|secret|token|apikey|accesskey|privatekey|authorization|cookie|credentials?)$/i;
/** Name and password before the host of any URL. */
const USER_INFO = /\b([a-z][a-z0-9+.-]*:\/\/)[^\s/?#@]+@/gi;

/** Of a URL its host is shown: path and query are what many webhooks are opened with. */
const hideUrl = (value: Json, hide: Hide): Json => {
  if (typeof value !== 'string' || !URL.canParse(value)) return hide(value);
  const { protocol, host, pathname, search, hash, username, password } = new URL(value);
  if (`${search}${hash}${username}${password}` === '' && pathname === '/') return value;
  return hide(value === `${protocol}//${host}/${HIDDEN}` ? HIDDEN : value) === HIDDEN
    ? `${protocol}//${host}/${HIDDEN}`
    : value;
};
const hideHeaders = (value: Json, hide: Hide): Json =>
  mapFields(value, (header, name) => (PLAIN_HEADERS.test(name) ? header : hide(header)));
const hideAll = (value: Json, hide: Hide): Json => mapFields(value, hide);

/** What each kind says of its own fields. */
const FIELDS: ReadonlyMap<string, (value: Json, hide: Hide) => Json> = new Map([
  ['http.request url', hideUrl],
  ['http.request headers', hideHeaders],
  ['command.run env', hideAll],
]);

/** The same object when nothing of it changes. */
const mapFields = (value: Json, change: (value: Json, name: string) => Json): Json => {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const fields = Object.entries(value).map(([name, field]) => [name, change(field, name)] as const);
  return fields.some(([name, field]) => field !== value[name]) ? Object.fromEntries(fields) : value;
};

/** By names, at every depth; whoever calls has bounded that. */
const hideNamed = (value: Json, name: string, hide: Hide): Json => {
  if (SECRET_NAME.test(name.replaceAll(/[-_]/g, ''))) return hide(value);
  if (typeof value === 'string') return value.includes('@') ? value.replaceAll(USER_INFO, `$1${HIDDEN}@`) : value;
  if (!Array.isArray(value)) return mapFields(value, (field, inner) => hideNamed(field, inner, hide));
  const items = value.map((item) => hideNamed(item, '', hide));
  return items.some((item, at) => item !== value[at]) ? items : value;
};

const hideWith = (hide: Hide, { kind, payload, marked = [] }: Job): Payload => {
  const change = (value: Json, name: string): Json =>
    marked.includes(name)
      ? hide(value)
      : (FIELDS.get(`${kind} ${name}`)?.(value, hide) ?? hideNamed(value, name, hide));
  return mapFields(payload, change) as Payload;
};

/** `marked`: fields of the payload that are secret as a whole. */
type Job = { readonly kind: string; readonly payload: Payload; readonly marked?: readonly string[] };
const isTelling = (value: Json): boolean => value !== null && value !== '' && typeof value !== 'boolean';

/** The payload as people see it. */
export const shownPayload = (job: Job): Payload => hideWith((value) => (isTelling(value) ? HIDDEN : value), job);

/**
 * The payload as it is shown, and the fields that hold more than that, whole; null: none does. `isBlank`: somebody gave the sign in place of a secret, as
 * whoever copies a payload that was shown.
 */
export const splitPayload = (
  job: Job,
): { readonly shown: Payload; readonly secret: Payload | null; readonly isBlank: boolean } => {
  let isBlank = false;
  const hide: Hide = (value) => {
    isBlank ||= value === HIDDEN;
    return isTelling(value) ? HIDDEN : value;
  };
  const shown = hideWith(hide, job);
  const secret = Object.entries(job.payload).filter(([name, value]) => shown[name] !== value);
  return { shown, secret: secret.length === 0 ? null : Object.fromEntries(secret), isBlank };
};

/** A record or a request that holds the payload of a job, with that as it is shown; every other object as it is. */
export const withShownPayload = <T extends Readonly<Record<string, unknown>>>(fields: T): T => {
  const { kind, payload, secrets } = fields;
  if (typeof kind !== 'string' || typeof payload !== 'object' || payload === null || Array.isArray(payload))
    return fields;
  const marked = Array.isArray(secrets) ? secrets.map(String) : [];
  return { ...fields, payload: shownPayload({ kind, payload: payload as Payload, marked }) };
};
