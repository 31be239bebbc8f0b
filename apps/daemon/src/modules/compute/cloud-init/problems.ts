/** The result type of the cloud-init checks, and a YAML parser that reads documents as cloud-init does. */
import type { Warning } from '@quorate/core/api/warnings';
import { parseDocument } from 'yaml';

/** A problem in the input. A fatal problem rejects the request, unless the request has `allowInvalid`. */
export type Problem = Warning & { readonly isFatal?: boolean };
export type Mapping = Readonly<Record<string, unknown>>;

/** Returns the value if it is a YAML mapping, and null otherwise. */
export const asMapping = (value: unknown): Mapping | null =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Mapping) : null;

/**
 * Parses YAML 1.1 and allows duplicate keys, like PyYAML. `error` has the position of the first error, but not the
 * parser's message, which may quote secrets.
 */
export const parseYaml = (text: string): { readonly value: unknown; readonly error: string | null } => {
  const document = parseDocument(text, { version: '1.1', uniqueKeys: false, logLevel: 'error' });
  // PyYAML rejects unknown tags, such as an unquoted value that starts with "!".
  const [first] = [...document.errors, ...document.warnings.filter(({ code }) => code === 'TAG_RESOLVE_FAILED')];
  if (first !== undefined) {
    const { line = 1, col = 1 } = first.linePos?.[0] ?? {};
    return { value: null, error: `is not valid YAML (${first.code} in line ${line}, column ${col})` };
  }
  try {
    return { value: document.toJS(), error: null };
  } catch {
    return { value: null, error: 'has an undefined YAML alias, or too many aliases' };
  }
};
