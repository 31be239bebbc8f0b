import type { SigningKey } from './signing-key.mjs';

/** Creates a signed repository with the suite `stable` and the component `main` in `dir`, which must not exist. */
export function buildAptRepository(options: {
  readonly debs: readonly string[];
  readonly dir: string;
  readonly key: SigningKey;
}): Promise<void>;
