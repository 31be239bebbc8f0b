import { isIP } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { formatAddress, withoutBrackets } from '@quorate/core/text/address';
import { parseEndpointUrl } from '@quorate/host/addresses';

const DEFAULT_PORT = 8443;

/**
 * Builds a replica listener URL from an address that a user entered: an IP address, a host name or a URL. Any port in
 * the input is ignored, and the port of `formerUrl` (or the default port) is used instead.
 * @throws AppError `INVALID_INPUT` if the input contains no valid host.
 */
export const toReplicaUrl = (address: string, formerUrl: string | null): string => {
  const text = address.trim();
  const host = parseHost(text);
  const url = `https://${formatAddress({ host, port: formerUrl === null ? DEFAULT_PORT : parseEndpointUrl(formerUrl).port })}`;
  if (URL.canParse(url)) return url;
  throw new AppError('INVALID_INPUT', { message: `"${address}" is not a valid IP address, host name or URL` });
};

const parseHost = (text: string): string => {
  if (/^https?:/.test(text)) return URL.canParse(text) ? withoutBrackets(new URL(text).hostname) : '';
  return isIP(text) === 6 ? text : withoutBrackets(text.replace(/:\d+$/, ''));
};
