import { type RepositoryDestination, repositoryStreams } from '@quorate/core/compute/repository-calls';
import type { z } from 'zod';
import type { NodeLinks } from './links';
import { withNodeChannel } from './node-channel';

type RepositoryGrant = z.input<typeof repositoryStreams.rest.input> & {
  readonly client: string;
  readonly server: string;
  readonly signal: AbortSignal;
  readonly log?: (text: string, stream: 'note') => void;
};

/**
 * Gives the node `client` access to one repository in a pool of the node `server` while `use` runs. `use` receives the
 * destination to send to the client. If both are the same node, it uses its pool directly.
 *
 * @throws AppError See `withNodeChannel`.
 */
export const withRemoteRepository = <T>(
  links: NodeLinks,
  { destination, permission, ...channel }: RepositoryGrant,
  use: (destination: RepositoryDestination) => Promise<T>,
): Promise<T> => {
  if (channel.client === channel.server) return use(destination);
  const grant = { ...channel, stream: repositoryStreams.rest, input: { destination, permission } };
  const location = `in storage pool ${destination.pool.name} on node ${channel.server}`;
  return withNodeChannel(links, grant, ({ id }) => use({ kind: 'node', channel: id, location }));
};
