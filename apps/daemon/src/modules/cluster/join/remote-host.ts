/**
 * A client for the public API of a host that this cluster adopts (see `remote-join.ts`). Requests contain secrets and
 * responses are untrusted. TLS is therefore pinned to the host's CA before any data is sent, redirects are not
 * followed, response sizes are limited, and only fields in the schemas are passed on.
 */

import {
  type HostJoinInput,
  type HostJoinOutput,
  HostJoinOutputSchema,
  type HostJoinState,
  HostJoinStateSchema,
} from '@quorate/core/api/adopt';
import { JoinCheckSchema } from '@quorate/core/cluster/join-saga';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { isLoopbackHost } from '@quorate/core/text/address';
import { type JsonResponse, requestJson, type TlsOptions } from '@quorate/kit/http-json';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import * as z from 'zod';

export type RemoteHostTarget = {
  readonly url: string;
  readonly credential: string;
  /** The fingerprint of the host's CA, which is required for HTTPS. */
  readonly caFingerprint: string | undefined;
};

/**
 * A client for one host. Every method can throw `HOST_UNREACHABLE`, `HOST_CREDENTIAL_REFUSED`, or `HOST_REFUSED` with
 * the host's error in `data.host`.
 */
export type RemoteHost = {
  /** The origin of the host, such as `https://host:port`. */
  readonly url: string;
  readonly join: (input: HostJoinInput, signal: AbortSignal) => Promise<HostJoinOutput>;
  readonly joinState: (signal: AbortSignal) => Promise<HostJoinState>;
};

/** The host needs up to 30 seconds to run the checks of both sides. */
const JOIN_TIMEOUT_MS = 40_000;
const STATE_TIMEOUT_MS = 5_000;
const MAX_RESPONSE_BYTES = 256 * 1024;
/** The maximum length of a message or hint from the host that is passed on. */
const MAX_TEXT_LENGTH = 1_000;

/**
 * Verifies the host's CA and returns a client. The credential is not sent yet.
 *
 * @throws AppError `INVALID_INPUT`, `HOST_UNREACHABLE`, `HOST_FINGERPRINT_MISMATCH` or `JOIN_CLOCK_SKEW`.
 */
export const openRemoteHost = async (target: RemoteHostTarget, signal: AbortSignal): Promise<RemoteHost> => {
  const url = parseHostUrl(target.url);
  const tls =
    url.protocol === 'https:'
      ? await pinHostCa(url, target.caFingerprint, signal)
      : allowPlainHttp(url, target.caFingerprint);
  const call = async <S extends z.ZodType>(
    request: { method: 'GET' | 'POST'; schema: S; body?: unknown; timeoutMs: number },
    callSignal: AbortSignal,
  ): Promise<z.output<S>> => {
    const response = await sendRequest({ url, tls, credential: target.credential }, request, callSignal);
    if (response.status >= 300) throw toHostError(url, response);
    const parsed = request.schema.safeParse(response.json);
    if (parsed.success) return parsed.data;
    throw unreachableError(url, 'sent a response that this version of Quorate cannot parse', {
      hint: 'Install the same version of Quorate on that host.',
      cause: parsed.error,
    });
  };
  return {
    url: url.origin,
    join: (body, callSignal) =>
      call({ method: 'POST', body, schema: HostJoinOutputSchema, timeoutMs: JOIN_TIMEOUT_MS }, callSignal),
    joinState: (callSignal) =>
      call({ method: 'GET', schema: HostJoinStateSchema, timeoutMs: STATE_TIMEOUT_MS }, callSignal),
  };
};

const parseHostUrl = (text: string): URL => {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (
    url === null ||
    (url.protocol !== 'https:' && url.protocol !== 'http:') ||
    url.username !== '' ||
    url.search !== '' ||
    url.pathname !== '/'
  )
    throw new AppError('INVALID_INPUT', {
      message: 'the host URL must have the form https://host:port, without a path, query or username',
      hint: 'Use a URL such as https://10.0.0.12:8080.',
    });
  return url;
};

