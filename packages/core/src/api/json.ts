/** Any value that JSON can hold. Not zod's own schema for it: that copies the value, and none that has it within can be compiled. */
import { z } from 'zod';

export type Json = z.core.util.JSONType;

/** By recursion: whoever calls has bounded the depth. */
const isJson = (value: unknown): boolean => {
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
  if (value === null) return true;
  if (Array.isArray(value)) return value.findIndex((item) => !isJson(item)) === -1;
  const prototype: unknown = Object.getPrototypeOf(value);
  return (prototype === Object.prototype || prototype === null) && Object.values(value).every(isJson);
};

/** The value passes as it is. Generated documents and types know it by its title. */
export const JsonSchema = z.unknown().refine(isJson, 'must be a JSON value').meta({ title: 'Json' }) as z.ZodType<
  Json,
  Json
>;
