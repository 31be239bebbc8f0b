/**
 * Manages the cluster membership of a node that is not a replica: joining, and renewing the certificate. The node's
 * key, certificate, trusted CAs and replica URLs are stored in one file, `node.json`, which is replaced atomically.
 */
import { join } from 'node:path';
import { BACKDATE_MS, renewsAtMs } from '@quorate/core/cluster/certificate-lifetime';
import { MAX_FORMER_URLS } from '@quorate/core/cluster-restore/recovery/generation';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import type { Invitation } from '@quorate/core/join/invitation';
import {
  type ClusterInfo,
  MAX_REVOKED_SERIALS,
  NODE_GENERATION_PATH,
  NODE_JOIN_PATH,
  NodeJoinResponseSchema,
  nodeRequests,
} from '@quorate/core/nodes/node-wire';
import { QUORATE_VERSION } from '@quorate/core/version';
import { requireSupportedVersion } from '@quorate/core/versions/oldest-supported';
import { createReplicaClient } from '@quorate/host/replica-client';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import { parseClusterCa } from '@quorate/pki/ca';
import { identifyPeer, parseChain } from '@quorate/pki/chain';
import { createCsr } from '@quorate/pki/csr';
import { generateKey } from '@quorate/pki/keys';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import * as z from 'zod';
import type { AgentContext } from './context';
import type { Membership } from './dialer';
import { getHostFacts } from './host-facts';

// @stored node/node.json
export const NodeIdentitySchema = z.object({
  v: z.literal(1),
  name: z.string(),
  clusterId: z.string(),
  /** The newest cluster generation that the node has accepted. */
  generation: z.number().int(),
  keyPem: z.string(),
  certPem: z.string(),
  trustPem: z.string(),
  replicaUrls: z.array(z.string()),
  /** The replicas of older generations that the current generation has never listed. */
  formerUrls: z.array(z.string()).optional(),
  /** The serial numbers of the revoked certificates of removed members. */
  revokedSerials: z.array(z.string()).optional(),
});
/** The contents of `node.json`. */
export type NodeIdentity = z.infer<typeof NodeIdentitySchema>;

/** The part of a replica's response that every version can be asked for. */
const VersionSchema = z.object({ quorateVersion: z.string().optional() });

const RENEWAL_CHECK_INTERVAL_MS = 3_600_000;
const FORMER_REPLICAS_INTERVAL_MS = 10_000;
const FORMER_REPLICA_TIMEOUT_MS = 3_000;
const identityPath = (dir: string): string => join(dir, 'node.json');
/** Writes `node.json`. The file also records this Quorate version, which `quorated` checks before it starts. */
const save = (dir: string, identity: NodeIdentity): Promise<void> =>
  writeFileAtomic(identityPath(dir), `${JSON.stringify({ ...identity, quorateVersion: QUORATE_VERSION })}\n`);

/**
 * Reads `node.json`. Returns null if this host has not joined a cluster as a node.
 *
 * @throws AppError `RECORD_UNREADABLE` if the file is invalid.
 */
export const readNodeIdentity = async (dir: string): Promise<NodeIdentity | null> => {
  const text = await readFileIfExists(identityPath(dir));
  try {
    return text === null ? null : NodeIdentitySchema.parse(JSON.parse(text));
  } catch {
    // biome-ignore lint/style/useErrorCause: The parser's error message could quote the private key.
    throw new AppError('RECORD_UNREADABLE', {
      message: `cannot read ${identityPath(dir)}`,
      hint: 'Delete the file, delete the node from the cluster, and join the node again.',
    });
  }
};

type JoinOptions = {
  readonly dir: string;
  readonly name: string;
  readonly invitation: Invitation;
  readonly onWarning?: (warning: string) => void;
};

/**
 * Joins the cluster as a node, trying each replica in the invitation. A host that is already a node of this cluster
 * keeps its identity, and adopts the current addresses, CA and generation.
 *
 * @throws AppError `CONFLICT` if the host is a node of another cluster, a replica's rejection, or the last connection
 *   error.
 */