const pinHostCa = async (url: URL, fingerprint: string | undefined, signal: AbortSignal): Promise<TlsOptions> => {
  if (fingerprint === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'the CA fingerprint of the joining host is required',
      hint: 'Run "quorated ca fingerprint" on the joining host. The fingerprint ensures that the credential is sent only to that host.',
    });
  try {
    const pinned = await fetchPinnedCa({
      host: hostnameWithoutBrackets(url),
      port: Number(url.port || 443),
      fingerprint,
      signal,
    });
    return pinnedTlsOptions(pinned.caCertPem);
  } catch (error) {
    if (isAppError(error, 'JOIN_UNREACHABLE')) throw unreachableError(url, 'is not responding', { cause: error });
    if (!isAppError(error, 'JOIN_FINGERPRINT_MISMATCH')) throw error;
    throw new AppError('HOST_FINGERPRINT_MISMATCH', {
      message: `the CA certificate of ${url.origin} does not match the specified fingerprint`,
      cause: error,
      data: error.data,
    });
  }
};

/** Allows plain HTTP only for loopback addresses, because the credential must not leave this host unencrypted. */
const allowPlainHttp = (url: URL, fingerprint: string | undefined): TlsOptions => {
  if (!isLoopbackHost(hostnameWithoutBrackets(url)))
    throw new AppError('INVALID_INPUT', {
      message: 'plain HTTP is allowed only for loopback addresses',
      hint: "Specify the host's HTTPS URL and its CA fingerprint.",
    });
  if (fingerprint === undefined) return {};
  throw new AppError('INVALID_INPUT', {
    message: 'a CA fingerprint cannot be verified over plain HTTP',
    hint: 'Omit the fingerprint, or use an HTTPS URL.',
  });
};

const hostnameWithoutBrackets = (url: URL): string => url.hostname.replace(/^\[|\]$/g, '');

type Connection = { readonly url: URL; readonly tls: TlsOptions; readonly credential: string };

const sendRequest = async (
  connection: Connection,
  request: { method: 'GET' | 'POST'; body?: unknown; timeoutMs: number },
  signal: AbortSignal,
): Promise<JsonResponse> => {
  const { url, tls, credential } = connection;
  try {
    return await requestJson({
      method: request.method,
      url: new URL('/v1/host/join', url).href,
      ...(request.body === undefined ? {} : { body: request.body }),
      headers: { authorization: `Bearer ${credential}` },
      tls,
      signal,
      timeoutMs: request.timeoutMs,
      maxBytes: MAX_RESPONSE_BYTES,
    });
  } catch (error) {
    if (!isAppError(error, 'DAEMON_UNREACHABLE')) throw error;
    throw unreachableError(url, 'is not responding', { cause: error });
  }
};

/** The failed checks in a host's error response. */
const FailedChecksSchema = z.array(JoinCheckSchema).max(64);

const toHostError = (url: URL, response: JsonResponse): AppError => {
  const problem = ProblemSchema.safeParse(response.json);
  if (!problem.success || !/^[A-Z][A-Z_]{1,63}$/.test(problem.data.code))
    return unreachableError(
      url,
      `responded with HTTP status ${response.status} and does not appear to be a Quorate host`,
    );
  const { code, detail, hint, data } = problem.data;
  if (code === 'UNAUTHENTICATED' || code === 'FORBIDDEN' || code === 'RATE_LIMITED' || code === 'SESSION_EXPIRED')
    return new AppError('HOST_CREDENTIAL_REFUSED', { message: `${url.origin} rejected the credential (${code})` });
  const failed = FailedChecksSchema.safeParse(data.failed);
  const host = { code, message: detail.slice(0, MAX_TEXT_LENGTH), hint: hint.slice(0, MAX_TEXT_LENGTH) };
  return new AppError('HOST_REFUSED', {
    message: `${url.origin} returned the error ${code}: ${host.message}`,
    hint: host.hint,
    data: { host, failed: failed.success ? failed.data : [] },
  });
};

const unreachableError = (url: URL, problem: string, options: { hint?: string; cause?: unknown } = {}): AppError =>
  new AppError('HOST_UNREACHABLE', { message: `${url.origin} ${problem}`, data: { url: url.origin }, ...options });
