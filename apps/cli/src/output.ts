/** The output formats that `--output` selects. */
import { stringify } from 'yaml';

/** The values that `--output` accepts. */
export const OUTPUT_FORMATS = ['text', 'wide', 'json', 'yaml'] as const;
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];
export type OutputOptions = { readonly json?: boolean; readonly output?: OutputFormat };

/** Returns the selected format. `--json` wins over `--output`. */
export const getOutputFormat = ({ json, output = 'text' }: OutputOptions): OutputFormat => (json ? 'json' : output);

/**
 * Serializes a result as one line of JSON, or as one YAML document. Each YAML document starts with `---`, so the output
 * of a watch is a valid YAML stream. Strings such as "no" are quoted, because YAML 1.1 parsers read them as booleans.
 */
export const serialize = (format: OutputFormat, value: unknown): string =>
  format === 'yaml'
    ? stringify(value, { directives: true, compat: 'yaml-1.1', aliasDuplicateObjects: false, lineWidth: 0 })
    : `${JSON.stringify(value)}\n`;
