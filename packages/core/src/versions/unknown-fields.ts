/**
 * Preserves the fields that a newer replica added to a stored record when an older replica updates that record.
 *
 * A schema drops the fields that it does not know. When a record is read, these fields are attached to the parsed
 * record under a symbol, at every depth. Object spread copies the symbol, but JSON, schemas and API responses ignore
 * it. When the record is written, the fields are merged back in.
 */
import type * as z from 'zod';

const UNKNOWN = Symbol('fields of another version');

type Fields = { readonly [name: string]: unknown; readonly [UNKNOWN]?: object };

/**
 * Like `schema.safeParse`, but also drops the unknown fields of strict objects. Some records reuse the strict schema of
 * a request, which would make them unreadable as soon as a newer replica has added a field.
 */
export const parseKnownFields = <S extends z.ZodType>(schema: S, raw: unknown): z.ZodSafeParseResult<z.output<S>> => {
  const parsed = schema.safeParse(raw);
  const issues = parsed.error?.issues.filter((issue) => issue.code === 'unrecognized_keys') ?? [];
  if (issues.length === 0) return parsed;
  const known: unknown = JSON.parse(JSON.stringify(raw));
  for (const { path, keys } of issues) {
    const parent = path.reduce<unknown>((value, name) => Reflect.get(Object(value), name), known);
    for (const key of keys) Reflect.deleteProperty(Object(parent), key);
  }
  return schema.safeParse(known);
};

/** Attaches to the parsed `record` the fields of the stored value `raw` that the schema dropped. Mutates `record`. */
export const attachUnknownFields = (raw: unknown, record: unknown): void => {
  // Mark the top level even if only nested objects have unknown fields, so that writers need only one check.
  if (attachRecursively(raw, record) && isFields(record) && record[UNKNOWN] === undefined)
    Object.assign(record, { [UNKNOWN]: {} });
};

/**
 * Attaches the top-level unknown fields of `record` to `copy`, and returns `copy`. Use it for a copy that was built
 * field by field.
 */
export const copyUnknownFields = <T extends object>(record: object, copy: T): T =>
  UNKNOWN in record ? Object.assign(copy, { [UNKNOWN]: record[UNKNOWN] }) : copy;

/**
 * Returns the value to store, with the record's unknown fields merged back in.
 *
 * @param known - The result of validating `record` against its schema, if it was validated.
 */
export const withUnknownFields = (record: unknown, known: unknown = record): unknown =>
  isFields(record) && record[UNKNOWN] !== undefined ? mergeRecursively(record, known) : known;

/** Attaches unknown fields recursively. Returns true if there were any. */
const attachRecursively = (raw: unknown, validated: unknown): boolean => {
  if (raw === validated) return false;
  if (Array.isArray(raw) && Array.isArray(validated))
    return raw.map((item, index) => attachRecursively(item, validated[index])).includes(true);
  if (!isFields(raw) || !isFields(validated)) return false;
  // This runs for every record that is read, and few have unknown fields, so the object is allocated lazily.
  let unknown: Record<string, unknown> | null = null;
  let hasNestedUnknown = false;
  for (const name in raw) {
    // Schemas always drop this key, and assigning it would set the prototype instead of a field.
    if (name === '__proto__') continue;
    if (!Object.hasOwn(validated, name)) unknown = Object.assign(unknown ?? {}, { [name]: raw[name] });
    else if (raw[name] !== validated[name] && attachRecursively(raw[name], validated[name])) hasNestedUnknown = true;
  }
  if (unknown !== null) Object.assign(validated, { [UNKNOWN]: unknown });
  return hasNestedUnknown || unknown !== null;
};

const mergeRecursively = (record: unknown, validated: unknown): unknown => {
  if (Array.isArray(record) && Array.isArray(validated))
    return validated.map((item, index) => mergeRecursively(record[index], item));
  if (!isFields(record) || !isFields(validated)) return validated;
  return {
    ...record[UNKNOWN],
    ...Object.fromEntries(
      Object.entries(validated).map(([name, value]) => [name, mergeRecursively(record[name], value)]),
    ),
  };
};

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
