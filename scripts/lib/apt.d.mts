/** Writes an apt configuration that keeps every read and write inside `dir`, and returns its path. */
export function writePrivateState(options: {
  readonly dir: string;
  readonly mirror: string;
  readonly suite: string;
  readonly keyring: string;
}): string;
