/** The output formats that `--output` selects. */

/** The values that `--output` accepts. */
export const OUTPUT_FORMATS = ['text', 'wide', 'json', 'yaml'] as const;
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];
export type OutputOptions = { readonly json?: boolean; readonly output?: OutputFormat };

/** Returns the selected format. `--json` wins over `--output`. */
export const getOutputFormat = ({ json, output = 'text' }: OutputOptions): OutputFormat => (json ? 'json' : output);

/**
 * Returns a function that serializes a result as one YAML document. Each document starts with `---`, so the output of a
 * watch is a valid YAML stream. Strings such as "no" are quoted, because YAML 1.1 parsers read them as booleans.
 */
export const loadYamlSerializer = async (): Promise<(value: unknown) => string> => {
  const { stringify } = await import('yaml');
  return (value) =>
    stringify(value, { directives: true, compat: 'yaml-1.1', aliasDuplicateObjects: false, lineWidth: 0 });
};
