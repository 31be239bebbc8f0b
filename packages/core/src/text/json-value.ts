/**
 * A schema for any JSON value. It replaces `z.json()`, which copies the value and prevents any schema that contains it
 * from being compiled.
 */
import * as z from 'zod';

export type Json = z.core.util.JSONType;

/** Checks the value recursively. The caller must already have limited the nesting depth. */
const isJson = (value: unknown): boolean => {
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
  if (value === null) return true;
  if (Array.isArray(value)) return value.findIndex((item) => !isJson(item)) === -1;
  const prototype: unknown = Object.getPrototypeOf(value);
  return (prototype === Object.prototype || prototype === null) && Object.values(value).every(isJson);
};

/**
 * Accepts any JSON value without copying it. The generators of API documents and types recognize this schema by its
 * title.
 */
export const JsonSchema = z.unknown().refine(isJson, 'must be a JSON value').meta({ title: 'Json' }) as z.ZodType<
  Json,
  Json
>;
