/** `http.request`: one HTTP request, such as a webhook. Signed when the replica has a secret for it. */

import { JsonSchema } from '@quorate/core/api/json';
import { AppError } from '@quorate/core/errors/app-error';
import { formatElapsed } from '@quorate/core/text/format';
import {
  describeDestination,
  isTemporaryStatus,
  type OutgoingAnswer,
  type OutgoingRequest,
  sendOutgoing,
  signatureHeader,
} from '@quorate/kit/outgoing-request';
import type { OutwardGate } from '@quorate/kit/outward-gate';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { z } from 'zod';
import { anyKind, type DeclaredJobKind } from '../job-kind';

const KEPT_BYTES = 8 * 1024;
const TIMEOUT_MS = 30_000;

const HttpRequestSchema = z.strictObject({
  url: z.url({ protocol: /^https?$/ }).max(2_048),
  method: z.enum(['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'HEAD']).default('POST'),
  headers: z.record(z.string().regex(/^[A-Za-z0-9-]{1,64}$/), z.string().regex(/^[\t\x20-\x7e]{0,4096}$/)).default({}),
  /** Text goes as it is, anything else as JSON. */
  body: JsonSchema.optional(),
});

type HttpDeps = {
  readonly allowLocal: boolean;
  readonly proxySettings: ProxySettings;
  /** Null: requests are not signed. */
  readonly secret: string | null;
  readonly nowMs: () => number;
  readonly pass: OutwardGate['pass'];
  readonly send?: (request: OutgoingRequest) => Promise<OutgoingAnswer>;
};

/** A status from 500 on, 408, 425 and 429 are tried again, no sooner than Retry-After asks; other refusals are final. */
export const httpRequestKind = ({
  allowLocal,
  proxySettings,
  secret,
  nowMs,
  pass,
  send = sendOutgoing,
}: HttpDeps): DeclaredJobKind =>
  anyKind({
    kind: 'http.request',
    schema: HttpRequestSchema,
    timeoutMs: TIMEOUT_MS,
    run: async ({ url, method, headers, body }, { id, fence, attempt, signal, log }) => {
      const text = body === undefined ? null : typeof body === 'string' ? body : JSON.stringify(body);
      const own = {
        ...(text !== null && typeof body !== 'string' ? { 'content-type': 'application/json' } : {}),
        ...headers,
        'user-agent': 'quorate',
        'quorate-job': id,
        'quorate-fence': fence,
        'quorate-attempt': String(attempt),
        ...signatureHeader(secret, nowMs(), text ?? ''),
      };
      const destination = describeDestination(new URL(url), proxySettings);
      const startedAt = performance.now();
      const answer = await send({
        url,
        method,
        headers: own,
        body: text,
        allowLocal,
        proxySettings,
        maxBytes: KEPT_BYTES,
        signal: pass(signal),
      });
      log(
        `${method} ${destination} responded with HTTP status ${answer.status} after ${formatElapsed(performance.now() - startedAt)}`,
        'note',
      );
      if (answer.status < 400) return { status: answer.status, body: answer.body };
      const { status, retryAfterMs } = answer;
      throw new AppError('HOST_REFUSED', {
        message: `${destination} responded with HTTP status ${status}: ${answer.body.slice(0, 500)}`,
        hint: 'Check the URL, headers and body of the job, and the log of the receiver.',
        data: { isFinal: !isTemporaryStatus(status), status, retryAfterMs },
      });
    },
  });
