/**
 * Lets replicas of two versions work side by side: what a newer one put into a stored record outlives a change by an older one.
 *
 * A schema drops the fields that it does not know. Whoever reads a record keeps them beside it, at every depth, under a symbol: a copy by spread takes
 * them along, while JSON, schemas and answers to callers never see them. Whoever writes the record puts them back.
 */
const UNKNOWN = Symbol('fields of another version');

type Fields = { readonly [name: string]: unknown; readonly [UNKNOWN]?: object };

/** Keeps beside `record` what `raw` holds besides: one record, as its schema left it and as it was stored. */
export const keepUnknown = (raw: unknown, record: unknown): void => {
  // Also where only something below holds more: so one look at the top tells that there is nothing.
  if (keepBeside(raw, record) && isFields(record) && record[UNKNOWN] === undefined)
    Object.assign(record, { [UNKNOWN]: {} });
};

/** `copy`, which was made of `record` field by field, with what is kept beside that. */
export const takeUnknown = <T extends object>(record: object, copy: T): T =>
  UNKNOWN in record ? Object.assign(copy, { [UNKNOWN]: record[UNKNOWN] }) : copy;

/** The record as it is stored. `known`: what of it passed its schema, when it was checked. */
export const withUnknown = (record: unknown, known: unknown = record): unknown =>
  isFields(record) && record[UNKNOWN] !== undefined ? putBack(record, known) : known;

/** True when there was anything. */
const keepBeside = (raw: unknown, known: unknown): boolean => {
  if (raw === known) return false;
  if (Array.isArray(raw) && Array.isArray(known))
    return raw.map((item, at) => keepBeside(item, known[at])).includes(true);
  if (!isFields(raw) || !isFields(known)) return false;
  // Every record that is read passes here, and next to none holds more: nothing is made for those.
  let unknown: Record<string, unknown> | null = null;
  let isAnyBelow = false;
  for (const name in raw) {
    // No schema lets a field of this name through: it would not become one.
    if (name === '__proto__') continue;
    if (!Object.hasOwn(known, name)) unknown = Object.assign(unknown ?? {}, { [name]: raw[name] });
    else if (raw[name] !== known[name] && keepBeside(raw[name], known[name])) isAnyBelow = true;
  }
  if (unknown !== null) Object.assign(known, { [UNKNOWN]: unknown });
  return isAnyBelow || unknown !== null;
};

const putBack = (record: unknown, known: unknown): unknown => {
  if (Array.isArray(record) && Array.isArray(known)) return known.map((item, at) => putBack(record[at], item));
  if (!isFields(record) || !isFields(known)) return known;
  return {
    ...record[UNKNOWN],
    ...Object.fromEntries(Object.entries(known).map(([name, value]) => [name, putBack(record[name], value)])),
  };
};

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
