/**
 * Talks to the public listener of a host that is to be pulled in. What it is told is secret and what it answers is foreign: TLS is pinned to
 * the host's own CA before a byte is sent, no redirect is followed, answers are bounded, and nothing of them is passed on but what a
 * schema names.
 */

import {
  type HostJoinInput,
  type HostJoinOutput,
  HostJoinOutputSchema,
  type HostJoinState,
  HostJoinStateSchema,
} from '@quorate/core/api/push-join';
import { isLoopbackHost } from '@quorate/core/config/address';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { JoinCheckSchema } from '@quorate/core/join/saga';
import { type JsonResponse, requestJson, type TlsOptions } from '@quorate/kit/http-json';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { z } from 'zod';

export type RemoteHostTarget = {
  readonly url: string;
  readonly credential: string;
  /** Of the host's CA; needed for https. */
  readonly caFingerprint: string | undefined;
};

/** Every method throws HOST_UNREACHABLE, HOST_CREDENTIAL_REFUSED, or HOST_REFUSED with what the host said in data.host. */
export type RemoteHost = {
  /** https://host:port */
  readonly url: string;
  readonly join: (input: HostJoinInput, signal: AbortSignal) => Promise<HostJoinOutput>;
  readonly joinState: (signal: AbortSignal) => Promise<HostJoinState>;
};

/** The host runs the checks of both sides within 30 s. */
const JOIN_TIMEOUT_MS = 40_000;
const STATE_TIMEOUT_MS = 5_000;
const MAX_ANSWER_BYTES = 256 * 1024;
/** Longest text of the host that is shown. */
const MAX_TEXT = 1_000;

/** Connects once to prove who it is; sends nothing yet. Throws INVALID_INPUT, HOST_UNREACHABLE, HOST_FINGERPRINT_MISMATCH, JOIN_CLOCK_SKEW. */
export const openRemoteHost = async (target: RemoteHostTarget, signal: AbortSignal): Promise<RemoteHost> => {
  const url = parseHostUrl(target.url);
  const tls =
    url.protocol === 'https:' ? await pin(url, target.caFingerprint, signal) : plain(url, target.caFingerprint);
  const call = async <S extends z.ZodType>(
    ask: { method: 'GET' | 'POST'; schema: S; body?: unknown; timeoutMs: number },
    at: AbortSignal,
  ): Promise<z.output<S>> => {
    const response = await exchange({ url, tls, credential: target.credential }, ask, at);
    if (response.status >= 300) throw refusal(url, response);
    const parsed = ask.schema.safeParse(response.json);
    if (parsed.success) return parsed.data;
    throw unreachable(url, 'sent a response that this version of Quorate cannot parse', {
      hint: 'Install the same version of Quorate on that host.',
      cause: parsed.error,
    });
  };
  return {
    url: url.origin,
    join: (body, at) => call({ method: 'POST', body, schema: HostJoinOutputSchema, timeoutMs: JOIN_TIMEOUT_MS }, at),
    joinState: (at) => call({ method: 'GET', schema: HostJoinStateSchema, timeoutMs: STATE_TIMEOUT_MS }, at),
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

const pin = async (url: URL, fingerprint: string | undefined, signal: AbortSignal): Promise<TlsOptions> => {
  if (fingerprint === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'the CA fingerprint of the joining host is required',
      hint: 'Run "quorated ca fingerprint" on the joining host. The fingerprint ensures that the credential is sent only to that host.',
    });
  try {
    const pinned = await fetchPinnedCa({ host: bareHost(url), port: Number(url.port || 443), fingerprint, signal });
    return pinnedTlsOptions(pinned.caCertPem);
  } catch (error) {
    if (isAppError(error, 'JOIN_UNREACHABLE')) throw unreachable(url, 'is not responding', { cause: error });
    if (!isAppError(error, 'JOIN_FINGERPRINT_MISMATCH')) throw error;
    throw new AppError('HOST_FINGERPRINT_MISMATCH', {
      message: `the CA certificate of ${url.origin} does not match the specified fingerprint`,
      cause: error,
      data: error.data,
    });
  }
};

/** Without TLS a credential may go no further than this machine. */
const plain = (url: URL, fingerprint: string | undefined): TlsOptions => {
  if (!isLoopbackHost(bareHost(url)))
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

const bareHost = (url: URL): string => url.hostname.replace(/^\[|\]$/g, '');

type Line = { readonly url: URL; readonly tls: TlsOptions; readonly credential: string };

const exchange = async (
  line: Line,
  ask: { method: 'GET' | 'POST'; body?: unknown; timeoutMs: number },
  signal: AbortSignal,
): Promise<JsonResponse> => {
  const { url, tls, credential } = line;
  try {
    return await requestJson({
      method: ask.method,
      url: new URL('/v1/host/join', url).href,
      ...(ask.body === undefined ? {} : { body: ask.body }),
      headers: { authorization: `Bearer ${credential}` },
      tls,
      signal,
      timeoutMs: ask.timeoutMs,
      maxBytes: MAX_ANSWER_BYTES,
    });
  } catch (error) {
    if (!isAppError(error, 'DAEMON_UNREACHABLE')) throw error;
    throw unreachable(url, 'is not responding', { cause: error });
  }
};

/** What a host that refuses says of the checks that failed. */
const FailedChecksSchema = z.array(JoinCheckSchema).max(64);

const refusal = (url: URL, response: JsonResponse): AppError => {
  const problem = ProblemSchema.safeParse(response.json);
  if (!problem.success || !/^[A-Z][A-Z_]{1,63}$/.test(problem.data.code))
    return unreachable(
      url,
      `responded with HTTP status ${response.status} and does not appear to be a Quorate replica`,
    );
  const { code, detail, hint, data } = problem.data;
  if (code === 'UNAUTHENTICATED' || code === 'FORBIDDEN' || code === 'RATE_LIMITED' || code === 'SESSION_EXPIRED')
    return new AppError('HOST_CREDENTIAL_REFUSED', { message: `${url.origin} rejected the credential (${code})` });
  const failed = FailedChecksSchema.safeParse(data.failed);
  const host = { code, message: detail.slice(0, MAX_TEXT), hint: hint.slice(0, MAX_TEXT) };
  return new AppError('HOST_REFUSED', {
    message: `${url.origin} returned the error ${code}: ${host.message}`,
    hint: host.hint,
    data: { host, failed: failed.success ? failed.data : [] },
  });
};

const unreachable = (url: URL, what: string, options: { hint?: string; cause?: unknown } = {}): AppError =>
  new AppError('HOST_UNREACHABLE', { message: `${url.origin} ${what}`, data: { url: url.origin }, ...options });
