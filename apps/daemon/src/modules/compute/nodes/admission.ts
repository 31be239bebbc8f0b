/**
 * Who is a node. A token buys a record with the host's key in it, and a certificate. The key is what counts from then on: a node that was off while its
 * certificate ran out, or the CA was replaced, is still itself. The certificate alone counts only where it is older than the data that have no record of it.
 */

import type { X509Certificate } from 'node:crypto';
import { BACKDATE_MS } from '@quorate/core/cluster/certificate-life';
import type { NodeJoinRequest } from '@quorate/core/compute/node-wire';
import { AppError } from '@quorate/core/errors/app-error';
import { stateUnknown } from '@quorate/kit/outward-gate';
import type { PeerIdentity } from '@quorate/pki/api';
import { publicKeySha256 } from '@quorate/pki/chain';
import { readCsr } from '@quorate/pki/csr';
import { publicKeyOf } from '@quorate/pki/keys';
import { createIssuer } from '@quorate/pki/leaf';
import { nodeSerial, subjectOf } from '@quorate/pki/names';
import type { Here } from '../../../platform/context';
import { commit, type Txn } from '../../../platform/store/txn';
import type { JoinRoom } from '../../cluster/join/service';
import type { JoinTokenRow } from '../../cluster/join/tokens-store';
import type { WithClusterStores } from '../../cluster/stores';
import type { KnownNodes, NodeRow, NodesStore } from './store';

/** `identity` null: the certificate is not a valid one of this cluster. */
export type Shown = { readonly certificate: X509Certificate; readonly identity: PeerIdentity | null };
/** `publicKeyPem` null: the replica of this name. `isCertified`: its certificate was a valid one when it dialled. */
export type Caller = {
  readonly name: string;
  readonly publicKeyPem: string | null;
  readonly serialNumber: string;
  readonly isCertified: boolean /** It is let in without a record: a replica, or a node of before a restore or a recovery. */;
  readonly needsNoRecord: boolean;
};

export type AdmissionHere = Pick<
  Here,
  'ca' | 'clock' | 'clusterId' | 'etcd' | 'events' | 'gate' | 'generation' | 'generationSinceMs' | 'observer' | 'self'
> &
  WithClusterStores & {
    readonly ended: { readonly endedAt: (certificate: { readonly serialNumber: string }) => number | null };
  };
export type ProveToken = JoinRoom['proveNodeToken'];

export const serialOfKey = (publicKeyPem: string): string => nodeSerial(publicKeySha256(publicKeyPem));

/** Whom a certificate claims to be for; `refusalOf` judges it. */
export const callerOf = (
  { generation, generationSinceMs }: Pick<Here, 'generation' | 'generationSinceMs'>,
  { certificate, identity }: Shown,
): Caller => {
  if (identity?.kind === 'replica')
    return {
      name: identity.memberName,
      publicKeyPem: null,
      serialNumber: certificate.serialNumber,
      isCertified: true,
      needsNoRecord: true,
    };
  const publicKeyPem = publicKeyOf(certificate.toString());
  const isOfBefore =
    (identity?.generation ?? generation) < generation ||
    Date.parse(certificate.validFrom) + BACKDATE_MS < (generationSinceMs ?? 0);
  return {
    name: subjectOf(certificate).UID ?? '',
    publicKeyPem,
    serialNumber: serialOfKey(publicKeyPem),
    isCertified: identity?.kind === 'node',
    needsNoRecord: isOfBefore,
  };
};

/** Why it may not be linked now; null: it may. */
export const refusalOf = (
  here: Pick<AdmissionHere, 'ended' | 'gate'>,
  known: KnownNodes | null,
  caller: Caller,
): AppError | null => {
  if (known === null) return new AppError('STARTING', { message: 'this replica is still starting' });
  const row = known.records.get(caller.name)?.value;
  const isRecorded = row?.publicKeyPem === caller.publicKeyPem;
  if (!isRecorded && !caller.isCertified)
    return new AppError('UNAUTHENTICATED', {
      message: 'the client certificate does not belong to a node of this cluster',
    });
  if (here.ended.endedAt(caller) !== null) return removed(caller.name);
  if (row !== undefined && !isRecorded) return taken(caller.name);
  if (row === undefined && !caller.needsNoRecord)
    return new AppError('UNAUTHENTICATED', { message: `node ${caller.name} is not registered in this cluster` });
  return here.gate.isOpen() ? null : gateClosed(here);
};

