/** Maps the reason codes in `data.reason` and in the endpoint list to text for error messages. */
const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  ['left', 'the client switched to another replica'],
  ['no connection', 'connection failed'],
  ['connection lost', 'connection lost'],
  ['ended', 'connection closed'],
  ['reset', 'connection reset'],
  ['refused', 'connection refused'],
  ['timeout', 'connection timed out'],
  ['dns', 'hostname not found'],
  ['no-route', 'no route to host'],
  ['no-socket', 'socket not found'],
  ['tls', 'TLS handshake failed'],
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
