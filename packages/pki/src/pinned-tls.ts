/**
 * Establishes TLS trust in a cluster that the caller knows only by its CA fingerprint. Joining replicas, node agents,
 * the CLI and a replica that adopts another host all use it.
 *
 * `fetchPinnedCa` performs a TLS handshake and looks for the pinned CA in the presented chain. It sends no secrets, so
 * none can reach the wrong host. If the chain does not contain the pinned CA, it asks the server whether that CA was
 * rotated, and this request reveals only the fingerprint. All later requests use `pinnedTlsOptions`, which trusts only
 * the verified CA.
 */

import type { X509Certificate } from 'node:crypto';
import https from 'node:https';
import { isIP } from 'node:net';
import tls from 'node:tls';
import { CA_SUCCESSOR_PATH, CaSuccessorOutputSchema } from '@quorate/core/api/ca-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import { CLOCK_FAIL_MS } from '@quorate/core/join/checks';
import { shellCommand } from '@quorate/core/steps/advice';
import { formatAddress } from '@quorate/core/text/address';
import { formatTime } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { requestJson, type TlsOptions } from '@quorate/kit/http-json';
import { getPeerChain } from '@quorate/kit/peer-chain';
import { classifySocketError, type SocketFailure } from '@quorate/kit/socket-failure';
import { findPathToCa, identifyPeer, isSignedBy, validityAt } from './chain';
import { fingerprintOfDer, fingerprintsEqual, normalizeFingerprint } from './fingerprint';
import { parseOrganizationalUnit } from './names';

/**
 * A client offers this name with ALPN to get a certificate from the cluster CA instead of the ACME certificate. The
 * server never selects it.
 */
export const CLUSTER_CA_PROTOCOL = 'quorate-cluster-ca';
const PINNED_PROTOCOLS = ['http/1.1', CLUSTER_CA_PROTOCOL];
const DEFAULT_TIMEOUT_MS = 5_000;
const TIME_QUERY_TIMEOUT_MS = 2_000;

export type PinRequest = {
  readonly host: string;
  readonly port: number;
  /** The expected CA fingerprint, in any notation that `normalizeFingerprint` accepts. */
  readonly fingerprint: string;
  readonly signal?: AbortSignal;
  /** Default: 5,000. */
  readonly timeoutMs?: number;
  /** Returns the time in Unix milliseconds. Default: `Date.now`. */
  readonly now?: () => number;
};
export type PinnedCa = {
  readonly caCertPem: string;
  /** The duration of the TCP handshake. */
  readonly rttMs: number;
};

/**
 * Fetches the CA certificate from a replica listener and verifies it against the pinned fingerprint. Rejects with the
 * abort reason if the signal aborts.
 *
 * @throws AppError `INVALID_INPUT` if the fingerprint is malformed.
 * @throws AppError `JOIN_UNREACHABLE` if the connection fails. `data.reason` is a SocketFailure or `wrong-port`.
 * @throws AppError `JOIN_FINGERPRINT_MISMATCH`, with `data.expected` and `data.presented`, if the chain does not match.
 * @throws AppError `JOIN_CLOCK_SKEW` if a certificate is expired or not yet valid, or `JOIN_CERTIFICATE_DATES` if that
 *   is the case although both clocks agree.
 */
export const fetchPinnedCa = async (request: PinRequest): Promise<PinnedCa> => {
  const expected = normalizeFingerprint(request.fingerprint);
  request.signal?.throwIfAborted();
  const handshake = await fetchPresentedChain(request);
  const ca = handshake.chain.find((certificate) => fingerprintsEqual(fingerprintOfDer(certificate.raw), expected));
  const leaf = handshake.chain[0];
  if (ca === undefined || leaf === undefined) throw await createCaMismatchError(request, expected, handshake.chain);
  if (!ca.ca || !isSignedBy(ca, ca) || findPathToCa(ca, handshake.chain) === null)
    throw notSignedError(request, expected, leaf);
  // Check the CA first, because its leaves expire no later than it does.
  await assertValidNow([ca, leaf], request);
  const identity = identifyPeer(handshake.chain, ca.toString(), (request.now ?? Date.now)());
  if (identity === null) throw notSignedError(request, expected, leaf);
  // etcd's peer port (2380) has a certificate from the same CA, but is not a replica listener.
  if (identity.kind !== 'server') throw unreachableError(request, 'wrong-port', undefined);
  return { caCertPem: ca.toString(), rttMs: handshake.rttMs };
};

