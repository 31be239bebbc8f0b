/**
 * The `http.request` job kind, which sends one HTTP request, such as a webhook. The request is signed if the replica
 * has a signing secret.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { formatElapsed } from '@quorate/core/text/format';
import { JsonSchema } from '@quorate/core/text/json-value';
import type { ExternalGate } from '@quorate/kit/external-gate';
import {
  describeDestination,
  isTemporaryStatus,
  type OutgoingRequest,
  type OutgoingResponse,
  sendOutgoing,
  signatureHeader,
} from '@quorate/kit/outgoing-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../job-kind';

const MAX_RESPONSE_BYTES = 8 * 1024;
const TIMEOUT_MS = 30_000;

const HttpRequestSchema = z.strictObject({
  url: z.url({ protocol: /^https?$/ }).max(2_048),
  method: z.enum(['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'HEAD']).default('POST'),
  headers: z.record(z.string().regex(/^[A-Za-z0-9-]{1,64}$/), z.string().regex(/^[\t\x20-\x7e]{0,4096}$/)).default({}),
  /** A string is sent unchanged. Any other value is sent as JSON. */
  body: JsonSchema.optional(),
});

type HttpDeps = {
  readonly allowLocal: boolean;
  readonly proxySettings: ProxySettings;
  /** Returns the signing secret, or null to send unsigned requests. */
  readonly getSecret: () => string | null;
  readonly nowMs: () => number;
  readonly pass: ExternalGate['pass'];
  readonly send?: (request: OutgoingRequest) => Promise<OutgoingResponse>;
};

/**
 * Creates the `http.request` job kind. The statuses 408, 425, 429 and 5xx are retried, no sooner than `Retry-After`
 * allows. Other error statuses are final.
 */
export const httpRequestKind = ({
  allowLocal,
  proxySettings,
  getSecret,
  nowMs,
  pass,
  send = sendOutgoing,
}: HttpDeps): DeclaredJobKind =>
  defineJobKind({
    kind: 'http.request',
    schema: HttpRequestSchema,
    timeoutMs: TIMEOUT_MS,
    run: async ({ url, method, headers, body }, { id, fence, attempt, signal, log }) => {
      const text = body === undefined ? null : typeof body === 'string' ? body : JSON.stringify(body);
      const requestHeaders = {
        ...(text !== null && typeof body !== 'string' ? { 'content-type': 'application/json' } : {}),
        ...headers,
        'user-agent': 'quorate',
        'quorate-job': id,
        'quorate-fence': fence,
        'quorate-attempt': String(attempt),
        ...signatureHeader(getSecret(), nowMs(), text ?? ''),
      };
      const destination = describeDestination(new URL(url), proxySettings);
      const startedAt = performance.now();
      const response = await send({
        url,
        method,
        headers: requestHeaders,
        body: text,
        allowLocal,
        proxySettings,
        maxBytes: MAX_RESPONSE_BYTES,
        signal: pass(signal),
      });
      log(
        `${method} ${destination} responded with HTTP status ${response.status} after ${formatElapsed(performance.now() - startedAt)}`,
        'note',
      );
      if (response.status < 400) return { status: response.status, body: response.body };
      const { status, retryAfterMs } = response;
      throw new AppError('HOST_REFUSED', {
        message: `${destination} responded with HTTP status ${status}: ${response.body.slice(0, 500)}`,
        hint: 'Check the URL, headers and body of the job, and the log of the receiver.',
        data: { isFinal: !isTemporaryStatus(status), status, retryAfterMs },
      });
    },
  });
