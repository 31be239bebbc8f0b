/** Formats an alert as text, within the size limits and the markup rules of the services that receive it. */

import type { AlertMessage } from '@quorate/core/api/alerts';
import { formatTime } from '@quorate/core/text/format';

/** ntfy rejects a title above 1 KB. */
const MAX_HEADLINE_BYTES = 500;
/** ntfy rejects a body of 4,096 bytes, and Rocket.Chat a message above 5,000 characters. */
const MAX_DETAILS_BYTES = 3_400;
const ELLIPSIS = '…';
const ZERO_WIDTH_SPACE = '\u200b';

/** Returns one line. The first sentence of the effect names the VMs, if there are any. */
export const formatHeadline = ({ state, severity, title, effect, vms }: AlertMessage): string => {
  const label = state === 'raised' || state === 'worsened' ? severity : state;
  const affectedVms = vms.length === 0 ? '' : ` ${effect.split(/(?<=\.) /)[0]}`;
  return truncate(`[${label}] ${title}${affectedVms}`.replaceAll(/\s+/g, ' '), MAX_HEADLINE_BYTES);
};

export const formatMailBody = (message: AlertMessage): string =>
  [...listDetails(message), ...listFooter(message)].join('\n');

export const formatPushBody = (message: AlertMessage): string =>
  [...shorten(listDetails(message)), ...listFooter(message)].join('\n');

/**
 * Returns text for Slack, Mattermost or Rocket.Chat in which no name or reason can mention users or disguise a link.
 * Slack requires escaping (api.slack.com/reference/surfaces/formatting). The others interpret Markdown and `@`
 * everywhere except in a code block.
 */
export const formatChatText = (message: AlertMessage): string => {
  const headline = formatHeadline(message).replaceAll(/@|\](?=\()/g, `$&${ZERO_WIDTH_SPACE}`);
  const details = shorten(listDetails(message).map((line) => escapeForSlack(line).replaceAll('```', "'''")));
  const footer = listFooter(message).map(escapeForSlack);
  return [`*${escapeForSlack(headline)}*`, '```', ...details, '```', ...footer].join('\n');
};

const escapeForSlack = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

const listDetails = ({ state, effect, response, evidence, nextStep, since, until }: AlertMessage): string[] => {
  const lines =
    state === 'resolved'
      ? [`This incident has ended. It lasted from ${formatTime(since)} to ${formatTime(until ?? since)}.`, response]
      : [effect, response, `Next step: ${nextStep.text}`, `Details: ${evidence}`, `Since: ${formatTime(since)}`];
  return lines.filter((line) => line !== '');
};

const listFooter = ({ cluster, sentBy, id }: AlertMessage): string[] => [
  `Status of cluster ${cluster.id}, as reported by ${sentBy}: ${cluster.quorum}`,
  ...(cluster.url === null ? [] : [cluster.url]),
  `Incident ID: ${id}`,
];

/** Gives each line an equal share of the limit if they do not fit, so that a long effect cannot hide the next step. */
const shorten = (lines: readonly string[]): readonly string[] =>
  Buffer.byteLength(lines.join('')) <= MAX_DETAILS_BYTES
    ? lines
    : lines.map((line) => truncate(line, Math.floor(MAX_DETAILS_BYTES / lines.length)));

const truncate = (text: string, maxBytes: number): string => {
  if (Buffer.byteLength(text) <= maxBytes) return text;
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes - Buffer.byteLength(ELLIPSIS)));
  return text.slice(0, read) + ELLIPSIS;
};
