/** An exported secret OpenPGP key, ASCII-armored or binary. */
export type SigningKey = { readonly secretKey: string | Uint8Array; readonly passphrase?: string };

/** Creates a key without a passphrase, for tests. Both of its parts are ASCII-armored. */
export function createTemporaryKey(): Promise<{ readonly secretKey: string; readonly publicKey: string }>;
