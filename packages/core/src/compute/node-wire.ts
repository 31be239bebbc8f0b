/** How a host becomes a node, and what its agent and the replicas say to each other about the node itself. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { nodeAsk, nodeCall } from './link';
import { NodeFactsSchema } from './node';

/** On the replica listener. */
export const NODE_JOIN_PATH = '/v1/node/join';
export const NODE_LINK_PATH = '/v1/node/link';
export const NODE_GENERATION_PATH = '/v1/node/generation';
export const NODE_LINK_PROTOCOL = 'quorate-node/1';

/** A node remembers this many revoked certificates, the newest ones. */
export const ENDED_SERIALS_MAX = 1_000;

const Pem = z.string().max(16_384);

/** May be repeated with the same key: that costs no further use of the token. */
export const NodeJoinRequestSchema = z.object({
  token: z.string().max(256),
  name: MemberNameSchema,
  csrPem: Pem,
  facts: NodeFactsSchema,
});
export type NodeJoinRequest = z.infer<typeof NodeJoinRequestSchema>;
export const NodeCertificateSchema = z.object({ certPem: Pem });

/** What a node asks a replica whose generation is older than the one that the node has followed. */
export const NodeGenerationSchema = z.object({
  generation: z.number().int().positive(),
  /** A later generation whose recovery was undone, so that `generation` is the current one again. */
  undoneGeneration: z.number().int().positive().nullable(),
});
export type NodeGeneration = z.infer<typeof NodeGenerationSchema>;

/** What a node has to know of its cluster. */
export const BriefingSchema = z.object({
  replicaUrls: z.array(z.string().max(256)).max(64),
  /** The CAs to trust; two while one replaces the other. */
  trustPem: Pem,
  /** The one of them that signs now. */
  caPem: Pem,
  /** Serial numbers of the certificates of removed members. Replicas before 0.4.0 send none. */
  endedSerials: z.array(z.string().max(64)).max(ENDED_SERIALS_MAX).default([]),
});
export type Briefing = z.infer<typeof BriefingSchema>;

export const nodeCalls = {
  /** When a link begins, and when any of it changes. */
  brief: nodeCall('node.brief', BriefingSchema, z.object({})),
  free: nodeCall('node.free', z.object({}), z.object({ diskBytes: z.number(), memoryBytes: z.number() })),
};

export const nodeAsks = {
  heartbeat: nodeAsk(
    'node.heartbeat',
    z.object({ facts: NodeFactsSchema }),
    z.object({ everyMs: z.number().min(1_000).max(60_000) }),
  ),
  /** For the key that it has. */
  renew: nodeAsk('node.renew', z.object({}), NodeCertificateSchema),
};
