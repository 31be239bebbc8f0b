/** One message to one channel, in the form of its kind. Never: tries again, follows a redirect, lets a URL or a secret into an error. */

import type { Channel, Target } from '@quorate/core/alerts/channel';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { isLoopbackHost } from '@quorate/core/config/address';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { raceAbort } from '@quorate/kit/abort';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import { describeDestination, sendOutgoing, signatureHeader } from '@quorate/kit/outgoing-request';
import { bounded, type OutwardPass } from '@quorate/kit/outward-gate';
import { isProxyFailure } from '@quorate/kit/proxy-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';

const SEND_MS = 10_000;

export type Sending = {
  readonly channel: Channel;
  readonly target: Target;
  readonly message: AlertMessage;
  readonly nowMs: number;
  readonly proxySettings: ProxySettings;
};

/** Throws HOST_UNREACHABLE, HOST_REFUSED, and the reason of the pass. */
export const sendAlert = async (sending: Sending, pass: OutwardPass): Promise<void> => {
  const url = new URL(sending.target.url);
  const isMail = sending.channel.kind === 'mail';
  const destination = isMail ? url.host : describeDestination(url, sending.proxySettings);
  try {
    await (isMail ? sendMail : post)(sending, bounded(pass, SEND_MS));
  } catch (error) {
    pass.throwIfAborted();
    if (isAppError(error, 'HOST_REFUSED') || isProxyFailure(error)) throw error;
    const reason = describeCertificateFailure(error) ?? reasonOf(error);
    const hint = (isMail ? mailHintOf(error, sending) : null) ?? HINT;
    throw new AppError('HOST_UNREACHABLE', { message: `cannot reach ${destination}: ${reason}`, hint, cause: error });
  }
};

const HINT = 'Check the URL of the alert channel, and make sure that every replica can reach it.';

/** Says which setting of a mail channel to check, by the error code of nodemailer. The message has the server's response. */
const mailHintOf = (error: unknown, { channel, target }: Sending): string | null => {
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

/** The words of the innermost cause: those of the socket, of TLS, of the mail server. */
const reasonOf = (error: unknown): string => {
  if (!(error instanceof Error)) return 'no response';
  if (error.name === 'TimeoutError') return `no response within ${SEND_MS / 1_000} s`;
  return error.cause === undefined
    ? error.message.replaceAll(/\s+/g, ' ').slice(0, 200) || 'no response'
    : reasonOf(error.cause);
};

const headlineOf = ({ state, severity, title }: AlertMessage): string =>
  `[${state === 'raised' ? severity : state}] ${title}`;

const textOf = (message: AlertMessage): string => {
  const { state, why, evidence, remedy, since, until, cluster, sentBy, id } = message;
  const told =
    state === 'resolved'
      ? [`This alert is resolved. It was firing from ${formatTime(since)} to ${formatTime(until ?? since)}.`]
      : [why, `Details: ${evidence}`, `Suggested action: ${remedy}`, `Firing since: ${formatTime(since)}`];
  return [
    ...told,
    `Status of cluster ${cluster.id}, as reported by ${sentBy}: ${cluster.quorum}`,
    ...(cluster.url === null ? [] : [cluster.url]),
    `Alert ID: ${id}`,
  ].join('\n');
};

type Request = { readonly url: URL; readonly headers: Readonly<Record<string, string>>; readonly body: string };
const JSON_BODY = { 'content-type': 'application/json' };
/** docs.ntfy.sh/publish, "Message priority". */
const NTFY_PRIORITY = { critical: 'urgent', warning: 'high', info: 'default' } as const;

const requestOf = ({ channel: { kind }, target: { url: address, secret }, message, nowMs }: Sending): Request => {
  const url = new URL(address);
  if (kind === 'ntfy') {
    // In the query, where any character may stand.
    url.searchParams.set('title', headlineOf(message));
    url.searchParams.set('priority', message.state === 'raised' ? NTFY_PRIORITY[message.severity] : 'default');
    return {
      url,
      headers: {
        'content-type': 'text/plain; charset=utf-8',
        ...(secret === null ? {} : { authorization: `Bearer ${secret}` }),
      },
      body: textOf(message),
    };
  }
  if (kind === 'slack') {
    // api.slack.com/reference/surfaces/formatting, "Escaping text": no name can make a link or call everybody.
    const text = `*${headlineOf(message)}*\n${textOf(message)}`
      .replaceAll('&', '&amp;')
      .replaceAll('<', '&lt;')
      .replaceAll('>', '&gt;');
    return { url, headers: JSON_BODY, body: JSON.stringify({ text }) };
  }
  const body = JSON.stringify(message);
  return { url, headers: { ...JSON_BODY, ...signatureHeader(secret, nowMs, body) }, body };
};

/** Only administrators name channels, and nothing of an answer is passed on but its status: so receivers on this host are allowed. */
const post = async (sending: Sending, signal: OutwardPass): Promise<void> => {
  const { url, headers, body } = requestOf(sending);
  const own = { ...headers, 'user-agent': 'quorate', 'quorate-alert': sending.message.id };
  const { proxySettings } = sending;
  const { status, retryAfterMs } = await sendOutgoing({
    url: url.href,
    method: 'POST',
    headers: own,
    body,
    allowLocal: true,
    proxySettings,
    maxBytes: 0,
    signal,
  });
  if (status < 300) return;
  const message = `${describeDestination(url, proxySettings)} responded with HTTP status ${status}`;
  throw new AppError('HOST_REFUSED', { message, hint: HINT, data: { retryAfterMs } });
};

/** Of the URL only host, port and user count: the library would take any option of its own from a query. */
const sendMail = async ({ channel, target, message }: Sending, signal: OutwardPass): Promise<void> => {
  const { createTransport } = await import('nodemailer');
  const url = new URL(target.url);
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const secure = url.protocol === 'smtps:';
  const isHere = isLoopbackHost(host);
  const user = decodeURIComponent(url.username);
  const transport = createTransport({
    host,
    port: Number(url.port || (secure ? 465 : 25)),
    secure,
    // A password never crosses a network in the clear. The server of this very host mostly has a certificate that nobody signed.
    requireTLS: user !== '' && !isHere,
    ignoreTLS: isHere,
    ...(user === '' ? {} : { auth: { user, pass: target.secret ?? '' } }),
    connectionTimeout: SEND_MS,
    greetingTimeout: SEND_MS,
    socketTimeout: SEND_MS,
  });
  const idOf = (state: string): string => `<${message.id}.${state}@quorate.invalid>`;
  const thread = message.state === 'resolved' ? { inReplyTo: idOf('raised'), references: idOf('raised') } : {};
  const mail = {
    from: channel.from ?? '',
    to: channel.to,
    subject: headlineOf(message),
    text: textOf(message),
    messageId: idOf(message.state),
    ...thread,
  };
  await raceAbort(transport.sendMail({ ...mail, headers: { 'Auto-Submitted': 'auto-generated' } }), signal).finally(
    () => transport.close(),
  );
};
