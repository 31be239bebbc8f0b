/**
 * Reads what comes over the wire in tRPC's form. By hand and not by zod, on purpose: this is part of the first load of the page, of which zod would be a
 * fifth. What is not of the expected form is null, never half of something.
 */
import type { Problem } from '@quorate/core/errors/problem';
import type { KnownReplica } from './endpoints';

type Fields = Readonly<Record<string, unknown>>;

/** The output in `{ result: { data } }`. */
export const readResult = (body: unknown): { readonly data: unknown } | null => {
  const result = fieldsOf(fieldsOf(body)?.result);
  return result === null ? null : { data: result.data };
};

/** The problem document in `{ error: { data: { problem } } }`, or as the body itself. */
export const readRefusal = (body: unknown): Problem | null => {
  const fields = fieldsOf(body);
  return readShape(fields?.error) ?? readProblem(fields);
};

/** The problem document in an error shape, as event streams send it. */
export const readShape = (shape: unknown): Problem | null =>
  readProblem(fieldsOf(fieldsOf(fieldsOf(shape)?.data)?.problem));

/** What an answer tells about the replicas of the cluster: its status and every session answer do; null for all others. */
export const readReplicas = (
  answer: unknown,
): { readonly self: string; readonly replicas: readonly KnownReplica[] } | null => {
  const fields = fieldsOf(answer);
  if (fields === null) return null;
  const servedBy = fieldsOf(fields.servedBy)?.name;
  if (typeof servedBy === 'string' && Array.isArray(fields.members))
    return { self: servedBy, replicas: fields.members.flatMap(readReplica) };
  if (!Array.isArray(fields.replicas)) return null;
  const self = fields.replicas.map(fieldsOf).find((replica) => replica?.isSelf === true)?.name;
  return typeof self === 'string' ? { self, replicas: fields.replicas.flatMap(readReplica) } : null;
};

/** The text as JSON; undefined when it is none. */
export const readJson = (text: string): unknown => {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
};

const readReplica = (value: unknown): readonly KnownReplica[] => {
  const { name, publicUrl } = fieldsOf(value) ?? {};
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
  return { type, title, status, code, detail, hint, requestId, data: { ...fieldsOf(data) } };
};

const fieldsOf = (value: unknown): Fields | null =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : null;
