/** The replica's side of a channel between two nodes. See ../channels/DESIGN.md. */

import { channelCalls, channelStreams } from '@quorate/core/compute/channel-calls';
import type { NodeStream } from '@quorate/core/compute/link';
import { describeRelay } from '@quorate/core/compute/migration-report';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { randomHex } from '@quorate/kit/ids';
import { joinStreams } from '@quorate/kit/wire-stream';
import type { z } from 'zod';
import type { NodeLinks } from './links';

/** Permits the node `client` to open `stream` with `input` on the node `server`. The two can be the same node. */
type ChannelGrant<I extends z.ZodType> = {
  readonly client: string;
  readonly server: string;
  readonly stream: NodeStream<I>;
  readonly input: z.input<I>;
};
type NodeChannel = {
  readonly id: string;
  /** Why the data passes through the replica, or null if the nodes are connected directly. */
  readonly relayReason: string | null;
  /** Returns false after this replica has lost either node. */
  readonly isOpen: () => boolean;
};
/** `log` receives a message for the user if the data is relayed. */
type ChannelOptions = { readonly signal: AbortSignal; readonly log?: (text: string, stream: 'note') => void };

/** The reason comes from a node, and is stored in the VM's record. */
const MAX_REASON_LENGTH = 200;

/**
 * Keeps a channel open while `use` runs. Send the channel's ID to the client node, which can then open any number of
 * streams with `context.channels.connect`. All of them close when `use` ends or this replica loses either node.
 *
 * @throws AppError `NODE_UNREACHABLE`.
 */
export const withNodeChannel = async <I extends z.ZodType, T>(
  links: NodeLinks,
  { client, server, stream, input, ...options }: ChannelGrant<I> & ChannelOptions,
  use: (channel: NodeChannel) => Promise<T>,
): Promise<T> => {
  const id = randomHex(8);
  const finished = new AbortController();
  const signal = AbortSignal.any([options.signal, finished.signal]);
  try {
    const ends = await Promise.all([
      links.open({ node: server, stream: channelStreams.server }, { id, stream: stream.name, input }, signal),
      links.open({ node: client, stream: channelStreams.client }, { id }, signal),
    ]);
    joinStreams(...ends);
    const relayReason = await tryDirectConnection({ client, server }, async (key) => {
      const address = await links.call({ node: server, call: channelCalls.listen }, { id, key }, { signal });
      await links.call({ node: client, call: channelCalls.dial }, { id, key, address }, { signal });
    });
    if (relayReason !== null) options.log?.(describeRelay(relayReason), 'note');
    return await use({ id, relayReason, isOpen: () => ends.every((end) => !end.destroyed) });
  } finally {
    finished.abort(new AppError('CANCELLED', { message: 'the transfer between the nodes has ended' }));
  }
};

/** Runs `connect` with a new pre-shared key. Returns why the nodes cannot connect directly, or null if they can. */
export const tryDirectConnection = async (
  { client, server }: { readonly client: string; readonly server: string },
  connect: (key: string) => Promise<void>,
): Promise<string | null> => {
  try {
    await connect(randomHex(32));
    return null;
  } catch (error) {
    if (!isAppError(error, 'NODE_PEER_UNREACHABLE')) throw error;
    return `node ${client} cannot connect to node ${server}: ${error.message.slice(0, MAX_REASON_LENGTH)}`;
  }
};
