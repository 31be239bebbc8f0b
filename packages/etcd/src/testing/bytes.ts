/** Encodes a string as UTF-8, for use as an etcd value. */
export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
/** Decodes a UTF-8 etcd value. */
export const text = (value: Uint8Array): string => new TextDecoder().decode(value);
