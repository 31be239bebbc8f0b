import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import path from 'node:path';
import { addressOf } from '@quorate/client/endpoints';
import { isLoopbackHost } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';

/** Where a replica can be asked. */
export type Target =
  | { readonly kind: 'socket'; readonly path: string }
  | { readonly kind: 'endpoint'; readonly url: URL };

/** Before the path of an admin socket, in the list of endpoints of the shared client. */
export const SOCKET_SCHEME = 'unix:';

/** A target as the shared client takes it. */
export const endpointOf = (target: Target): string =>
  target.kind === 'socket'
    ? `${SOCKET_SCHEME}${path.resolve(target.path)}`
    : (addressOf(target.url.href) ?? target.url.origin);

/** Where the admin socket of an installed replica lies: of root's, and of one that runs as its own user. */
export const DEFAULT_SOCKETS = ['/run/quorate/admin.sock', '/var/lib/quorate/admin.sock'] as const;

export type TargetChoice = {
  /** --socket. */
  readonly socket: string | undefined;
  /** --endpoint or QUORATE_ENDPOINTS; commas or blanks in between. */
  readonly endpoints: string | undefined;
};

/**
 * The targets to ask, in order. What was named goes before what is there: the admin socket is only the default.
 * Throws INVALID_INPUT for a URL that is none, DAEMON_UNREACHABLE when nothing was named and there is no socket for this user.
 */
export const chooseTargets = async (
  choice: TargetChoice,
  defaultSockets: readonly string[] = DEFAULT_SOCKETS,
): Promise<readonly Target[]> => {
  if (choice.socket !== undefined && choice.endpoints !== undefined) {
    throw new AppError('INVALID_INPUT', {
      message: 'an admin socket and an endpoint cannot be used together',
      hint: 'Use either --socket PATH or --endpoint URL.',
    });
  }
  if (choice.socket !== undefined) return [{ kind: 'socket', path: choice.socket }];
  if (choice.endpoints !== undefined) return parseEndpoints(choice.endpoints);
  const found = await firstAccessible(defaultSockets);
  if (found !== null) return [{ kind: 'socket', path: found }];
  throw new AppError('DAEMON_UNREACHABLE', {
    message: `no endpoint is configured, and this user cannot access a local admin socket (${defaultSockets.join(', ')})`,
    hint: 'Run the command as root on a replica, sign in with "quorate login", or use --endpoint https://HOST:8080 --token-file FILE.',
  });
};

/** The words of a list of endpoints. */
export const splitEndpoints = (text: string): readonly string[] => text.split(/[\s,]+/).filter((part) => part !== '');

const parseEndpoints = (text: string): readonly Target[] => {
  const urls = splitEndpoints(text);
  if (urls.length === 0) throw new AppError('INVALID_INPUT', { message: 'the list of endpoints is empty' });
  return urls.map((url) => ({ kind: 'endpoint', url: parseEndpoint(url) }));
};

const parseEndpoint = (text: string): URL => {
  const url = URL.canParse(text) ? new URL(text) : null;
  const isBare = url !== null && url.search === '' && url.hash === '' && url.username === '' && url.password === '';
  if (url === null || !isBare || (url.protocol !== 'https:' && url.protocol !== 'http:')) {
    throw new AppError('INVALID_INPUT', {
      message: `${JSON.stringify(text)} is not a valid endpoint URL`,
      hint: 'Use the API URL of a replica, such as https://HOST:8080, or the URL of a reverse proxy, such as https://HOST/quorate.',
    });
  }
  if (url.protocol === 'http:' && !isLoopbackHost(url.hostname)) {
    throw new AppError('INVALID_INPUT', {
      message: `cannot use ${url.origin} because plain HTTP would send the API token over the network unencrypted`,
      hint: 'Use an https:// URL. If the cluster CA issued the certificate, also use --ca-fingerprint or --ca-file.',
    });
  }
  return url;
};

const firstAccessible = async (paths: readonly string[]): Promise<string | null> => {
  for (const socket of paths) {
    const isOurs = await access(socket, constants.R_OK | constants.W_OK).then(
      () => true,
      () => false,
    );
    if (isOurs) return socket;
  }
  return null;
};
