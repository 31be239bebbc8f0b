import { z } from 'zod';
import { listProcedures } from '../platform/rpc/introspect';
import { appRouter } from './router';

/** Names of the input fields that a schema marks as secret (`.meta({ secret: true })`), by procedure. */
export const secretFieldsByProcedure = (): ReadonlyMap<string, ReadonlySet<string>> =>
  new Map(listProcedures(appRouter).map(({ procedure, inputs }) => [procedure, new Set(inputs.flatMap(secretsIn))]));

/** In a schema, and in the objects within. */
const secretsIn = (schema: unknown): string[] => {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable || schema instanceof z.ZodDefault)
    return secretsIn(schema.unwrap());
  if (schema instanceof z.ZodArray) return secretsIn(schema.element);
  if (!(schema instanceof z.ZodObject)) return [];
  return Object.entries(schema.shape as Record<string, unknown>).flatMap(([name, field]) =>
    isMarked(field) ? [name] : secretsIn(field),
  );
};

const isMarked = (field: unknown): boolean => {
  if (!(field instanceof z.ZodType)) return false;
  if (field.meta()?.secret === true) return true;
  return field instanceof z.ZodOptional || field instanceof z.ZodNullable || field instanceof z.ZodDefault
    ? isMarked(field.unwrap())
    : false;
};
