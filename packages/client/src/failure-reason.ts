/** The reason for a connection that has died silently. The replica is not at fault, so the client does not fail over. */
export const STALLED = 'stalled';

/** Maps the reason codes in `data.reason` and in the endpoint list to text for error messages. */
const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  ['left', 'the client switched to another replica'],
  ['no connection', 'connection failed'],
  ['connection lost', 'connection lost'],
  [STALLED, 'connection stalled'],
  ['ended', 'connection closed'],
  ['reset', 'connection reset'],
  ['refused', 'connection refused'],
  ['timeout', 'connection timed out'],
  ['dns', 'hostname not found'],
  ['no-route', 'no route to host'],
  ['no-socket', 'socket not found'],
  ['tls', 'TLS handshake failed'],
  [
    'untrusted-certificate',
    'its TLS certificate is not signed by a trusted CA; set NODE_EXTRA_CA_CERTS to the file with the CA certificate',
  ],
  ['expired-certificate', 'its TLS certificate has expired or is not valid yet'],
  ['misnamed-certificate', 'its TLS certificate does not match the hostname'],
  ['not-http', 'invalid HTTP response'],
  ['no quorum', 'no quorum'],
  ['STARTING', 'replica is starting'],
  ['STOPPING', 'replica is stopping'],
]);

/** Describes why a replica could not be used. Returns "no response" for a reason that has no description. */
export const describeReason = (reason: string | undefined): string => {
  if (reason?.startsWith('status ')) return `HTTP ${reason}`;
  return DESCRIPTIONS.get(reason ?? '') ?? 'no response';
};

/** The error codes of Node.js that occur only before a request is sent. */
const REASONS_BY_CODE: ReadonlyMap<unknown, string> = new Map([
  ['ECONNREFUSED', 'refused'],
  ['ENOTFOUND', 'dns'],
  ['EAI_AGAIN', 'dns'],
  ['ERR_SSL_WRONG_VERSION_NUMBER', 'tls'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'untrusted-certificate'],
  ['SELF_SIGNED_CERT_IN_CHAIN', 'untrusted-certificate'],
  ['UNABLE_TO_GET_ISSUER_CERT', 'untrusted-certificate'],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', 'untrusted-certificate'],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'untrusted-certificate'],
  ['CERT_SIGNATURE_FAILURE', 'untrusted-certificate'],
  ['CERT_HAS_EXPIRED', 'expired-certificate'],
  ['CERT_NOT_YET_VALID', 'expired-certificate'],
  ['ERR_TLS_CERT_ALTNAME_INVALID', 'misnamed-certificate'],
]);

/** The reasons which mean that the request was never sent. */
export const NEVER_SENT_REASONS: ReadonlySet<unknown> = new Set([...REASONS_BY_CODE.values(), 'no-route', 'no-socket']);

/**
 * Returns the reason code for an error of `fetch`. Node.js names the failure in the error's `cause`. The result is
 * "no connection" in a browser, which hides the cause, and for every failure that can occur after the request was sent.
 */
export const classifyFetchError = (error: unknown): string => {
  // `instanceof` is avoided, because test runners and sandboxes have their own `Error` class.
  const code = (error as { readonly cause?: { readonly code?: unknown } } | null)?.cause?.code;
  return REASONS_BY_CODE.get(code) ?? 'no connection';
};
