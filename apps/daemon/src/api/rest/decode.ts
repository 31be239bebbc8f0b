/**
 * Decodes path and query parameters into the values that a procedure's input schema expects. Only exact forms are
 * accepted, such as "12" for an integer and "true" or "false" for a boolean. Anything else is rejected with the
 * parameter's name. The schemas themselves are not changed to coerce values.
 */
import { AppError } from '@quorate/core/errors/app-error';
import * as z from 'zod';

type Decode = (text: string) => unknown;
/** The decoder of each parameter, by name. */
export type Decoders = ReadonlyMap<string, Decode>;

const INTEGER = /^-?(0|[1-9]\d{0,15})$/;

/**
 * Creates a decoder for each field of an input schema. The decoder of a field that is not a string, an integer or a
 * boolean rejects every value.
 */
export const createDecoders = (input: z.ZodObject | null): Decoders => {
  if (input === null) return new Map();
  const { properties = {} } = z.toJSONSchema(input, { io: 'input', unrepresentable: 'any' });
  return new Map(
    Object.entries(properties).map(([name, schema]) => [name, createDecoder(name, getSchemaType(schema))]),
  );
};

/**
 * Decodes path or query parameters.
 *
 * @throws AppError `INVALID_INPUT` if a parameter is unknown, repeated or of the wrong type.
 */
export const decodeParams = (raw: Readonly<Record<string, unknown>>, decoders: Decoders): Record<string, unknown> => {
  const entries = Object.entries(raw).map(([name, text]) => {
    const decode = decoders.get(name);
    if (decode === undefined)
      throw new AppError('INVALID_INPUT', { message: `unknown parameter "${sanitizeName(name)}"` });
    if (typeof text !== 'string') throw new AppError('INVALID_INPUT', { message: `${name}: specified more than once` });
    return [name, decode(text)] as const;
  });
  return Object.fromEntries(entries);
};

/**
 * Merges two parts of an input, such as the query and the body.
 *
 * @throws AppError `INVALID_INPUT` if both contain the same field, because the value would be ambiguous.
 */
export const mergeInputs = (
  first: Readonly<Record<string, unknown>>,
  second: Readonly<Record<string, unknown>>,
): Record<string, unknown> => {
  const duplicate = Object.keys(second).find((name) => Object.hasOwn(first, name));
  if (duplicate !== undefined)
    throw new AppError('INVALID_INPUT', { message: `${sanitizeName(duplicate)}: specified more than once` });
  // Spreading defines own properties, whereas assigning "__proto__" would change the object's prototype.
  return { ...first, ...second };
};

const createDecoder = (name: string, type: unknown): Decode => {
  switch (type) {
    case 'string':
      return (text) => text;
    case 'integer':
      return (text) => {
        if (INTEGER.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
        throw new AppError('INVALID_INPUT', { message: `${name}: must be an integer` });
      };
    case 'boolean':
      return (text) => {
        if (text === 'true' || text === 'false') return text === 'true';
        throw new AppError('INVALID_INPUT', { message: `${name}: must be "true" or "false"` });
      };
    default:
      return () => {
        throw new AppError('INVALID_INPUT', { message: `${name}: must be sent in the request body` });
      };
  }
};

const getSchemaType = (schema: z.core.JSONSchema.JSONSchema | boolean): unknown => {
  if (typeof schema === 'boolean') return undefined;
  return schema.anyOf?.every(({ type }) => type === 'string') ? 'string' : schema.type;
};

const sanitizeName = (name: string): string => name.slice(0, 64).replaceAll(/[^\w.-]/g, '?');
