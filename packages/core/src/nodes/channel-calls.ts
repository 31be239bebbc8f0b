/**
 * The protocol with which a replica creates a channel between two nodes. A channel lets one node, the client, open one
 * kind of stream on another node, the server. See apps/agent/src/channels/DESIGN.md.
 */
import * as z from 'zod';
import { nodeCall, nodeStream } from './link';

export const ChannelIdSchema = z.string().regex(/^[0-9a-f]{16}$/);

/** A pre-shared key for TLS: 32 random bytes in hexadecimal, used for one transfer only. */
export const TransferKeySchema = z.string().regex(/^[0-9a-f]{64}$/);

/** The IP address and TCP port on which a node listens for one transfer. */
export const TransferAddressSchema = z.object({
  host: z.union([z.ipv4(), z.ipv6()]),
  port: z.number().int().min(1).max(65_535),
});
export type TransferAddress = z.infer<typeof TransferAddressSchema>;

const ChannelSchema = z.object({ id: ChannelIdSchema });
const KeyedChannelSchema = ChannelSchema.extend({ key: TransferKeySchema });

/**
 * The two ends of a channel. Each end exists for as long as its stream is open. The replica joins the two streams, and
 * they carry the data if the nodes have no direct connection.
 */
export const channelStreams = {
  /** `stream` and `input` define the only stream that the client can open. */
  server: nodeStream('channel.server', ChannelSchema.extend({ stream: z.string().max(64), input: z.unknown() })),
  client: nodeStream('channel.client', ChannelSchema),
};

/** The calls that create the direct connection. `listen` and `dial` can throw `NODE_PEER_UNREACHABLE`. */
export const channelCalls = {
  listen: nodeCall('channel.listen', KeyedChannelSchema, TransferAddressSchema),
  dial: nodeCall('channel.dial', KeyedChannelSchema.extend({ address: TransferAddressSchema }), z.object({})),
};
