/** The output formats that `--output` selects. */

/** The values that `--output` accepts. */
export const OUTPUT_FORMATS = ['text', 'wide', 'json', 'yaml'] as const;
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];
export type OutputOptions = { readonly json?: boolean; readonly output?: OutputFormat };

/** Returns the selected format. `--json` wins over `--output`. */
export const getOutputFormat = ({ json, output = 'text' }: OutputOptions): OutputFormat => (json ? 'json' : output);