export const joinAsNode = async (options: JoinOptions, signal: AbortSignal): Promise<NodeIdentity> => {
  let lastError: unknown = null;
  for (const url of options.invitation.urls) {
    try {
      return await joinAt(url, options, signal);
    } catch (error) {
      signal.throwIfAborted();
      const { code } = toAppError(error);
      if (getErrorDefinition(code).http < 500 && code !== 'JOIN_UNREACHABLE' && code !== 'CA_KEY_MISSING') throw error;
      lastError = error;
    }
  }
  throw lastError;
};

const joinAt = async (
  url: string,
  { dir, name, invitation, onWarning }: JoinOptions,
  signal: AbortSignal,
): Promise<NodeIdentity> => {
  const { hostname, port } = new URL(url);
  const { caCertPem } = await fetchPinnedCa({
    host: hostname.replace(/^\[|\]$/g, ''),
    port: Number(port || 443),
    fingerprint: invitation.caFingerprint,
    signal,
  });
  const { clusterId } = parseClusterCa({ certPem: caCertPem, keyPem: null });
  const existing = await readNodeIdentity(dir);
  if (existing !== null && existing.clusterId !== clusterId)
    throw new AppError('CONFLICT', {
      message: 'this host already belongs to another cluster',
      hint: `Remove the host from the other cluster, delete ${identityPath(dir)}, and retry.`,
    });
  // The key is saved before it is used, so that a join whose response was lost is retried with the same key.
  const pendingFile = join(dir, 'joining.key');
  const loadOrCreatePendingKey = async (): Promise<string> => {
    const keyPem = (await readFileIfExists(pendingFile)) ?? (await generateKey()).keyPem;
    await writeFileAtomic(pendingFile, keyPem);
    return keyPem;
  };
  const client = createReplicaClient(pinnedTlsOptions(caCertPem));
  const requestCertificate = async (keyPem: string) => {
    const body = { token: invitation.token, name, csrPem: await createCsr(keyPem, name), facts: getHostFacts() };
    return {
      keyPem,
      ...(await client.call({
        url,
        method: 'POST',
        path: NODE_JOIN_PATH,
        body,
        schema: NodeJoinResponseSchema,
        signal,
      })),
    };
  };
  try {
    const cluster = await client.call({
      url,
      method: 'GET',
      path: NODE_GENERATION_PATH,
      schema: VersionSchema,
      signal,
    });
    requireSupportedVersion(cluster.quorateVersion, { subject: `the replica at ${url} runs`, isPeer: true });
    // The key of a removed node is revoked, so that node retries with a new key.
    const { keyPem, certPem, warning } = await requestCertificate(
      existing?.name === name ? existing.keyPem : await loadOrCreatePendingKey(),
    ).catch(async (error: unknown) => {
      if (!isAppError(error, 'CERTIFICATE_REVOKED')) throw error;
      if (existing?.name !== name) await removeFile(pendingFile);
      return requestCertificate(await loadOrCreatePendingKey());
    });
    if (warning !== undefined) onWarning?.(warning);
    const generation = identifyPeer(parseChain(certPem), caCertPem)?.generation ?? 1;
    const identity: NodeIdentity = {
      v: 1,
      name,
      clusterId,
      generation,
      keyPem,
      certPem,
      trustPem: caCertPem,
      replicaUrls: invitation.urls,
    };
    await save(dir, identity);
    await removeFile(pendingFile);
    return identity;
  } finally {
    client.close();
  }
};

/**
 * Presents the node's certificate to the replicas of older generations. If they have formed a quorum and cannot reach
 * the current replicas, the generation in the certificate is their only evidence that they are outdated.
 */
const contactFormerReplicas = async (identity: NodeIdentity, signal: AbortSignal): Promise<void> => {
  const { formerUrls = [], certPem: cert, keyPem: key, trustPem } = identity;
  if (formerUrls.length === 0) return;
  const client = createReplicaClient({ ...pinnedTlsOptions(trustPem), cert, key });
  const request = { method: 'GET', path: NODE_GENERATION_PATH, schema: VersionSchema, signal } as const;
  await Promise.allSettled(
    formerUrls.map((url) => client.call({ ...request, url, timeoutMs: FORMER_REPLICA_TIMEOUT_MS })),
  );
  client.close();
};

