// Classifies connection errors, so that callers can report a specific reason.

/** The reason why a connection failed. `not-http` means that the server responded with another protocol. */
export type SocketFailure =
  'refused' | 'timeout' | 'dns' | 'no-route' | 'no-socket' | 'tls' | 'not-http' | 'reset' | 'other';

const FAILURE_BY_CODE: Readonly<Record<string, SocketFailure>> = {
  ECONNREFUSED: 'refused',
  ETIMEDOUT: 'timeout',
  ENOTFOUND: 'dns',
  EAI_AGAIN: 'dns',
  EHOSTUNREACH: 'no-route',
  ENETUNREACH: 'no-route',
  ENOENT: 'no-socket',
  EACCES: 'no-socket',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  EPROTO: 'tls',
};
/**
 * Matches the error codes of OpenSSL and of Node.js certificate checks, such as ERR_SSL_*, CERT_HAS_EXPIRED and
 * SELF_SIGNED_CERT_IN_CHAIN.
 */
const TLS_CODE = /^ERR_(SSL|TLS)_|CERT|SIGNATURE/;

/**
 * Classifies an error from a TCP, TLS or HTTP connection. An abort is classified as `timeout`, so callers must check
 * their own signal first.
 */
export const classifySocketError = (error: unknown): SocketFailure => {
  if (!(error instanceof Error)) return 'other';
  if (error.name === 'AbortError' || error.name === 'TimeoutError') return 'timeout';
  const code = 'code' in error ? String(error.code) : '';
  if (code.startsWith('HPE_')) return 'not-http';
  return FAILURE_BY_CODE[code] ?? (TLS_CODE.test(code) ? 'tls' : 'other');
};
