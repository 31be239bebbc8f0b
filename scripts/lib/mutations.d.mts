/** The mutations by name. `file` and `test` are relative to the repository. */
export const mutations: Readonly<
  Record<
    string,
    { readonly file: string; readonly original: string; readonly replacement: string; readonly test: string }
  >
>;

/**
 * Returns the source of a file with the mutation applied, or unchanged if the mutation is for another file.
 *
 * @throws Error if the name is unknown, or if the mutation's file does not contain the original text exactly once.
 */
export function applyMutation(name: string, absolutePath: string, source: string): string;
