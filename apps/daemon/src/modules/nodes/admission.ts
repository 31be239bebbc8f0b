/**
 * Admits and authenticates nodes. A host exchanges a join token for a certificate and a record that contains its public
 * key. From then on the key identifies the node, even if its certificate expired or the CA was rotated while it was
 * offline. A certificate without a record is accepted only if it predates the last restore or recovery.
 */

import type { X509Certificate } from 'node:crypto';
import { BACKDATE_MS } from '@quorate/core/cluster/certificate-lifetime';
import { AppError } from '@quorate/core/errors/app-error';
import { evaluateArchitecture } from '@quorate/core/join/architecture';
import type { NodeJoinRequest, NodeJoinResponse } from '@quorate/core/nodes/node-wire';
import { advice, step } from '@quorate/core/steps/advice';
import { suspensionUnknownError } from '@quorate/kit/external-gate';
import { memoizeByObject } from '@quorate/kit/memoize';
import { createMutex } from '@quorate/kit/mutex';
import { publicKeySha256 } from '@quorate/pki/chain';
import { readCsr } from '@quorate/pki/csr';
import { createIssuer } from '@quorate/pki/leaf';
import { nodeSerial, parseSubject } from '@quorate/pki/names';
import type { PeerIdentity } from '@quorate/pki/types';
import * as z from 'zod';
import type { ServiceContext } from '../../platform/context';
import { RETRY, retryOnConflict } from '../../platform/store/retry-on-conflict';
import { commit, type Txn } from '../../platform/store/txn';
import type { JoinService } from '../cluster/join/service';
import { requireTokenName } from '../cluster/join/tokens';
import type { JoinTokenRecord } from '../cluster/join/tokens-store';
import type { WithClusterStores } from '../cluster/stores';
import { buildNodeRecord, type KnownNodes, type NodeRecord, type NodesStore } from '../resources/definitions/node';

/** The client certificate of a connection. `identity` is null if it is not a valid certificate of this cluster. */
export type ClientCertificate = { readonly certificate: X509Certificate; readonly identity: PeerIdentity | null };
/**
 * The identity that a connecting agent claims. `publicKeyPem` is null for the agent of the replica of this name.
 * `isCertified` means that its certificate was valid when it connected.
 */
export const NodeCallerSchema = z.object({
  name: z.string(),
  publicKeyPem: z.string().nullable(),
  serialNumber: z.string(),
  isCertified: z.boolean(),
  /** True for a replica, and for a node whose certificate predates a restore or a recovery. */
  needsNoRecord: z.boolean(),
});
export type NodeCaller = z.infer<typeof NodeCallerSchema>;

export type AdmissionContext = Pick<
  ServiceContext,
  'ca' | 'clock' | 'clusterId' | 'etcd' | 'events' | 'gate' | 'generation' | 'generationSinceMs' | 'observer' | 'self'
> &
  WithClusterStores & {
    readonly revokedCertificates: {
      readonly revokedAt: (certificate: { readonly serialNumber: string }) => number | null;
    };
  };
/** Verifies a join token for a node. */
export type VerifyToken = JoinService['verifyNodeToken'];

/** Returns the serial number that all certificates for a node's key share. */
export const serialForKey = (publicKeyPem: string): string => nodeSerial(publicKeySha256(publicKeyPem));

/** A node that waits for a starting replica is identified repeatedly, and exporting a key is slow. */
const getPublicKeyPem = memoizeByObject(({ publicKey }: X509Certificate) =>
  publicKey.export({ type: 'spki', format: 'pem' }).toString(),
);