export const createAdmission = (
  here: AdmissionHere,
  { store, proveToken }: { readonly store: NodesStore; readonly proveToken: ProveToken },
) => {
  const { clock, clusterId, etcd, generation } = here;
  const certify = async (name: string, publicKeyPem: string): Promise<{ certPem: string }> => {
    const issue = await createIssuer(here.ca(), { memberName: here.self().name, nowMs: Date.now() });
    return { certPem: await issue({ kind: 'node', clusterId, generation, memberName: name, hosts: [] }, publicKeyPem) };
  };

  const requireFree = (name: string, publicKeyPem: string, row: NodeRow | null): void => {
    if (!here.gate.isOpen()) throw gateClosed(here);
    if (here.ended.endedAt({ serialNumber: serialOfKey(publicKeyPem) }) !== null) throw removed(name);
    const isMember = here.observer.feed.get().members.some((member) => member.name === name);
    if (row === null ? isMember : row.publicKeyPem !== publicKeyPem) throw taken(name);
  };

  /** Throws JOIN_TOKEN_INVALID, JOIN_TOKEN_EXHAUSTED, CONFLICT for a name that is taken, CERTIFICATE_REVOKED for the key of a node that was removed. */
  const join = async (
    { token: plaintext, name, csrPem, facts }: NodeJoinRequest,
    from: string,
    signal: AbortSignal,
  ): Promise<{ certPem: string }> => {
    const { publicKeyPem } = await readCsr(csrPem);
    const serial = serialOfKey(publicKeyPem);
    for (;;) {
      const token = await proveToken({ plaintext, joinId: serial }, signal);
      const { uses } = token.value;
      const isRepeat = hasUsed(token.value, { serial, name });
      const found = await store.get(name, signal);
      requireFree(name, publicKeyPem, found?.value ?? null);
      if (found === null && isRepeat) throw removed(name);
      // Before anything is spent: this replica may lack the key of the CA.
      const certificate = await certify(name, publicKeyPem);
      if (isRepeat) return certificate;
      const atMs = clock.now();
      const row: NodeRow = {
        v: 1,
        name,
        publicKeyPem,
        facts,
        isAlive: false,
        sinceMs: atMs,
        isDrained: false,
        joinedAtMs: atMs,
      };
      const told = await here.events.toPut(
        { type: 'node.joined', subject: name, detail: `Joined from ${from} with join token ${token.value.id}` },
        signal,
      );
      const parts: Txn[] = [
        { compares: [store.unchanged(name, found?.modRevision ?? 0n)], then: [told, store.put(found?.value ?? row)] },
      ];
      const used = { ...token.value, uses: [...uses, { joinId: serial, memberName: name, atMs, from }] };
      await here.stores.tokens.replace(token, used, { together: (txn) => parts.push(txn) });
      const txn = { compares: parts.flatMap(({ compares }) => compares), then: parts.flatMap(({ then }) => then) };
      if ((await commit({ etcd }, txn, { signal })).ok) return certificate;
    }
  };
  return { certify, join };
};

/** Whether this host has spent a use already; throws when it has not, and cannot. */
const hasUsed = (
  { uses, maxUses }: JoinTokenRow,
  { serial, name }: { readonly serial: string; readonly name: string },
): boolean => {
  const own = uses.find((use) => use.joinId === serial);
  // A use that is repeated outlives the token; it buys no second name.
  if (own !== undefined && own.memberName !== name)
    throw new AppError('CONFLICT', { message: `this host has already joined as node ${own.memberName}` });
  if (own === undefined && uses.length >= maxUses)
    throw new AppError('JOIN_TOKEN_EXHAUSTED', { message: 'the join token has reached its maximum number of uses' });
  return own !== undefined;
};

const removed = (name: string): AppError =>
  new AppError('CERTIFICATE_REVOKED', {
    message: `node ${name} was removed from the cluster`,
    hint: 'To add the node again, run "quorate node token create", then run the printed command on the node.',
  });

const taken = (name: string): AppError =>
  new AppError('CONFLICT', {
    message: `another host in this cluster is already named ${name}`,
    hint: `Choose a different name. If the other host is permanently gone, run "quorate node delete ${name}".`,
  });

const gateClosed = ({ gate }: Pick<AdmissionHere, 'gate'>): AppError =>
  !gate.isKnown()
    ? stateUnknown()
    : new AppError('CLONE_SUSPENDED', {
        message:
          'this cluster is suspended because it was cloned or restored from another cluster, so it does not manage nodes',
      });
