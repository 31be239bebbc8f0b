// Removes secrets from values before they are logged or shown in diagnostics.

import { AppError } from '@quorate/core/errors/app-error';
import { SECRET_PATTERN } from '@quorate/core/text/redact-text';

/**
 * Field names whose values are never logged. A name also matches as a suffix (`apiToken`, `ca_key_pem`), but not as a
 * prefix (`tokenId`).
 */
const SECRET_NAMES = [
  'token',
  'plaintext',
  'keypem',
  'clusterkey',
  'password',
  'secret',
  'credential',
  'authorization',
];
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----/;
const REDACTED = '[redacted]';
const MAX_DEPTH = 8;

/** Replaces everything in a text that looks like a token, an invitation or a private key. */
export const redactSecretsInText = (text: string): string => text.replaceAll(SECRET_PATTERN, REDACTED);

/**
 * Returns a copy of a value that is safe to log. Secrets are replaced, errors are serialized with their causes, and
 * bigints become strings. The depth is limited, which also handles circular references.
 */
export const redact = (value: unknown, depth = 0): unknown => {
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'string') return PRIVATE_KEY.test(value) ? REDACTED : value;
  if (typeof value !== 'object' || value === null) return value;
  if (depth >= MAX_DEPTH) return '[too deep]';
  if (value instanceof Error) return serializeError(value, depth);
  if (value instanceof Date || value instanceof URL) return value;
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (Array.isArray(value)) return value.map((item) => redact(item, depth + 1));
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, isSecretName(key) ? REDACTED : redact(item, depth + 1)]),
  );
};

const isSecretName = (key: string): boolean => {
  const normalized = key.replaceAll(/[-_]/g, '').toLowerCase();
  return SECRET_NAMES.some((name) => normalized.endsWith(name));
};

const serializeError = (error: Error, depth: number): Record<string, unknown> => ({
  type: error.name,
  message: redact(error.message),
  // The code is always a string, because log stores reject a field that has different types.
  ...('code' in error ? { code: String(error.code) } : {}),
  ...(error instanceof AppError && Object.keys(error.data).length > 0 ? { data: redact(error.data, depth + 1) } : {}),
  // Only the innermost error's stack is logged, because it shows where the failure happened.
  ...(error.cause === undefined || error.cause === null
    ? { stack: redact(error.stack) }
    : { cause: redact(error.cause, depth + 1) }),
});