/**
 * Returns the TLS options for requests to the replicas of the cluster with this CA.
 *
 * The host name is not verified, because a replica may be reached through NAT, a load balancer or a name that it does
 * not know. Instead, the certificate must be of the `server` kind, which only replicas get. TLS itself verifies the
 * chain, the validity period and the key usage.
 */
export const pinnedTlsOptions = (
  caCertPem: string,
): Required<Pick<TlsOptions, 'ALPNProtocols' | 'ca' | 'minVersion' | 'checkServerIdentity'>> => ({
  ca: caCertPem,
  ALPNProtocols: PINNED_PROTOCOLS,
  minVersion: 'TLSv1.3',
  checkServerIdentity: (host, certificate) => {
    const unit: unknown = certificate.subject.OU;
    if (typeof unit === 'string' && parseOrganizationalUnit(unit)?.kind === 'server') return undefined;
    return new AppError('JOIN_FINGERPRINT_MISMATCH', {
      message: `${host} presented a cluster certificate that was not issued for a replica listener`,
      data: { host },
    });
  },
});

const fetchPresentedChain = (request: PinRequest): Promise<{ chain: X509Certificate[]; rttMs: number }> => {
  const deadline = withTimeout(request.signal, request.timeoutMs ?? DEFAULT_TIMEOUT_MS);
  return new Promise((resolve, reject) => {
    let startedAt = performance.now();
    let rttMs = 0;
    const socket = tls.connect({
      host: request.host,
      port: request.port,
      ALPNProtocols: PINNED_PROTOCOLS,
      minVersion: 'TLSv1.3',
      // The CA is not known yet. The caller verifies the chain against the fingerprint after the handshake.
      rejectUnauthorized: false,
      ca: [],
      ...(isIP(request.host) === 0 ? { servername: request.host } : {}),
    });
    const settle = (finish: () => void) => {
      deadline.removeEventListener('abort', onAbort);
      socket.destroy();
      finish();
    };
    const onAbort = () =>
      settle(() =>
        reject(request.signal?.aborted ? request.signal.reason : unreachableError(request, 'timeout', deadline.reason)),
      );
    deadline.addEventListener('abort', onAbort, { once: true });
    socket.once('lookup', () => {
      startedAt = performance.now();
    });
    socket.once('connect', () => {
      rttMs = performance.now() - startedAt;
    });
    socket.once('secureConnect', () => {
      const chain = getPeerChain(socket);
      settle(() => resolve({ chain, rttMs }));
    });
    // Use `on` instead of `once`, because a destroyed socket can emit another error.
    socket.on('error', (error) => settle(() => reject(unreachableError(request, classifySocketError(error), error))));
    socket.once('close', () => settle(() => reject(unreachableError(request, 'reset', undefined))));
  });
};

/**
 * Throws if a certificate is not valid according to the local clock. The server's time decides which error is thrown:
 * if both clocks agree, the certificate is at fault and not the clock.
 */
const assertValidNow = async (chain: readonly X509Certificate[], request: PinRequest): Promise<void> => {
  const nowMs = (request.now ?? Date.now)();
  const invalid = chain.find((certificate) => validityAt(certificate, nowMs) !== 'valid');
  if (invalid === undefined) return;
  const validity = validityAt(invalid, nowMs);
  const address = formatAddress(request);
  const validFrom = new Date(invalid.validFrom).toISOString();
  const validTo = new Date(invalid.validTo).toISOString();
  const problem = `${invalid.ca ? 'the cluster CA' : `the certificate of ${address}`} ${validity === 'expired' ? `expired at ${formatTime(validTo)}` : `is not valid before ${formatTime(validFrom)}`}`;
  const serverTimeMs = await fetchServerTime(request);
  const localTime = new Date(nowMs).toISOString();
  const serverTime = serverTimeMs === null ? null : new Date(serverTimeMs).toISOString();
  const data = { validity, validFrom, validTo, localTime, clusterTime: serverTime };
  if (serverTimeMs !== null && Math.abs(serverTimeMs - nowMs) <= CLOCK_FAIL_MS)
    throw new AppError('JOIN_CERTIFICATE_DATES', {
      message: `${problem}, and the clocks of this host and ${address} agree`,
      hint: invalid.ca
        ? `Run ${shellCommand('cluster rotate --ca')} on a replica of the cluster, then join with a new invitation.`
        : `That replica renews its certificate automatically if it has the CA key. Check ${shellCommand('cluster status')} on that replica, or join through another replica.`,
      data,
    });
  throw new AppError('JOIN_CLOCK_SKEW', {
    message: `${problem}; the time is ${formatTime(localTime)} on this host${serverTime === null ? '' : ` and ${formatTime(serverTime)} on ${address}`}`,
    hint: 'Synchronize the clocks of both hosts with NTP. A replica that joins at startup retries automatically. If you ran "quorated join", run it again.',
    data,
  });
};

