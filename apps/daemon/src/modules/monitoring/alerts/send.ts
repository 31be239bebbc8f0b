/**
 * Sends one alert to one channel, in the format of the channel's kind (webhook, Slack, ntfy or email). It never
 * retries, never follows redirects, and never includes the full URL or the secret in an error.
 */

import type { ChannelTarget } from '@quorate/core/alerts/channel';
import type { Channel } from '@quorate/core/api/alert-channels';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isLoopbackHost } from '@quorate/core/text/address';
import { raceAbort } from '@quorate/kit/abort';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import { type ExternalPass, withPassTimeout } from '@quorate/kit/external-gate';
import { describeDestination, sendOutgoing, signatureHeader } from '@quorate/kit/outgoing-request';
import { isProxyFailure } from '@quorate/kit/proxy-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { formatChatText, formatHeadline, formatMailBody, formatPushBody } from './format';

const SEND_TIMEOUT_MS = 10_000;

/** An alert with the channel and the decrypted target to send it to. */
export type AlertDelivery = {
  readonly channel: Channel;
  readonly target: ChannelTarget;
  readonly message: AlertMessage;
  readonly nowMs: number;
  readonly proxySettings: ProxySettings;
};

/**
 * Sends the alert. Rejects with the abort reason if `externalPass` is aborted.
 *
 * @throws AppError `HOST_UNREACHABLE` if the connection fails or times out.
 * @throws AppError `HOST_REFUSED` if the receiver responds with an error status or rejects some recipients.
 */
export const sendAlert = async (delivery: AlertDelivery, externalPass: ExternalPass): Promise<void> => {
  const url = new URL(delivery.target.url);
  const isMail = delivery.channel.kind === 'mail';
  const destination = isMail ? url.host : describeDestination(url, delivery.proxySettings);
  try {
    await (isMail ? sendMail : sendHttp)(delivery, withPassTimeout(externalPass, SEND_TIMEOUT_MS));
  } catch (error) {
    externalPass.throwIfAborted();
    if (isAppError(error, 'HOST_REFUSED') || isProxyFailure(error)) throw error;
    const reason = describeCertificateFailure(error) ?? describeRootCause(error);
    const hint = (isMail ? getMailHint(error, delivery) : null) ?? DEFAULT_HINT;
    throw new AppError('HOST_UNREACHABLE', { message: `cannot reach ${destination}: ${reason}`, hint, cause: error });
  }
};

/** Returns true if an error of `sendAlert` means that some recipients have received the alert. */
export const isPartlyDelivered = (error: unknown): boolean =>
  isAppError(error, 'HOST_REFUSED') && error.data.rejectedRecipients !== undefined;

const DEFAULT_HINT = 'Check the URL of the alert channel, and make sure that every control plane host can reach it.';

/**
 * Returns a hint about which email setting to check, based on nodemailer's error code. The error message already
 * contains the server's response.
 */
const getMailHint = (error: unknown, { channel, target }: AlertDelivery): string | null => {
  if (!(error instanceof Error && 'code' in error)) return null;
  const { username, protocol } = new URL(target.url);
  if (error.code === 'EAUTH')
    return `The mail server rejected the user "${decodeURIComponent(username)}". Check the username in the URL and the password (secret) of the alert channel.`;
  if (error.code === 'EENVELOPE')
    return `The mail server rejected the sender ${channel.from} or the recipients ${channel.to.join(', ')}. If the server requires authentication, use smtp://USER@HOST:587.`;
  const mode =
    protocol === 'smtps:'
      ? 'smtps:// starts with TLS (usually port 465); for STARTTLS use smtp://'
      : 'smtp:// uses STARTTLS (usually port 587); for port 465 use smtps://';
  return `Check the host and port of the alert channel. ${mode}. Mail never uses a proxy.`;
};

/** Returns the message of the innermost cause, which comes from the socket, TLS or the mail server. */
const describeRootCause = (error: unknown): string => {
  if (!(error instanceof Error)) return 'no response';
  if (error.name === 'TimeoutError') return `no response within ${SEND_TIMEOUT_MS / 1_000} s`;
  return error.cause === undefined
    ? error.message.replaceAll(/\s+/g, ' ').slice(0, 200) || 'no response'
    : describeRootCause(error.cause);
};

