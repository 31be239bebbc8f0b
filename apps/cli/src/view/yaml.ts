import { stringify } from 'yaml';

/**
 * Serializes a result as one YAML document. Each document starts with `---`, so the output of a watch is a valid YAML
 * stream. Strings such as "no" are quoted, because YAML 1.1 parsers read them as booleans.
 */
export const toYamlDocument = (value: unknown): string =>
  stringify(value, { directives: true, compat: 'yaml-1.1', aliasDuplicateObjects: false, lineWidth: 0 });
