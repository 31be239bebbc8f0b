/** Compares two JSON Schemas that zod has generated, to find changes after which stored data would be misread. */
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';

type Properties = Readonly<Record<string, JsonSchema>>;
export type JsonSchema = {
  readonly [keyword: string]: unknown;
  readonly $ref?: string;
  readonly $defs?: Properties;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly properties?: Properties;
  readonly required?: readonly string[];
};
export type JsonSchemas = Properties;

/** The schemas at one position of the data, with the references that were followed to get there. */
type Pair = { readonly old: JsonSchema; readonly next: JsonSchema; readonly path: string; readonly seen: string };
type Roots = Pick<Pair, 'old' | 'next'>;

const LOWER_BOUNDS = ['minimum', 'exclusiveMinimum', 'minLength', 'minItems'];
const UPPER_BOUNDS = ['maximum', 'exclusiveMaximum', 'maxLength', 'maxItems'];
const SUBSCHEMAS = { items: '[]', additionalProperties: '.*', propertyNames: '.(key)' };
const COMPARED_SEPARATELY = ['$defs', 'type', 'const', 'enum', 'default', 'properties', 'required', 'prefixItems'];

/** Describes the input that a schema accepts. JSON Schema cannot express refinements and transformations. */
export const toJsonSchema = (schema: z.ZodType): JsonSchema => {
  const { $schema: _, ...described } = z.toJSONSchema(schema, {
    io: 'input',
    unrepresentable: 'any',
    override: ({ jsonSchema }) => {
      for (const annotation of ['description', 'title', 'examples', 'readOnly']) delete jsonSchema[annotation];
      // The pattern of a named format changes with zod's version.
      if (jsonSchema.format !== undefined) delete jsonSchema.pattern;
      if (jsonSchema.minimum === Number.MIN_SAFE_INTEGER) delete jsonSchema.minimum;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
    },
  });
  return described as JsonSchema;
};

/**
 * Lists the reasons why the schemas `next` would reject data of the schemas `old`, ignore one of its fields, or fill in
 * another default. Each reason starts with the schema's name and the field's path.
 */
export const findBreaks = (old: JsonSchemas, next: JsonSchemas): string[] =>
  Object.entries(old).flatMap(([name, schema]) => {
    if (next[name] === undefined) return [`${name}: was removed`];
    if (isDeepStrictEqual(schema, next[name])) return [];
    const roots = { old: schema, next: next[name] };
    return compare({ ...roots, path: name, seen: '' }, roots);
  });

const compare = (pair: Pair, roots: Roots): string[] => {
  const { old, next, path, seen } = pair;
  if (old.$ref !== undefined || next.$ref !== undefined) {
    const references = `(${old.$ref} ${next.$ref})`;
    if (old.$ref !== undefined && next.$ref !== undefined && seen.includes(references)) return [];
    return compare(
      { old: resolve(old, roots.old), next: resolve(next, roots.next), path, seen: seen + references },
      roots,
    );
  }
  const changesDefault = 'default' in old && !isDeepStrictEqual(old.default, next.default);
  const breaks = listAlternatives(old).flatMap((oldAlternative) => {
    const attempts = listAlternatives(next).map((nextAlternative) => {
      const alternatives = { ...pair, old: oldAlternative, next: nextAlternative };
      const isReference = '$ref' in oldAlternative || '$ref' in nextAlternative;
      return isReference ? compare(alternatives, roots) : compareAlternatives(alternatives, roots);
    });
    // The closest alternative gives the most useful message.
    const score = (found: readonly string[]) => found.length + (found.some(isOtherAlternative) ? 1_000 : 0);
    return attempts.toSorted((a, b) => score(a) - score(b))[0] ?? [];
  });
  return changesDefault ? [`${path}: the default changed`, ...breaks] : breaks;
};

const isOtherAlternative = (reason: string): boolean => reason.includes(': no longer accepts');

const resolve = ({ $ref, ...rest }: JsonSchema, root: JsonSchema): JsonSchema =>
  $ref === undefined ? rest : { ...($ref === '#' ? root : root.$defs?.[$ref.replace('#/$defs/', '')]), ...rest };

const listAlternatives = ({ anyOf, oneOf, ...rest }: JsonSchema): readonly JsonSchema[] => {
  const union = anyOf ?? oneOf;
  if (union !== undefined) return union.flatMap(listAlternatives);
  if (Array.isArray(rest.type)) return rest.type.map((type) => ({ ...rest, type }));
  // A union of literals accepts the same values as an enum.
  const { enum: values, ...single } = rest;
  return values?.map((value) => ({ ...single, const: value })) ?? [rest];
};

const compareAlternatives = (pair: Pair, roots: Roots): string[] => {
  const { old, next, path } = pair;
  const acceptsType = [undefined, old.type, old.type === 'integer' && 'number'].includes(next.type);
  if (!acceptsType || ('const' in next && old.const !== next.const))
    return [`${path}: no longer accepts ${'const' in old ? JSON.stringify(old.const) : (old.type ?? 'any value')}`];
  const descend = (suffix: string, oldPart: unknown, nextPart: unknown): string[] => {
    if (oldPart === false || nextPart === undefined) return [];
    if (nextPart === false) return [`${path}${suffix}: is no longer allowed`];
    return compare(
      { ...pair, path: path + suffix, old: (oldPart ?? {}) as JsonSchema, next: nextPart as JsonSchema },
      roots,
    );
  };
  const tuple = (old.prefixItems ?? []) as readonly unknown[];
  const nextTuple = (next.prefixItems ?? []) as readonly unknown[];
  return [
    ...Object.keys(next).flatMap((keyword) =>
      isStricter(keyword, pair) ? [`${path}: ${keyword} changed to ${JSON.stringify(next[keyword])}`] : [],
    ),
    ...Object.entries(SUBSCHEMAS).flatMap(([keyword, suffix]) => descend(suffix, old[keyword], next[keyword])),
    ...tuple.flatMap((item, index) => descend(`[${index}]`, item, nextTuple[index] ?? false)),
    ...Object.entries(old.properties ?? {}).flatMap(([name, field]) =>
      next.properties?.[name] === undefined
        ? [`${path}.${name}: was removed`]
        : descend(`.${name}`, field, next.properties[name]),
    ),
    ...(next.required ?? []).flatMap((name) =>
      old.required?.includes(name) ? [] : [`${path}.${name}: became required`],
    ),
  ];
};

/** Any change of a keyword that is not a bound, such as a pattern, counts as stricter. */
const isStricter = (keyword: string, { old, next }: Pair): boolean => {
  if (COMPARED_SEPARATELY.includes(keyword) || keyword in SUBSCHEMAS) return false;
  if (LOWER_BOUNDS.includes(keyword)) return Number(next[keyword]) > Number(old[keyword] ?? -Infinity);
  if (UPPER_BOUNDS.includes(keyword)) return Number(next[keyword]) < Number(old[keyword] ?? Infinity);
  return !isDeepStrictEqual(old[keyword], next[keyword]);
};
