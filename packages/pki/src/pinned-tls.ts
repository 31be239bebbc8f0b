/**
 * The first contact of a joiner with a cluster it knows only by the fingerprint of its CA.
 *
 * `fetchPinnedCa` does a TLS handshake and looks at what the other side presents; it sends nothing but, to a host with another CA, the pin, so nothing
 * secret can reach a wrong host. Everything after that goes through `pinnedTlsOptions`, which trusts that one CA.
 */

import type { X509Certificate } from 'node:crypto';
import https from 'node:https';
import { isIP } from 'node:net';
import tls from 'node:tls';
import { CA_SUCCESSOR_PATH, CaSuccessorOutputSchema } from '@quorate/core/api/ca-rotation';
import { formatAddress } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import { CLOCK_FAIL_MS } from '@quorate/core/join/checks';
import { formatTime } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { requestJson, type TlsOptions } from '@quorate/kit/http-json';
import { shownChain } from '@quorate/kit/shown-chain';
import { type SocketFailure, socketFailure } from '@quorate/kit/socket-failure';
import { identifyPeer, isSignedBy, pathTo, validityAt } from './chain';
import { fingerprintOfDer, fingerprintsEqual, normalizeFingerprint } from './fingerprint';
import { unitIn } from './names';

const DEFAULT_TIMEOUT_MS = 5_000;
const ASK_TIME_MS = 2_000;

export type PinRequest = {
  readonly host: string;
  readonly port: number;
  /** In any accepted spelling. */
  readonly fingerprint: string;
  readonly signal?: AbortSignal;
  /** Default 5,000. */
  readonly timeoutMs?: number;
  /** Wall clock; default the system's. */
  readonly now?: () => number;
};
export type PinnedCa = {
  readonly caCertPem: string;
  /** From the first packet of the connection to its answer. */
  readonly rttMs: number;
};

/**
 * The CA certificate behind a replica listener, proven by its fingerprint. Throws INVALID_INPUT (fingerprint), JOIN_UNREACHABLE
 * (data.reason: a SocketFailure or "wrong-port"), JOIN_FINGERPRINT_MISMATCH (data.expected, data.presented), and for a certificate that is expired or
 * not valid yet JOIN_CLOCK_SKEW, or JOIN_CERTIFICATE_DATES when both clocks agree; rejects with `signal.reason`.
 */
export const fetchPinnedCa = async (request: PinRequest): Promise<PinnedCa> => {
  const expected = normalizeFingerprint(request.fingerprint);
  request.signal?.throwIfAborted();
  const seen = await presentedChain(request);
  const ca = seen.chain.find((certificate) => fingerprintsEqual(fingerprintOfDer(certificate.raw), expected));
  const leaf = seen.chain[0];
  if (ca === undefined || leaf === undefined) throw await otherCa(request, expected, seen.chain);
  if (!ca.ca || !isSignedBy(ca, ca) || pathTo(ca, seen.chain) === null) throw notSigned(request, expected, leaf);
  // The CA first: what it signed ends with it.
  await assertValidNow([ca, leaf], request);
  const identity = identifyPeer(seen.chain, ca.toString(), (request.now ?? Date.now)());
  if (identity === null) throw notSigned(request, expected, leaf);
  // A member's etcd (2380) holds a certificate of the same CA, and is no replica listener.
  if (identity.kind !== 'server') throw unreachable(request, 'wrong-port', undefined);
  return { caCertPem: ca.toString(), rttMs: seen.rttMs };
};

/**
 * TLS for requests to replicas of the cluster with this CA. The host name is not compared: a replica may be reached through NAT, a
 * load balancer or a name it does not know. What is demanded instead is a certificate of this CA for the *server* role, which only
 * replicas get; chain, dates and use are checked by TLS itself.
 */
