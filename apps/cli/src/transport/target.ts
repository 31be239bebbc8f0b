// Parses and validates the addresses that the CLI connects to: either replica URLs or a local admin socket.

import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import path from 'node:path';
import { normalizeEndpointUrl } from '@quorate/client/endpoints';
import { AppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import { isLoopbackHost } from '@quorate/core/text/address';

/** An address at which a replica serves the API. */
export type Target =
  { readonly kind: 'socket'; readonly path: string } | { readonly kind: 'endpoint'; readonly url: URL };

/** The prefix that marks an admin socket in the API client's list of endpoints. */
export const SOCKET_SCHEME = 'unix:';

/** Converts a target to the endpoint string that the API client expects. */
export const toEndpoint = (target: Target): string =>
  target.kind === 'socket'
    ? `${SOCKET_SCHEME}${path.resolve(target.path)}`
    : (normalizeEndpointUrl(target.url.href) ?? target.url.origin);

/** The admin socket paths of an installed replica that runs as root, and of one that runs as its own user. */
export const DEFAULT_SOCKETS = ['/run/quorate/admin.sock', '/var/lib/quorate/admin.sock'] as const;

/** The addresses that the user specified. */
export type TargetChoice = {
  /** The value of `--socket`. */
  readonly socket: string | undefined;
  /** The value of `--endpoint` or QUORATE_ENDPOINTS: URLs separated by commas or whitespace. */
  readonly endpoints: string | undefined;
};

/**
 * Returns the targets to try, in order. If the user specified none, uses the first accessible default socket.
 *
 * @throws AppError `INVALID_INPUT` for an invalid URL or conflicting options, or `DAEMON_UNREACHABLE` if nothing was
 *   specified and this user cannot access a socket.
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
  const paths = defaultSockets.join(', ');
  const otherWays = 'sign in with "quorate login", or use --endpoint https://HOST:8080 --token-file FILE.';
  // The daemon removes its socket when it stops.
  if ((await Promise.all(defaultSockets.map(isMissing))).every(Boolean))
    throw new AppError('DAEMON_UNREACHABLE', {
      message: `no endpoint is configured, and quorated has no admin socket on this host (${paths})`,
      hint: `If this host is a replica, check its daemon with "systemctl status quorated", and start it if it is stopped. Otherwise, ${otherWays}`,
    });
  throw new AppError('DAEMON_UNREACHABLE', {
    message: `no endpoint is configured, and this user cannot access a local admin socket (${paths})`,
    hint: `Run the command as root, ${otherWays}`,
  });
};

/** Splits a list of endpoints at commas and whitespace. */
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
    const isAccessible = await succeeds(access(socket, constants.R_OK | constants.W_OK));
    if (isAccessible) return socket;
  }
  return null;
};

/** Returns false for a socket in a directory that this user cannot enter. */
const isMissing = (socket: string): Promise<boolean> =>
  access(socket).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT',
  );
