import * as z from 'zod';
import { listProcedures } from '../platform/rpc/introspect';
import { appRouter } from './router';

/**
 * Returns the names of each procedure's input fields that are marked with `.meta({ secret: true })`. The audit log
 * redacts these fields.
 */
export const secretFieldsByProcedure = (): ReadonlyMap<string, ReadonlySet<string>> =>
  new Map(
    listProcedures(appRouter).map(({ procedure, inputs }) => [procedure, new Set(inputs.flatMap(findSecretFields))]),
  );

/** Returns the names of the secret fields in a schema, including those in nested objects and arrays. */
const findSecretFields = (schema: unknown): string[] => {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable || schema instanceof z.ZodDefault)
    return findSecretFields(schema.unwrap());
  if (schema instanceof z.ZodPrefault) return findSecretFields(schema.unwrap());
  if (schema instanceof z.ZodArray) return findSecretFields(schema.element);
  if (!(schema instanceof z.ZodObject)) return [];
  return Object.entries(schema.shape as Record<string, unknown>).flatMap(([name, field]) =>
    isMarkedSecret(field) ? [name] : findSecretFields(field),
  );
};

const isMarkedSecret = (field: unknown): boolean => {
  if (!(field instanceof z.ZodType)) return false;
  if (field.meta()?.secret === true) return true;
  return field instanceof z.ZodOptional || field instanceof z.ZodNullable || field instanceof z.ZodDefault
    ? isMarkedSecret(field.unwrap())
    : false;
};
