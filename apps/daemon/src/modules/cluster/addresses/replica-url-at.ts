import { isIP } from 'node:net';
import { formatAddress, withoutBrackets } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import { parseEndpointUrl } from '@quorate/host/addresses';

const DEFAULT_PORT = 8443;

/**
 * The replica listener that somebody means by an address, a name, either of them with the port of etcd, or a URL of the replica: its port is the one that
 * it had. Throws INVALID_INPUT.
 */
export const replicaUrlAt = (given: string, formerUrl: string | null): string => {
  const text = given.trim();
  const host = /^https?:/.test(text)
    ? hostIn(text)
    : isIP(text) === 6
      ? text
      : withoutBrackets(text.replace(/:\d+$/, ''));
  const url = `https://${formatAddress({ host, port: formerUrl === null ? DEFAULT_PORT : parseEndpointUrl(formerUrl).port })}`;
  if (URL.canParse(url)) return url;
  throw new AppError('INVALID_INPUT', { message: `"${given}" is not a valid IP address, host name or URL` });
};

const hostIn = (url: string): string => (URL.canParse(url) ? withoutBrackets(new URL(url).hostname) : '');
