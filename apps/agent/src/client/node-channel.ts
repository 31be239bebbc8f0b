/** The replica's side of a channel between two nodes. See ../channels/DESIGN.md. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { channelCalls, channelStreams } from '@quorate/core/nodes/channel-calls';
import type { NodeStream } from '@quorate/core/nodes/link';
import { describeRelay } from '@quorate/core/vms/migration-report';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { joinStreams } from '@quorate/kit/wire-stream';
import type * as z from 'zod';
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
const REOPEN_DELAY_MS = 1_000;

/**
 * Keeps a channel open while `use` runs. Send the channel's ID to the client node, which can then open any number of
 * streams with `context.channels.connect`. All of them close when `use` ends or this replica loses either node.
 *
 * @throws AppError `NODE_UNREACHABLE`.
 */
export const withNodeChannel = async <I extends z.ZodType, T>(
  links: NodeLinks,
  grant: ChannelGrant<I> & ChannelOptions,
  use: (channel: NodeChannel) => Promise<T>,
): Promise<T> => {
  const id = randomHex(8);
  const finished = new AbortController();
  const signal = AbortSignal.any([grant.signal, finished.signal]);
  try {
    const { ends, relayReason } = await openChannel(links, id, { ...grant, signal });
    return await use({ id, relayReason, isOpen: () => ends.every((end) => !end.destroyed) });
  } finally {
    finished.abort(endedError());
  }
};

/**
 * Like `withNodeChannel`, but opens the channel again under the same ID after this replica has lost a node, as soon as
 * both nodes are connected. The client must open its streams again.
 *
 * @throws AppError The errors of the first opening, and those of `use`.
 */
export const withLastingChannel = async <I extends z.ZodType, T>(
  links: NodeLinks,
  grant: ChannelGrant<I> & ChannelOptions,
  use: (id: string) => Promise<T>,
): Promise<T> => {
  const id = randomHex(8);
  const finished = new AbortController();
  const signal = AbortSignal.any([grant.signal, finished.signal]);
  const open = async () => {
    const closed = new AbortController();
    const close = (): void => closed.abort(endedError());
    const openSignal = AbortSignal.any([signal, closed.signal]);
    try {
      const { ends } = await openChannel(links, id, { ...grant, signal: openSignal });
      for (const end of ends) end.once('close', close);
      if (ends.some((end) => end.destroyed)) close();
      return openSignal;
    } catch (error) {
      close();
      throw error;
    }
  };
  const keepOpen = async (first: AbortSignal): Promise<void> => {
    for (let opening = first; ; opening = await open().catch(() => opening)) {
      await untilAborted(opening);
      await systemClock.sleep(REOPEN_DELAY_MS, signal);
    }
  };
  try {
    // The loop ends only with the signal's reason.
    keepOpen(await open()).catch(() => undefined);
    return await use(id);
  } finally {
    finished.abort(endedError());
  }
};

const endedError = (): AppError => new AppError('CANCELLED', { message: 'the transfer between the hosts has ended' });

/** Opens both ends of a channel until the signal aborts, and tries to connect the nodes directly. */
const openChannel = async <I extends z.ZodType>(
  links: NodeLinks,
  id: string,
  { client, server, stream, input, signal, log }: ChannelGrant<I> & ChannelOptions,
) => {
  const ends = await Promise.all([
    links.open({ node: server, stream: channelStreams.server }, { id, stream: stream.name, input }, signal),
    links.open({ node: client, stream: channelStreams.client }, { id }, signal),
  ]);
  joinStreams(...ends);
  const relayReason = await tryDirectConnection({ client, server }, async (key) => {
    const address = await links.call({ node: server, call: channelCalls.listen }, { id, key }, { signal });
    await links.call({ node: client, call: channelCalls.dial }, { id, key, address }, { signal });
  });
  if (relayReason !== null) log?.(describeRelay(relayReason), 'note');
  return { ends, relayReason };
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
    return `host ${client} cannot connect to host ${server}: ${error.message.slice(0, MAX_REASON_LENGTH)}`;
  }
};
