/** Validates a form's values with the schema of the API request that the form sends. */
import { describeIssue } from '@quorate/core/text/validation';
import { type FieldPath, type FieldValues, get } from 'react-hook-form';
import type * as z from 'zod';
import { capitalizeSentence } from '../../lib/format';

/** The name under which an error is reported if the error belongs to no field. */
export const FORM_ERROR = 'form';

/** A message for each field, by the field's path. Null or undefined means that the field has no message. */
export type FieldMessages<Values extends FieldValues> = Partial<Record<FieldPath<Values>, string | null>>;

export type FormRules<Values extends FieldValues, Input, Schema extends z.ZodType = z.ZodType> = {
  /** The API's input schema from `@quorate/core`. */
  readonly schema: Schema;
  /** Builds the request from the form's values. It must not throw, even if the values are invalid. */
  readonly toInput: (values: Values) => Input;
  /**
   * Maps paths in the request to form fields, where the two differ: `{ memory: 'memoryMib' }`. Both a path and the name
   * of a field can omit the prefix `metadata` or `spec` of a resource.
   */
  readonly fields?: Readonly<Record<string, FieldPath<NoInfer<Values>>>>;
  /** Replaces the schema's messages for a field, for example because the field uses a different unit. */
  readonly messages?: FieldMessages<NoInfer<Values>>;
  /** Checks what the schema cannot see, such as a repeated password. These errors take precedence. */
  readonly check?: (values: Values) => FieldMessages<NoInfer<Values>>;
};

export type FormResult<Input> =
  | { readonly ok: true; readonly input: Input }
  | { readonly ok: false; readonly errors: Readonly<Record<string, string>> };

/**
 * Builds the request from a form's values and validates it.
 *
 * @returns The request as `toInput` built it, or one sentence for each invalid field. The schema's output is not used,
 *   because the API expects the input before transformation (for example, "15m" and not 900000).
 */
export const readForm = <Values extends FieldValues, Input>(
  rules: FormRules<Values, Input>,
  values: Values,
): FormResult<Input> => {
  const errors: Record<string, string> = {};
  for (const [field, message] of Object.entries(rules.check?.(values) ?? {})) {
    if (typeof message === 'string') errors[field] = message;
  }
  const input = rules.toInput(values);
  let formError: string | undefined;
  for (const issue of rules.schema.safeParse(input).error?.issues ?? []) {
    const path = issue.path.map(String);
    const field = findField(path, values, rules.fields ?? {});
    if (field === null)
      formError ??= toSentence(`The request is not valid: ${describeIssue(path.join('.'), issue.message)}`);
    else errors[field] ??= rules.messages?.[field] ?? describeFieldIssue(issue.message, get(values, field));
  }
  // An error without a field is usually a consequence of a field's error, so it is reported only on its own.
  if (formError !== undefined && Object.keys(errors).length === 0) errors[FORM_ERROR] = formError;
  return Object.keys(errors).length === 0 ? { ok: true, input } : { ok: false, errors };
};

/** Finds the field that holds the value at this path of the request, or that holds a list containing the value. */
const findField = <Values extends FieldValues>(
  path: readonly string[],
  values: Values,
  fields: Readonly<Record<string, FieldPath<Values>>>,
): FieldPath<Values> | null => {
  const prefixes = path.map((_, index) => path.slice(0, index + 1).join('.'));
  const mapped = prefixes.map((prefix) => fields[prefix]).findLast((field) => field !== undefined);
  const field = mapped ?? prefixes.find((prefix) => isFieldValue(get(values, prefix)));
  if (field !== undefined) return field as FieldPath<Values>;
  return path[0] === 'metadata' || path[0] === 'spec' ? findField(path.slice(1), values, fields) : null;
};

const isFieldValue = (value: unknown): boolean =>
  Array.isArray(value)
    ? value.every((item) => typeof item === 'string')
    : typeof value === 'string' || typeof value === 'boolean';

const describeFieldIssue = (message: string, value: unknown): string => {
  if (typeof value === 'string' && value.trim() === '') return 'This field is required.';
  if (message.startsWith('must match the pattern')) return 'The value has an invalid format.';
  return toSentence(describeIssue('', message).replace(/^the input /, 'the value '));
};

const toSentence = (text: string): string => `${capitalizeSentence(text).replace(/\.$/, '')}.`;

/** Parses a number field. An empty field gives NaN, which schemas reject, where `Number` would give 0. */
export const toNumber = (text: string): number => (text.trim() === '' ? Number.NaN : Number(text));

/** Trims an optional text field. An empty field gives undefined, which leaves the property out of the request. */
export const toOptional = (text: string): string | undefined => text.trim() || undefined;

/** Splits a text field into the items that are separated by commas or white space. */
export const toList = (text: string): string[] => text.split(/[\s,]+/).filter((item) => item !== '');

/**
 * Keeps the properties of a request whose fields the user has changed.
 *
 * @param dirtyFields - `formState.dirtyFields` of the form.
 * @param fields - Maps properties of the request to form fields, where the two differ.
 */
export const pickDirty = <Input extends object>(
  input: Input,
  dirtyFields: Readonly<Record<string, unknown>>,
  fields: Readonly<Record<string, string>> = {},
): Partial<Input> =>
  Object.fromEntries(
    Object.entries(input).filter(([key]) => isDirty(dirtyFields[fields[key] ?? key])),
  ) as Partial<Input>;

/** The entry of a list or an object in `dirtyFields` has the same shape as the value, with a flag for each field. */
const isDirty = (entry: unknown): boolean =>
  typeof entry === 'object' && entry !== null ? Object.values(entry).some(isDirty) : entry === true;