/** Extracts the claimed identity from a client certificate. `checkCaller` decides whether to accept it. */
export const identifyCaller = (
  { generation, generationSinceMs }: Pick<ServiceContext, 'generation' | 'generationSinceMs'>,
  { certificate, identity }: ClientCertificate,
): NodeCaller => {
  if (identity?.kind === 'replica')
    return {
      name: identity.memberName,
      publicKeyPem: null,
      serialNumber: certificate.serialNumber,
      isCertified: true,
      needsNoRecord: true,
    };
  const publicKeyPem = getPublicKeyPem(certificate);
  const predatesGeneration =
    (identity?.generation ?? generation) < generation ||
    Date.parse(certificate.validFrom) + BACKDATE_MS < (generationSinceMs ?? 0);
  return {
    name: parseSubject(certificate).UID ?? '',
    publicKeyPem,
    serialNumber: identity === null ? serialForKey(publicKeyPem) : nodeSerial(identity.publicKeySha256),
    isCertified: identity?.kind === 'node',
    needsNoRecord: predatesGeneration,
  };
};

/** Returns the error with which the caller's link must be rejected, or null if the caller may connect. */
export const checkCaller = (
  context: Pick<AdmissionContext, 'revokedCertificates' | 'gate'>,
  known: KnownNodes | null,
  caller: NodeCaller,
): AppError | null => {
  if (known === null) return new AppError('STARTING', { message: 'this host is still starting' });
  const record = known.records.get(caller.name)?.value;
  const isRecorded = record?.publicKeyPem === caller.publicKeyPem;
  if (!isRecorded && !caller.isCertified)
    return new AppError('UNAUTHENTICATED', {
      message: 'the client certificate does not belong to a host of this cluster',
    });
  // A vacant record still has the key of the old host, for longer than a revocation lasts.
  const isReplaced = record?.isVacant && isRecorded && caller.publicKeyPem !== null;
  if (isReplaced || context.revokedCertificates.revokedAt(caller) !== null) return nodeRemovedError(caller.name);
  if (record !== undefined && !isRecorded) return nameTakenError(caller.name);
  if (record === undefined && !caller.needsNoRecord)
    return new AppError('UNAUTHENTICATED', { message: `host ${caller.name} is not registered in this cluster` });
  return context.gate.isOpen() ? null : gateClosedError(context);
};

