/**
 * Requests to addresses that somebody else named. What is resolved is what is connected to, so that a name cannot mean one address when it is
 * looked at and another one when it is used; only a download follows redirects.
 */

import { createHmac } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import { networkInterfaces } from 'node:os';
import { AppError } from '@quorate/core/errors/app-error';
import { CLOUD_METADATA_ADDRESSES } from './cloud-metadata';
import { sendHttp } from './http-send';
import type { OutwardPass } from './outward-gate';

export type OutgoingRequest = {
  readonly url: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
  /** Loopback and link-local addresses too. */
  readonly allowLocal: boolean;
  /** Kept of the answer; the rest is read and dropped. */
  readonly maxBytes: number;
  readonly signal: OutwardPass;
};
export type OutgoingAnswer = { readonly status: number; readonly body: string };

const local = new BlockList();
local.addSubnet('127.0.0.0', 8, 'ipv4');
local.addSubnet('169.254.0.0', 16, 'ipv4');
local.addSubnet('0.0.0.0', 8, 'ipv4');
local.addAddress('::1', 'ipv6');
local.addAddress('::', 'ipv6');
local.addSubnet('fe80::', 10, 'ipv6');
local.addSubnet('::ffff:127.0.0.0', 104, 'ipv6');
local.addSubnet('::ffff:169.254.0.0', 112, 'ipv6');
local.addSubnet('::ffff:0.0.0.0', 104, 'ipv6');

/** Metadata services of clouds that are not on the link: AWS and Google over IPv6, Alibaba, Azure, Oracle. */
for (const [address, family] of [
  ['fd00:ec2::254', 'ipv6'],
  ['fd20:ce::254', 'ipv6'],
  ...CLOUD_METADATA_ADDRESSES.map((address) => [address, 'ipv4'] as const),
] as const) {
  local.addAddress(address, family);
  if (family === 'ipv4') local.addAddress(`::ffff:${address}`, 'ipv6');
}

/** True for addresses of this host alone, of its link, and of metadata services, whatever address the host has for others. */
export const isLocalAddress = (address: string): boolean =>
  local.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4') ||
  Object.values(networkInterfaces()).some((all) => all?.some((own) => own.address === address.replace(/^::ffff:/i, '')) === true);

/** One exchange; any status is an answer. Throws FORBIDDEN (isFinal) for a local address, HOST_UNREACHABLE when no answer comes. */
export const sendOutgoing = async (request: OutgoingRequest): Promise<OutgoingAnswer> => {
  const url = new URL(request.url);
  return exchange(request, url, await allowedLookup(url, request.allowLocal));
};

type Download = Pick<OutgoingRequest, 'allowLocal' | 'signal' | 'url'>;
const REDIRECTS_MAX = 5;
const SILENCE_MS = 60_000;

/**
 * A file from somebody else. Redirects are followed, each under the same rules. Throws as `sendOutgoing` does, and HOST_REFUSED for any answer but the whole
 * with its length; `content` throws HOST_UNREACHABLE.
 */
export const openDownload = async ({ url: first, allowLocal, signal }: Download) => {
  for (let url = new URL(first), redirects = 0; ; redirects += 1) {
    const { host } = url;
    const silent = (cause: unknown): never => {
      signal.throwIfAborted();
      throw new AppError('HOST_UNREACHABLE', { message: `${host} did not answer, or broke off`, hint: 'Check that the address is right and serves.', cause });
    };
    const quiet = new AbortController();
    const timer = setTimeout(() => quiet.abort(), SILENCE_MS).unref();
    const options = { signal: AbortSignal.any([signal, quiet.signal]), lookup: await allowedLookup(url, allowLocal) };
    const answer = await sendHttp({ url, headers: { 'user-agent': 'quorate' }, options }).catch(silent);
    const { statusCode: status = 0, headers } = answer.once('close', () => clearTimeout(timer));
    const content = async function* (): AsyncGenerator<Buffer> {
      try {
        for await (const piece of answer) {
          timer.refresh();
          yield piece;
        }
      } catch (cause) {
        silent(cause);
      }
    };
    const sizeBytes = Number(headers['content-length']);
    if (status === 200 && Number.isSafeInteger(sizeBytes)) return { sizeBytes, content: content(), close: (): void => void answer.destroy() };
    answer.destroy();
    const next = status >= 300 && status < 400 && headers.location !== undefined && URL.canParse(headers.location, url.href) && new URL(headers.location, url);
    if (!next || !/^https?:$/.test(next.protocol) || redirects === REDIRECTS_MAX)
      throw new AppError('HOST_REFUSED', {
        message: status === 200 ? `${host} does not say how long the file is` : `${host} answered with status ${status}`,
        hint: 'Check the address, or fetch the file yourself and upload it.',
        data: { isFinal: status < 500, status },
      });
    url = next;
  }
};

/** Leads to the very address that was checked; asked for one or for all. */
const allowedLookup = async (url: URL, allowLocal: boolean): Promise<LookupFunction> => {
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  const found = isIP(host) === 0 ? await resolve(host) : [{ address: host, family: isIP(host) }];
  const forbidden = found.find(({ address }) => isLocalAddress(address));
  if (forbidden !== undefined && !allowLocal)
    throw new AppError('FORBIDDEN', {
      message: `${host} is ${forbidden.address}: jobs may not speak to addresses of this host or its link`,
      hint: 'Allow it with workers.http_allow_local in the configuration of the replicas.',
      data: { isFinal: true },
    });
  const [chosen] = found;
  if (chosen === undefined) throw new AppError('HOST_UNREACHABLE', { message: `${host} has no address` });
  return (_name, asked, tell) => (asked.all === true ? tell(null, [chosen]) : tell(null, chosen.address, chosen.family));
};

const resolve = (host: string) =>
  lookup(host, { all: true }).catch((error: unknown) => {
    throw new AppError('HOST_UNREACHABLE', { message: `the name ${host} is not known`, hint: 'Check the URL of the job.', cause: error });
  });

const exchange = async (request: OutgoingRequest, url: URL, lookup: LookupFunction): Promise<OutgoingAnswer> => {
  const { method, headers, body, signal, maxBytes } = request;
  try {
    const answer = await sendHttp({ url, headers, body: body ?? undefined, options: { method, signal, lookup } });
    const chunks: Buffer[] = [];
    let size = 0;
    for await (const chunk of answer as AsyncIterable<Buffer>) {
      if (size < maxBytes) chunks.push(chunk.subarray(0, maxBytes - size));
      size += chunk.length;
    }
    return { status: answer.statusCode ?? 0, body: Buffer.concat(chunks).toString('utf8') };
  } catch (cause) {
    signal.throwIfAborted();
    throw new AppError('HOST_UNREACHABLE', { message: `${url.host} did not answer`, hint: 'Check that the address of the job is right and serves.', cause });
  }
};

/** HMAC-SHA-256 of time and body: the receiver computes it anew, and refuses what is old. */
export const signatureOf = (secret: string, seconds: number, body: string): string => createHmac('sha256', secret).update(`${seconds}.${body}`).digest('hex');

/** The header that holds it; none without a secret. */
export const signatureHeader = (secret: string | null, nowMs: number, body: string): Readonly<Record<string, string>> => {
  const seconds = Math.floor(nowMs / 1_000);
  return secret === null ? {} : { 'quorate-signature': `t=${seconds},v1=${signatureOf(secret, seconds, body)}` };
};
