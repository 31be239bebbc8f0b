/**
 * The protocol with which a host joins the cluster as a node, and the messages that its agent and the replicas exchange
 * about the node itself.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { agentRequest, nodeCall } from './link';
import { LinkFaultSchema, NodeFactsSchema } from './node';
import { HostServiceNameSchema } from './service-restarts';

/** The path of the join request. The replica listener serves this path and the following ones. */
export const NODE_JOIN_PATH = '/v1/node/join';
export const NODE_LINK_PATH = '/v1/node/link';
export const NODE_GENERATION_PATH = '/v1/node/generation';
/** A replica passes a node's link to another replica on this path, with the node's identity in the header. */
export const RELAYED_LINK_PATH = '/v1/replica/node-link';
export const RELAYED_LINK_HEADER = 'quorate-node';
export const NODE_LINK_PROTOCOL = 'quorate-node/1';

/** The number of most recently revoked certificates that a node remembers. */
export const MAX_REVOKED_SERIALS = 1_000;

const PemSchema = z.string().max(16_384);

/** A host's request to join as a node. A retry with the same key does not count as another use of the token. */
export const NodeJoinRequestSchema = z.object({
  token: z.string().max(256),
  name: MemberNameSchema,
  csrPem: PemSchema,
  facts: NodeFactsSchema,
});
export type NodeJoinRequest = z.infer<typeof NodeJoinRequestSchema>;
export const NodeCertificateSchema = z.object({ certPem: PemSchema });
/** `warning` is for the user who joins the host. */
export const NodeJoinResponseSchema = NodeCertificateSchema.extend({ warning: z.string().max(1_024).optional() });
export type NodeJoinResponse = z.infer<typeof NodeJoinResponseSchema>;

/**
 * A replica's generation. A node requests it from a replica whose generation is older than the one that the node has
 * followed.
 */
export const NodeGenerationSchema = z.object({
  generation: z.number().int().positive(),
  /** The replica's version, which a node checks before it joins. */
  quorateVersion: z.string(),
});

/** The cluster configuration that replicas send to a node. */
export const ClusterInfoSchema = z.object({
  replicaUrls: z.array(z.string().max(256)).max(64),
  /** The CA certificates to trust. There are two during a CA rotation. */
  trustPem: PemSchema,
  /** The certificate of the CA that currently signs. */
  caPem: PemSchema,
  /** The start of the replica's generation, in Unix milliseconds. The first generation has no start time. */
  generationSinceMs: z.number().int().nullish(),
  /** The serial numbers of the revoked certificates of removed members. */
  revokedSerials: z.array(z.string().max(64)).max(MAX_REVOKED_SERIALS).default([]),
});
export type ClusterInfo = z.infer<typeof ClusterInfoSchema>;

/** The calls that a replica makes about the node itself. `free` returns the node's free disk space and memory. */
export const nodeCalls = {
  /**
   * Sends the cluster configuration. A replica calls this when a link starts and whenever the configuration changes.
   */
  brief: nodeCall('node.brief', ClusterInfoSchema, z.object({})),
  free: nodeCall('node.free', z.object({}), z.object({ diskBytes: z.number(), memoryBytes: z.number() })),
};

/** A host that a node pings. `address` is an IP address or a host name, or null if the replica does not know it. */
const ProbeTargetSchema = LinkFaultSchema.omit({ fault: true }).extend({ address: z.string().nullable() });
export type ProbeTarget = z.infer<typeof ProbeTargetSchema>;

/**
 * The requests that an agent sends about the node itself. The response to a heartbeat gives the delay until the next
 * one.
 */
export const nodeRequests = {
  heartbeat: agentRequest(
    'node.heartbeat',
    z.object({ facts: NodeFactsSchema }),
    z.object({ everyMs: z.number().min(1_000).max(60_000) }),
  ),
  /** Reports that a frozen process of the node was restarted. A replica of version 0.6.0 rejects the request. */
  reportRestart: agentRequest('node.report-restart', z.object({ service: HostServiceNameSchema }), z.object({})),
  /** `isProbed` is true if the other nodes ping this one. */
  probeTargets: agentRequest(
    'node.probe-targets',
    z.object({}),
    z.object({ targets: z.array(ProbeTargetSchema), isProbed: z.boolean() }),
  ),
  /** The response is a stream, which carries a link to the replica at `url`. */
  relay: agentRequest('node.relay', z.object({ url: z.string().max(256) }), z.unknown()),
  /** Requests a new certificate for the node's existing key. */
  renew: agentRequest('node.renew', z.object({}), NodeCertificateSchema),
};
