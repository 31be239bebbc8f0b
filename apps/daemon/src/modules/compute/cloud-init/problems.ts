/** The result type of the cloud-init checks, and the problems that any YAML document can have. */
import type { Warning } from '@quorate/core/api/warnings';
import type { YamlError } from './yaml-tokens';

/** A problem in the input. A fatal problem rejects the request, unless the request has `allowInvalid`. */
export type Problem = Warning & { readonly isFatal?: boolean };
export type Mapping = Readonly<Record<string, unknown>>;

/** Returns the value if it is a YAML mapping or a JSON object, and null otherwise. */
export const asMapping = (value: unknown): Mapping | null =>
  Object.prototype.toString.call(value) === '[object Object]' ? (value as Mapping) : null;

/** Returns the items of a list, or no items for any other value. */
export const asList = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

/** Converts a scalar to text. A collection becomes an empty string. */
export const asText = (value: unknown): string => (typeof value === 'object' || value === undefined ? '' : `${value}`);

/** Returns the predicate of a sentence about a document. It has a line number, but never quotes the document. */
export const describeYamlError = ({ message, line, isCertain }: YamlError): string =>
  isCertain ? `is not valid YAML: line ${line} has ${message}` : `was not checked, because line ${line} has ${message}`;