type Request = { readonly url: URL; readonly headers: Readonly<Record<string, string>>; readonly body: string };
const JSON_HEADERS = { 'content-type': 'application/json' };
/** See docs.ntfy.sh/publish, "Message priority". */
const NTFY_PRIORITY = { critical: 'urgent', warning: 'high', info: 'default' } as const;

const buildRequest = ({
  channel: { kind },
  target: { url: address, secret },
  message,
  nowMs,
}: AlertDelivery): Request => {
  const url = new URL(address);
  if (kind === 'ntfy') {
    // The title is passed in the query string, which unlike a header can contain any character.
    url.searchParams.set('title', formatHeadline(message));
    url.searchParams.set('priority', message.state === 'resolved' ? 'default' : NTFY_PRIORITY[message.severity]);
    return {
      url,
      headers: {
        'content-type': 'text/plain; charset=utf-8',
        ...(secret === null ? {} : { authorization: `Bearer ${secret}` }),
      },
      body: formatPushBody(message),
    };
  }
  if (kind === 'slack') return { url, headers: JSON_HEADERS, body: JSON.stringify({ text: formatChatText(message) }) };
  const body = JSON.stringify(message);
  return { url, headers: { ...JSON_HEADERS, ...signatureHeader(secret, nowMs, body) }, body };
};

/**
 * Posts the alert over HTTP. Local receivers are allowed, because only administrators configure channels and only the
 * response status is exposed.
 */
const sendHttp = async (delivery: AlertDelivery, signal: ExternalPass): Promise<void> => {
  const { url, headers, body } = buildRequest(delivery);
  const allHeaders = { ...headers, 'user-agent': 'quorate', 'quorate-alert': delivery.message.id };
  const { proxySettings } = delivery;
  const { status, retryAfterMs } = await sendOutgoing({
    url: url.href,
    method: 'POST',
    headers: allHeaders,
    body,
    allowLocal: true,
    proxySettings,
    maxBytes: 0,
    signal,
  });
  if (status < 300) return;
  const message = `${describeDestination(url, proxySettings)} responded with HTTP status ${status}`;
  throw new AppError('HOST_REFUSED', { message, hint: DEFAULT_HINT, data: { retryAfterMs } });
};

/**
 * Sends the alert by email. Only the scheme, host, port and user are taken from the URL, because nodemailer would
 * accept arbitrary options from a query string.
 */
const sendMail = async ({ channel, target, message }: AlertDelivery, signal: ExternalPass): Promise<void> => {
  const { createTransport } = await import('nodemailer');
  const url = new URL(target.url);
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const secure = url.protocol === 'smtps:';
  const isLoopback = isLoopbackHost(host);
  const user = decodeURIComponent(url.username);
  const transport = createTransport({
    host,
    port: Number(url.port || (secure ? 465 : 25)),
    secure,
    // A password is never sent over the network unencrypted. TLS is skipped for a local server, which usually has a
    // self-signed certificate.
    requireTLS: user !== '' && !isLoopback,
    ignoreTLS: isLoopback,
    ...(user === '' ? {} : { auth: { user, pass: target.secret ?? '' } }),
    connectionTimeout: SEND_TIMEOUT_MS,
    greetingTimeout: SEND_TIMEOUT_MS,
    socketTimeout: SEND_TIMEOUT_MS,
  });
  const formatMessageId = (state: string): string => `<${message.id}.${state}@quorate.invalid>`;
  const thread = ['worsened', 'resolved'].includes(message.state)
    ? { inReplyTo: formatMessageId('raised'), references: formatMessageId('raised') }
    : {};
  const mail = {
    from: channel.from ?? '',
    to: channel.to,
    subject: formatHeadline(message),
    text: formatMailBody(message),
    messageId: formatMessageId(message.state),
    ...thread,
  };
  const sending = transport.sendMail({ ...mail, headers: { 'Auto-Submitted': 'auto-generated' } });
  const { rejected, rejectedErrors } = await raceAbort(sending, signal).finally(() => transport.close());
  // Nodemailer fails only if the server rejects every recipient.
  if (rejected.length === 0) return;
  throw new AppError('HOST_REFUSED', {
    message: `${url.host} did not accept mail for ${rejected.join(', ')}: ${describeRootCause(rejectedErrors?.[0])}`,
    hint: 'The other recipients received the alert. Correct the address, or let the mail server relay to it.',
    data: { rejectedRecipients: rejected },
  });
};