export const pinnedTlsOptions = (
  caCertPem: string,
): Required<Pick<TlsOptions, 'ca' | 'minVersion' | 'checkServerIdentity'>> => ({
  ca: caCertPem,
  minVersion: 'TLSv1.3',
  checkServerIdentity: (host, certificate) => {
    const unit: unknown = certificate.subject.OU;
    if (typeof unit === 'string' && unitIn(unit)?.kind === 'server') return undefined;
    return new AppError('JOIN_FINGERPRINT_MISMATCH', {
      message: `${host} presented a cluster certificate that was not issued for a replica listener`,
      data: { host },
    });
  },
});

const presentedChain = (request: PinRequest): Promise<{ chain: X509Certificate[]; rttMs: number }> => {
  const limit = withTimeout(request.signal, request.timeoutMs ?? DEFAULT_TIMEOUT_MS);
  return new Promise((resolve, reject) => {
    let startedAt = performance.now();
    let rttMs = 0;
    const socket = tls.connect({
      host: request.host,
      port: request.port,
      minVersion: 'TLSv1.3',
      // Not trust: the CA is not known yet. The chain is judged by its fingerprint once it has been seen.
      rejectUnauthorized: false,
      ca: [],
      ...(isIP(request.host) === 0 ? { servername: request.host } : {}),
    });
    const settle = (act: () => void) => {
      limit.removeEventListener('abort', onAbort);
      socket.destroy();
      act();
    };
    const onAbort = () =>
      settle(() =>
        reject(request.signal?.aborted ? request.signal.reason : unreachable(request, 'timeout', limit.reason)),
      );
    limit.addEventListener('abort', onAbort, { once: true });
    socket.once('lookup', () => {
      startedAt = performance.now();
    });
    socket.once('connect', () => {
      rttMs = performance.now() - startedAt;
    });
    socket.once('secureConnect', () => {
      const chain = shownChain(socket);
      settle(() => resolve({ chain, rttMs }));
    });
    // `on`: a destroyed socket may fail once more.
    socket.on('error', (error) => settle(() => reject(unreachable(request, socketFailure(error), error))));
    socket.once('close', () => settle(() => reject(unreachable(request, 'reset', undefined))));
  });
};

/**
 * Throws when the pinned chain does not hold now by this host's clock. Then the other side is asked for its time: if the clocks agree, the certificate is
 * wrong, not the clock of this host.
 */
const assertValidNow = async (chain: readonly X509Certificate[], request: PinRequest): Promise<void> => {
  const nowMs = (request.now ?? Date.now)();
  const found = chain.find((certificate) => validityAt(certificate, nowMs) !== 'valid');
  if (found === undefined) return;
  const validity = validityAt(found, nowMs);
  const where = formatAddress(request);
  const since = new Date(found.validFrom).toISOString();
  const until = new Date(found.validTo).toISOString();
  const what = `${found.ca ? 'the cluster CA' : `the certificate of ${where}`} ${validity === 'expired' ? `expired at ${formatTime(until)}` : `is not valid before ${formatTime(since)}`}`;
  const theirsMs = await askTime(request);
  const here = new Date(nowMs).toISOString();
  const there = theirsMs === null ? null : new Date(theirsMs).toISOString();
  const data = { validity, validFrom: since, validTo: until, localTime: here, clusterTime: there };
  if (theirsMs !== null && Math.abs(theirsMs - nowMs) <= CLOCK_FAIL_MS)
    throw new AppError('JOIN_CERTIFICATE_DATES', {
      message: `${what}, and the clocks of this host and ${where} agree`,
      hint: found.ca
        ? 'Run "quorate ca rotate start" on a replica of the cluster, then join with a new invitation.'
        : `That replica renews its certificate automatically if it has the CA key. Check "quorate cluster status" on that replica, or join through another replica.`,
      data,
    });
  throw new AppError('JOIN_CLOCK_SKEW', {
    message: `${what}; the time is ${formatTime(here)} on this host${there === null ? '' : ` and ${formatTime(there)} on ${where}`}`,
    hint: 'Synchronize the clocks of both hosts with NTP. A replica that joins at startup retries automatically. If you ran "quorated join", run it again.',
    data,
  });
};

