/** Derives command-line options from the top-level fields of a spec, for the generic `create` and `set` commands. */
import { Option } from 'commander';
import * as z from 'zod';
import { shellQuote } from '../view/browse';
import { toKebabCase } from './command';

type JsonSchema = z.core.JSONSchema.JSONSchema;

/** A field of a spec, and the option that sets it. */
export type SpecField = {
  readonly name: string;
  readonly flag: string;
  /** `json` stands for every type that is not a scalar. */
  readonly type: 'string' | 'number' | 'boolean' | 'json';
  readonly isNullable: boolean;
  readonly isRequired: boolean;
  readonly schema: JsonSchema;
};

/** The global options and those of every `create` and `set`. A field with such a name gets `--spec-NAME`. */
const RESERVED_OPTIONS =
  /^(output|json|endpoint|token|token-file|socket|ca-file|ca-fingerprint|project|context|version|help|yes|label|description|unset)$/;
const TYPES: Readonly<Record<string, SpecField['type']>> = {
  string: 'string',
  number: 'number',
  integer: 'number',
  boolean: 'boolean',
};
const PLACEHOLDERS = { string: 'value', number: 'n', json: 'json' } as const;

export const listSpecFields = (requestSchema: z.ZodType): SpecField[] => {
  const spec = z.toJSONSchema(requestSchema, { io: 'input', unrepresentable: 'any' }).properties?.spec as JsonSchema;
  return Object.entries((spec.properties ?? {}) as Record<string, JsonSchema>).map(([name, field]) => {
    const variants = field.anyOf ?? [field];
    const types = variants.flatMap(({ type }) => type ?? 'any');
    const [type = '', ...others] = types.filter((candidate) => candidate !== 'null');
    const word = toKebabCase(name);
    return {
      name,
      flag: RESERVED_OPTIONS.test(word) ? `spec-${word}` : word,
      type: (others.length === 0 && TYPES[type]) || 'json',
      isNullable: types.includes('null'),
      isRequired: spec.required?.includes(name) ?? false,
      schema: { ...variants[0], ...field },
    };
  });
};

/** Returns the option of a field. A boolean gets `--NAME` and `--no-NAME`. */
export const createSpecOptions = (field: SpecField, isNew = false): Option[] => {
  const { name, flag, type, isNullable, schema } = field;
  const description = `${schema.description ?? `value of spec.${name}`}${isNew ? describeOmission(field) : ''}`;
  if (type === 'boolean')
    return [new Option(`--${flag}`, description), new Option(`--no-${flag}`, `the opposite of --${flag}`)];
  const none = isNullable ? ['none'] : [];
  const option = new Option(
    `--${flag} <${PLACEHOLDERS[type]}>`,
    isNullable ? `${description} ("none" sets null)` : description,
  );
  return [schema.enum === undefined ? option : option.choices([...schema.enum.map(String), ...none])];
};

const describeOmission = ({ isRequired, schema }: SpecField): string => {
  if (isRequired) return ' (required)';
  return schema.default === undefined ? '' : ` (default: ${JSON.stringify(schema.default)})`;
};

/** Returns the fields that the parsed options set. Invalid text is passed on, so that the spec's schema rejects it. */
export const parseSpecOptions = (fields: readonly SpecField[], options: Readonly<Record<string, unknown>>) =>
  Object.fromEntries(
    fields.flatMap((field) => {
      const value = options[new Option(`--${field.flag}`).attributeName()];
      if (value === undefined) return [];
      return [[field.name, typeof value === 'string' ? parseValue(field, value) : value] as const];
    }),
  );

const parseValue = ({ type, isNullable }: SpecField, text: string): unknown => {
  if (isNullable && text === 'none') return null;
  try {
    return type === 'string' ? text : JSON.parse(text);
  } catch {
    return text;
  }
};

/** Returns one option with its value for each field of `spec` that is in `fields`, for the examples in the help. */
export const formatSpecOptions = (fields: readonly SpecField[], spec: object): string[] =>
  fields.flatMap(({ name, flag, type }) => {
    const value: unknown = Reflect.get(spec, name);
    if (value === undefined) return [];
    if (type === 'boolean') return value ? `--${flag}` : `--no-${flag}`;
    const text = type === 'json' ? JSON.stringify(value) : String(value);
    return `--${flag} ${value === null ? 'none' : shellQuote(text)}`;
  });
