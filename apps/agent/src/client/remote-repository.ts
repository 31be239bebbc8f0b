import type { Duplex } from 'node:stream';
import { finished as untilClosed } from 'node:stream/promises';
import { AppError } from '@quorate/core/errors/app-error';
import {
  type BackupAccess,
  type RepositoryDestination,
  repositoryStreams,
} from '@quorate/core/vm-backups/repository-calls';
import { raceAbort, untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type * as z from 'zod';
import type { NodeLinks } from './links';
import { withLastingChannel, withNodeChannel } from './node-channel';

type GrantInput = z.input<typeof repositoryStreams.grant.input>;
type RepositoryGrant = Omit<GrantInput, 'id'> & {
  readonly client: string;
  readonly server: string;
  readonly signal: AbortSignal;
  readonly log?: (text: string, stream: 'note') => void;
};

type Relay = Omit<RepositoryGrant, keyof GrantInput> &
  Omit<z.input<typeof repositoryStreams.relay.input>, 'id'> & { readonly location: string };

const RENEW_DELAY_MS = 1_000;

/** Describes a repository that the host `server` stores or reaches. The text also identifies a node's dirty bitmaps. */
export const describeServedRepository = (destination: GrantInput['destination'], server: string): string =>
  destination.kind === 'pool' ? `in storage pool ${destination.pool.name} on host ${server}` : 'in the object store';

/**
 * Has the trusted host `server` do one task in a repository for the node `client`, while `use` runs. `use` receives the
 * access to send to the client, which contains no secret. The task fails if either host restarts.
 *
 * @throws AppError The errors of `withNodeChannel` and of `use`.
 */
export const withRelay = <T>(
  links: NodeLinks,
  { repository, task, location, ...channel }: Relay,
  use: (access: BackupAccess) => Promise<T>,
): Promise<T> => {
  const grant = { ...channel, stream: repositoryStreams.relay, input: { id: randomHex(16), repository, task } };
  return withNodeChannel(links, grant, ({ id }) =>
    use({ destination: { kind: 'node', channel: id, location }, password: null }),
  );
};

/**
 * Gives the node `client` access to one repository of the host `server` while `use` runs, or until the signal aborts.
 * `use` receives the destination to send to the client, which contains no credentials. If both are the same host, it
 * uses the destination directly. The access is renewed after a restart of the server.
 *
 * @throws AppError The errors of opening the destination, and those of `withLastingChannel`.
 */
export const withRemoteRepository = async <T>(
  links: NodeLinks,
  { destination, permission, ...channel }: RepositoryGrant,
  use: (destination: RepositoryDestination) => Promise<T>,
): Promise<T> => {
  const { client, server } = channel;
  if (client === server) return use(destination);
  const location = describeServedRepository(destination, server);
  const id = randomHex(16);
  const finished = new AbortController();
  const signal = AbortSignal.any([channel.signal, finished.signal]);
  try {
    await holdGrant(links, { server, input: { id, destination, permission } }, signal);
    const grant = { ...channel, stream: repositoryStreams.rest, input: { id } };
    return await withLastingChannel(links, grant, (channelId) => use({ kind: 'node', channel: channelId, location }));
  } finally {
    finished.abort(new AppError('CANCELLED', { message: 'the access to the backup repository has ended' }));
  }
};

/** Opens a grant, and opens it again whenever the server has returned after an outage, until the signal aborts. */
const holdGrant = async (
  links: NodeLinks,
  { server, input }: { readonly server: string; readonly input: GrantInput },
  signal: AbortSignal,
): Promise<void> => {
  const open = (): Promise<Duplex> => {
    // The caller's signal would destroy the open stream, which the server could not distinguish from a lost link.
    const opening = new AbortController();
    const opened = links.open({ node: server, stream: repositoryStreams.grant }, input, opening.signal);
    return raceAbort(opened, signal).catch((error: unknown) => {
      opening.abort(error);
      throw error;
    });
  };
  let stream = await open();
  const renew = async (): Promise<void> => {
    while (!signal.aborted) {
      await untilClosed(stream, { cleanup: true }).catch(() => undefined);
      await systemClock.sleep(RENEW_DELAY_MS, signal);
      stream = await open().catch(() => stream);
    }
  };
  renew().catch(() => undefined);
  void untilAborted(signal).then(() => stream.end(() => stream.destroy()));
};