/**
 * Reads the server's time from the Date header of a HEAD request, or returns null if that fails. The request contains
 * no information about this host.
 */
const fetchServerTime = ({ host, port, signal }: PinRequest): Promise<number | null> =>
  new Promise((resolve) => {
    // The chain was already verified against the fingerprint. TLS would reject it because of its dates.
    const options = {
      host,
      port,
      method: 'HEAD',
      path: '/',
      agent: false,
      rejectUnauthorized: false,
      ca: [],
      minVersion: 'TLSv1.3' as const,
    };
    const headRequest = https.request(
      { ...options, signal: withTimeout(signal, TIME_QUERY_TIMEOUT_MS) },
      (response) => {
        response.resume();
        const dateMs = Date.parse(response.headers.date ?? '');
        resolve(Number.isNaN(dateMs) ? null : dateMs);
      },
    );
    headRequest.on('error', () => resolve(null));
    headRequest.end();
  });

const createCaMismatchError = async (
  request: PinRequest,
  expected: string,
  chain: readonly X509Certificate[],
): Promise<AppError> => {
  const last = chain.at(-1);
  const presented = last === undefined ? null : fingerprintOfDer(last.raw);
  const successor = await fetchSuccessorFingerprint(request, expected, request.signal);
  request.signal?.throwIfAborted();
  if (successor !== null)
    return new AppError('JOIN_FINGERPRINT_MISMATCH', {
      message: `${request.host}:${request.port} reports that the pinned CA has been rotated, and that the current CA is ${successor}`,
      hint: 'Compare that fingerprint with the output of "quorated ca fingerprint" on a host of the cluster. If they match, pass it with --ca-fingerprint, or create a new invitation.',
      data: { expected, presented, successor },
    });
  return new AppError('JOIN_FINGERPRINT_MISMATCH', {
    message: `${formatAddress(request)} presented a CA that does not match the pinned fingerprint`,
    data: { expected, presented },
  });
};

const notSignedError = (request: PinRequest, expected: string, leaf: X509Certificate): AppError =>
  new AppError('JOIN_FINGERPRINT_MISMATCH', {
    message: `${formatAddress(request)} presented the pinned CA, but its own certificate is not a replica certificate signed by that CA`,
    data: { expected, presented: fingerprintOfDer(leaf.raw) },
  });

const FAILURE_MESSAGES: Readonly<Partial<Record<SocketFailure | 'wrong-port', string>>> = {
  refused: 'refused the connection',
  timeout: 'did not respond in time',
  dns: 'cannot be resolved',
  'no-route': 'is unreachable from this network',
  tls: 'responded, but does not support TLS 1.3',
  reset: 'closed the connection during the TLS handshake',
  'wrong-port': 'is not the replica listener, but another port of a replica (such as an etcd port)',
};

const unreachableError = (request: PinRequest, reason: SocketFailure | 'wrong-port', cause: unknown): AppError =>
  new AppError('JOIN_UNREACHABLE', {
    message: `${formatAddress(request)} ${FAILURE_MESSAGES[reason] ?? 'is unreachable'}`,
    cause,
    data: { host: request.host, port: request.port, reason },
  });

const SUCCESSOR_QUERY_TIMEOUT_MS = 2_000;

/**
 * Asks a server whose chain does not contain the pinned CA whether that CA was rotated. Only the pinned fingerprint is
 * sent. The response is unauthenticated, so it is used only in the error message. Never throws.
 *
 * @returns The fingerprint of the successor CA, or null if the server names none.
 */
const fetchSuccessorFingerprint = async (
  host: { readonly host: string; readonly port: number },
  pinned: string,
  signal?: AbortSignal,
): Promise<string | null> => {
  const name = host.host.includes(':') ? `[${host.host}]` : host.host;
  const url = `https://${name}:${host.port}${CA_SUCCESSOR_PATH}?of=${encodeURIComponent(pinned)}`;
  // The server cannot be verified, because its certificate is not from the pinned CA.
  const request = {
    method: 'GET' as const,
    url,
    tls: { rejectUnauthorized: false as const },
    timeoutMs: SUCCESSOR_QUERY_TIMEOUT_MS,
    maxBytes: 4_096,
    ...(signal ? { signal } : {}),
  };
  const { status, json } = await requestJson(request).catch(() => ({ status: 0, json: null }));
  return status === 200 ? (CaSuccessorOutputSchema.safeParse(json).data?.successor ?? null) : null;
};
