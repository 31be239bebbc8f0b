/**
 * Parses tRPC responses. This module deliberately avoids zod, because it is part of the dashboard's initial bundle, of
 * which zod would make up a fifth. A value that does not have the expected shape yields null, never a partial result.
 */

import type { Problem } from '@quorate/core/errors/problem';
import { stepsOf } from '@quorate/core/steps/advice';
import type { Step } from '@quorate/core/steps/step-schema';
import type { KnownReplica } from './endpoints';

type Fields = Readonly<Record<string, unknown>>;

/** Extracts the output from `{ result: { data } }`, or returns null. */
export const readResult = (body: unknown): { readonly data: unknown } | null => {
  const result = asObject(asObject(body)?.result);
  return result === null ? null : { data: result.data };
};

/** Extracts the problem document from `{ error: { data: { problem } } }` or from the body itself, or returns null. */
export const readErrorBody = (body: unknown): Problem | null => {
  const fields = asObject(body);
  return readErrorShape(fields?.error) ?? readProblem(fields);
};

/** Extracts the problem document from a tRPC error shape, as event streams send it, or returns null. */
export const readErrorShape = (shape: unknown): Problem | null =>
  readProblem(asObject(asObject(asObject(shape)?.data)?.problem));

/**
 * Extracts the cluster's replicas from a cluster status or a session response. `self` is the responding replica.
 * Returns null for any other response.
 */
export const readReplicas = (
  output: unknown,
): { readonly self: string; readonly replicas: readonly KnownReplica[] } | null => {
  const fields = asObject(output);
  if (fields === null) return null;
  const servedBy = asObject(fields.servedBy)?.name;
  // For a caller with the member role, the cluster status has an empty `members` list and lists `replicas` instead.
  if (typeof servedBy === 'string' && Array.isArray(fields.members) && fields.replicas === undefined)
    return { self: servedBy, replicas: fields.members.flatMap(readReplica) };
  if (!Array.isArray(fields.replicas)) return null;
  const self = fields.replicas.map(asObject).find((replica) => replica?.isSelf === true)?.name;
  return typeof self === 'string' ? { self, replicas: fields.replicas.flatMap(readReplica) } : null;
};

const readReplica = (value: unknown): readonly KnownReplica[] => {
  const { name, publicUrl } = asObject(value) ?? {};
  if (typeof name !== 'string' || name === '') return [];
  return [{ name, publicUrl: typeof publicUrl === 'string' ? publicUrl : null }];
};

const readProblem = (fields: Fields | null): Problem | null => {
  if (fields === null) return null;
  const { type, title, status, code, detail, hint, requestId, data } = fields;
  if (typeof type !== 'string' || typeof title !== 'string' || typeof status !== 'number') return null;
  if (
    typeof code !== 'string' ||
    typeof detail !== 'string' ||
    typeof hint !== 'string' ||
    typeof requestId !== 'string'
  )
    return null;
  const steps = Array.isArray(fields.steps) ? fields.steps.filter(isStep) : [];
  return { type, title, status, code, detail, hint, ...stepsOf({ steps }), requestId, data: { ...asObject(data) } };
};

const asObject = (value: unknown): Fields | null =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : null;

const isStep = (value: unknown): value is Step => {
  const { action, target, command } = { ...asObject(value) };
  return typeof action === 'string' && typeof command === 'string' && (target === null || typeof target === 'string');
};
