const FINGERPRINT = /^sha256:[0-9a-f]{64}$/;

/** The format of a CA fingerprint, for error messages. */
export const FINGERPRINT_RULE =
  'must be "sha256:" followed by 64 lowercase hex digits, as shown by "quorated ca fingerprint"';

/** Returns true if the text is "sha256:" followed by 64 lowercase hex digits, the SHA-256 hash of a DER certificate. */
export const isFingerprint = (text: string): boolean => FINGERPRINT.test(text);