/** The clock of the other side, from the Date header of whatever it answers; null: it says nothing. Asks for nothing and sends nothing of this host. */
const askTime = ({ host, port, signal }: PinRequest): Promise<number | null> =>
  new Promise((resolve) => {
    // Its chain was proven by the fingerprint; only the dates do not hold.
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
    const asked = https.request({ ...options, signal: withTimeout(signal, ASK_TIME_MS) }, (answer) => {
      answer.resume();
      const dateMs = Date.parse(answer.headers.date ?? '');
      resolve(Number.isNaN(dateMs) ? null : dateMs);
    });
    asked.on('error', () => resolve(null));
    asked.end();
  });

const otherCa = async (request: PinRequest, expected: string, chain: readonly X509Certificate[]): Promise<AppError> => {
  const last = chain.at(-1);
  const presented = last === undefined ? null : fingerprintOfDer(last.raw);
  const successor = await askSuccessor(request, expected, request.signal);
  request.signal?.throwIfAborted();
  if (successor !== null)
    return new AppError('JOIN_FINGERPRINT_MISMATCH', {
      message: `${request.host}:${request.port} reports that the pinned CA has been rotated, and that the current CA is ${successor}`,
      hint: 'Compare that fingerprint with the output of "quorated ca fingerprint" on a replica. If they match, pass it with --ca-fingerprint, or create a new invitation.',
      data: { expected, presented, successor },
    });
  return new AppError('JOIN_FINGERPRINT_MISMATCH', {
    message: `${formatAddress(request)} presented a CA that does not match the pinned fingerprint`,
    data: { expected, presented },
  });
};

const notSigned = (request: PinRequest, expected: string, leaf: X509Certificate): AppError =>
  new AppError('JOIN_FINGERPRINT_MISMATCH', {
    message: `${formatAddress(request)} presented the pinned CA, but its own certificate is not a replica certificate signed by that CA`,
    data: { expected, presented: fingerprintOfDer(leaf.raw) },
  });

const WORDS: Readonly<Partial<Record<SocketFailure | 'wrong-port', string>>> = {
  refused: 'refused the connection',
  timeout: 'did not respond in time',
  dns: 'cannot be resolved',
  'no-route': 'is unreachable from this network',
  tls: 'responded, but does not support TLS 1.3',
  reset: 'closed the connection during the TLS handshake',
  'wrong-port': 'is not the replica listener, but another port of a replica (such as an etcd port)',
};

const unreachable = (request: PinRequest, reason: SocketFailure | 'wrong-port', cause: unknown): AppError =>
  new AppError('JOIN_UNREACHABLE', {
    message: `${formatAddress(request)} ${WORDS[reason] ?? 'is unreachable'}`,
    cause,
    data: { host: request.host, port: request.port, reason },
  });

/** What a host says that shows another CA than the pinned one: whether its cluster had that one before. It proves nothing, and is told as what it is. */
const ASK_MS = 2_000;

/** Fingerprint of the CA that took the place of `pinned`, as the host says; null: it says nothing. Only the pin is sent. Never throws. */
const askSuccessor = async (
  host: { readonly host: string; readonly port: number },
  pinned: string,
  signal?: AbortSignal,
): Promise<string | null> => {
  const name = host.host.includes(':') ? `[${host.host}]` : host.host;
  const url = `https://${name}:${host.port}${CA_SUCCESSOR_PATH}?of=${encodeURIComponent(pinned)}`;
  // Whoever it is, its certificate is not of the pinned CA: that is why it is asked.
  const asked = {
    method: 'GET' as const,
    url,
    tls: { rejectUnauthorized: false as const },
    timeoutMs: ASK_MS,
    maxBytes: 4_096,
    ...(signal ? { signal } : {}),
  };
  const { status, json } = await requestJson(asked).catch(() => ({ status: 0, json: null }));
  return status === 200 ? (CaSuccessorOutputSchema.safeParse(json).data?.successor ?? null) : null;
};