type CertificateIssuer = Pick<ClusterInfo, 'caPem' | 'generationSinceMs'>;

/**
 * Returns true if the certificate is from the current CA and generation. A restore on another host can reuse the number
 * of a generation. Replicas can differ slightly in the start time, so a certificate that was issued later also counts.
 */
const hasCurrentCertificate = (identity: NodeIdentity, { caPem, generationSinceMs }: CertificateIssuer): boolean => {
  const chain = parseChain(identity.certPem);
  const subject = identifyPeer(chain, caPem);
  if (chain[0] === undefined || subject?.generation !== identity.generation) return false;
  const issuedAtMs = Date.parse(chain[0].validFrom) + BACKDATE_MS;
  return Math.max(subject.generationSinceMs ?? 0, issuedAtMs) >= (generationSinceMs ?? 0);
};

/**
 * Creates the membership of a standalone agent, which saves the cluster information that replicas send. The certificate
 * is renewed when it is due, or when it does not match the latest known CA and generation.
 */
export const createNodeMembership = (
  context: Pick<AgentContext, 'clock' | 'dir' | 'logger' | 'signal'>,
  initial: NodeIdentity,
): Membership => {
  let identity = initial;
  let cluster: CertificateIssuer = { caPem: '' };
  let renewalLoop: Loop | null = null;
  const withLock = createMutex();
  const update = (getChanges: () => Partial<NodeIdentity>): Promise<void> =>
    withLock(async () => {
      const next = { ...identity, ...getChanges() };
      if (JSON.stringify(next) !== JSON.stringify(identity)) await save(context.dir, next);
      identity = next;
    }, context.signal);
  const renew = async (callReplica: AgentContext['callReplica'], signal: AbortSignal): Promise<void> => {
    const chain = parseChain(identity.certPem);
    const isCurrent = () => hasCurrentCertificate(identity, cluster);
    if (
      chain[0] !== undefined &&
      isCurrent() &&
      context.clock.now() < renewsAtMs({ from: chain[0].validFrom, to: chain[0].validTo })
    )
      return;
    const { certPem } = await callReplica(nodeRequests.renew, {}, signal);
    await update(() => ({ certPem }));
    if (!isCurrent())
      throw new AppError('CERT_INVALID', {
        message: 'the replica that renewed the certificate does not use the current CA yet',
      });
    context.logger.info('renewed the node certificate');
  };
  let formerReplicasLoop: Loop | null = null;
  const followFormerReplicas = (): void => {
    if (formerReplicasLoop !== null || !identity.formerUrls?.length) return;
    const run = (signal: AbortSignal) => contactFormerReplicas(identity, signal);
    formerReplicasLoop = runLoop({ ...context, name: 'former replicas', everyMs: FORMER_REPLICAS_INTERVAL_MS, run });
  };
  followFormerReplicas();
  return {
    credentials: async () => identity,
    acceptGeneration: (generation) =>
      update(() => {
        if (generation <= identity.generation) return {};
        const formerUrls = [...new Set([...(identity.formerUrls ?? []), ...identity.replicaUrls])];
        return { generation, formerUrls: formerUrls.slice(-MAX_FORMER_URLS) };
      }),
    onClusterInfo: async (clusterInfo, callReplica) => {
      const mergeRevokedSerials = () =>
        [...new Set([...(identity.revokedSerials ?? []), ...clusterInfo.revokedSerials])].slice(-MAX_REVOKED_SERIALS);
      await update(() => ({
        trustPem: clusterInfo.trustPem,
        replicaUrls: clusterInfo.replicaUrls.toSorted(),
        formerUrls: identity.formerUrls?.filter((url) => !clusterInfo.replicaUrls.includes(url)),
        revokedSerials: mergeRevokedSerials(),
      }));
      followFormerReplicas();
      cluster = clusterInfo;
      renewalLoop?.wake();
      renewalLoop ??= runLoop({
        ...context,
        name: 'certificate',
        everyMs: RENEWAL_CHECK_INTERVAL_MS,
        run: (signal) => renew(callReplica, signal),
      });
    },
  };
};