/** Creates the operations that join a node and issue its certificates. */
export const createAdmission = (
  context: AdmissionContext,
  { store, verifyToken }: { readonly store: NodesStore; readonly verifyToken: VerifyToken },
) => {
  const { clock, clusterId, etcd, generation } = context;
  const issueCertificate = async (name: string, publicKeyPem: string): Promise<{ certPem: string }> => {
    const issue = await createIssuer(context.ca(), { memberName: context.self().name, nowMs: Date.now() });
    const issuedBy = { clusterId, generation, generationSinceMs: context.generationSinceMs ?? undefined };
    return { certPem: await issue({ ...issuedBy, kind: 'node', memberName: name, hosts: [] }, publicKeyPem) };
  };

  const requireJoinable = (name: string, publicKeyPem: string, record: NodeRecord | null): void => {
    if (!context.gate.isOpen()) throw gateClosedError(context);
    if (context.revokedCertificates.revokedAt({ serialNumber: serialForKey(publicKeyPem) }) !== null)
      throw nodeRemovedError(name);
    const isMember = context.observer.feed.get().members.some((member) => member.name === name);
    if (record === null ? isMember : record.publicKeyPem !== publicKeyPem) throw nameTakenError(name);
  };

  const register = async (
    { token: plaintext, name, facts, publicKeyPem }: NodeJoinRequest & { readonly publicKeyPem: string },
    from: string,
    signal: AbortSignal,
  ): Promise<{ certPem: string }> => {
    const serial = serialForKey(publicKeyPem);
    return retryOnConflict({ signal }, async () => {
      const token = await verifyToken({ plaintext, joinId: serial }, signal);
      const { uses } = token.value;
      const isRetry = hasUsedToken(token.value, { serial, name });
      const found = await store.get(name, signal);
      requireTokenName(token.value, name);
      const isTakeover =
        token.value.replaces !== undefined && found?.value.isVacant && found.value.publicKeyPem !== null;
      const existing =
        found && isTakeover && !isRetry ? { ...found.value, publicKeyPem, facts, isVacant: undefined } : found?.value;
      requireJoinable(name, publicKeyPem, existing ?? null);
      if (found === null && isRetry) throw nodeRemovedError(name);
      // Issue the certificate before using up the token, because this replica may not have the CA's key.
      const certificate = await issueCertificate(name, publicKeyPem);
      if (isRetry) return certificate;
      const atMs = clock.now();
      const record = { ...buildNodeRecord({ name, publicKeyPem, facts }, atMs), joinedInGeneration: generation };
      const event = await context.events.toPut(
        { type: 'node.joined', subject: name, detail: `Joined from ${from} with join token ${token.value.id}` },
        signal,
      );
      const parts: Txn[] = [
        {
          compares: [store.unchanged(name, found?.modRevision ?? 0n)],
          then: [event, store.put(existing ?? record)],
        },
      ];
      const used = { ...token.value, uses: [...uses, { joinId: serial, memberName: name, atMs, from }] };
      await context.stores.tokens.replace(token, used, { deferTxn: (txn) => parts.push(txn) });
      const txn = { compares: parts.flatMap(({ compares }) => compares), then: parts.flatMap(({ then }) => then) };
      return (await commit({ etcd }, txn, { signal })).ok ? certificate : RETRY;
    });
  };

  const withLock = createMutex();
  /**
   * Registers a host as a node and returns its certificate. Throws `JOIN_TOKEN_INVALID`, `JOIN_TOKEN_EXHAUSTED`,
   * `CONFLICT` if the name is taken, or `CERTIFICATE_REVOKED` for the key of a removed node.
   */
  const join = async (request: NodeJoinRequest, from: string, signal: AbortSignal): Promise<NodeJoinResponse> => {
    const { publicKeyPem } = await readCsr(request.csrPem);
    // Joins take turns, because those with the same token all update its record. Only a valid token gets a turn.
    await verifyToken({ plaintext: request.token, joinId: serialForKey(publicKeyPem) }, signal);
    const others = (await store.list(signal)).flatMap(({ name, facts }) => (name === request.name ? [] : [facts.arch]));
    const { verdict, detail, fix } = evaluateArchitecture(
      request.facts.arch,
      others.length > 0 ? others : [process.arch],
    );
    const certificate = await withLock(() => register({ ...request, publicKeyPem }, from, signal), signal);
    return verdict === 'pass' ? certificate : { ...certificate, warning: `${detail}. ${fix}` };
  };
  return { issueCertificate, join };
};

/**
 * Returns true if this host has already used the token. Throws if the host used it under another name, or if the token
 * has no uses left.
 */
const hasUsedToken = (
  { uses, maxUses }: JoinTokenRecord,
  { serial, name }: { readonly serial: string; readonly name: string },
): boolean => {
  const ownUse = uses.find((use) => use.joinId === serial);
  // A host can repeat its use even after the token has expired, so the repeat must not register a second name.
  if (ownUse !== undefined && ownUse.memberName !== name)
    throw new AppError('CONFLICT', { message: `this host has already joined as ${ownUse.memberName}` });
  if (ownUse === undefined && uses.length >= maxUses)
    throw new AppError('JOIN_TOKEN_EXHAUSTED', { message: 'the join token has reached its maximum number of uses' });
  return ownUse !== undefined;
};

const nodeRemovedError = (name: string): AppError =>
  new AppError('CERTIFICATE_REVOKED', {
    message: `host ${name} was removed from the cluster`,
    hint: advice`To add the host again, run ${step('add-host', null, '--vms-only')}, then run the printed command on the host.`,
  });

const nameTakenError = (name: string): AppError =>
  new AppError('CONFLICT', {
    message: `another host in this cluster is already named ${name}`,
    hint: advice`Choose a different name. If the other host is permanently gone, run ${step('replace-host', name)} or ${step('remove-host', name)}.`,
  });

const gateClosedError = ({ gate }: Pick<AdmissionContext, 'gate'>): AppError =>
  !gate.isKnown()
    ? suspensionUnknownError()
    : new AppError('CLONE_SUSPENDED', {
        message:
          'this cluster is suspended because it was cloned or restored from another cluster, so it does not manage hosts',
      });
