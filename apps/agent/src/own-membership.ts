/** What makes a host without etcd a node of one cluster: its key, its certificate, whom it trusts and dials. One file beside the key, replaced as a whole. */
import { join } from 'node:path';
import { renewsAtMs } from '@quorate/core/cluster/certificate-life';
import { ENDED_SERIALS_MAX, NODE_JOIN_PATH, NodeCertificateSchema, nodeAsks } from '@quorate/core/compute/node-wire';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import type { Invitation } from '@quorate/core/join/invitation';
import { createReplicaClient } from '@quorate/host/replica-client';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { parseClusterCa } from '@quorate/pki/ca';
import { chainIn, identifyPeer } from '@quorate/pki/chain';
import { createCsr } from '@quorate/pki/csr';
import { generateKey } from '@quorate/pki/keys';
import { leafKeyType } from '@quorate/pki/leaf';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { z } from 'zod';
import type { Membership } from './dial';
import type { AgentHere } from './here';
import { hostFacts } from './run-agent';

const JoinedSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  clusterId: z.string(),
  /** The newest that it has obeyed. */
  generation: z.number().int(),
  keyPem: z.string(),
  certPem: z.string(),
  trustPem: z.string(),
  replicaUrls: z.array(z.string()),
  /** Serial numbers of the certificates of removed members. */
  endedSerials: z.array(z.string()).optional(),
});
export type Joined = z.infer<typeof JoinedSchema>;

const LOOK_EVERY_MS = 3_600_000;
const fileIn = (dir: string): string => join(dir, 'node.json');
const save = (dir: string, joined: Joined): Promise<void> =>
  writeFileAtomic(fileIn(dir), `${JSON.stringify(joined)}\n`);

/** Null: this host is no node. Throws RECORD_UNREADABLE. */
export const readJoined = async (dir: string): Promise<Joined | null> => {
  const text = await readFileIfExists(fileIn(dir));
  try {
    return text === null ? null : JoinedSchema.parse(JSON.parse(text));
  } catch {
    // biome-ignore lint/style/useErrorCause: what the parser says may quote the key.
    throw new AppError('RECORD_UNREADABLE', {
      message: `cannot read ${fileIn(dir)}`,
      hint: 'Delete the file, delete the node from the cluster, and join the node again.',
    });
  }
};

type Joining = { readonly dir: string; readonly name: string; readonly invitation: Invitation };

/** Asks one replica after the other. A node of that cluster stays itself, and takes the addresses, the CA and the generation that it finds now. */
export const joinAsNode = async (joining: Joining, signal: AbortSignal): Promise<Joined> => {
  let last: unknown = null;
  for (const url of joining.invitation.urls) {
    try {
      return await joinAt(url, joining, signal);
    } catch (error) {
      signal.throwIfAborted();
      const { code } = toAppError(error);
      if (errorRow(code).http < 500 && code !== 'JOIN_UNREACHABLE' && code !== 'CA_KEY_MISSING') throw error;
      last = error;
    }
  }
  throw last;
};

const joinAt = async (url: string, { dir, name, invitation }: Joining, signal: AbortSignal): Promise<Joined> => {
  const { hostname, port } = new URL(url);
  const { caCertPem } = await fetchPinnedCa({
    host: hostname.replace(/^\[|\]$/g, ''),
    port: Number(port || 443),
    fingerprint: invitation.caFingerprint,
    signal,
  });
  const { clusterId } = parseClusterCa({ certPem: caCertPem, keyPem: null });
  const before = await readJoined(dir);
  if (before !== null && before.clusterId !== clusterId)
    throw new AppError('CONFLICT', {
      message: 'this host is already a node of another cluster',
      hint: `Delete the node from the other cluster, delete ${fileIn(dir)}, and retry.`,
    });
  // On disk before it is shown: a join whose answer is lost is repeated with it.
  const pendingFile = join(dir, 'joining.key');
  const pendingKey = async (): Promise<string> => {
    const keyPem = (await readFileIfExists(pendingFile)) ?? (await generateKey(leafKeyType(caCertPem))).keyPem;
    await writeFileAtomic(pendingFile, keyPem);
    return keyPem;
  };
  const client = createReplicaClient(pinnedTlsOptions(caCertPem));
  const ask = async (keyPem: string) => {
    const body = { token: invitation.token, name, csrPem: await createCsr(keyPem, name), facts: hostFacts() };
    return {
      keyPem,
      ...(await client.call({
        url,
        method: 'POST',
        path: NODE_JOIN_PATH,
        body,
        schema: NodeCertificateSchema,
        signal,
      })),
    };
  };
  try {
    // The key of a node that was removed has ended with it.
    const { keyPem, certPem } = await ask(before?.name === name ? before.keyPem : await pendingKey()).catch(
      async (error: unknown) => {
        if (!isAppError(error, 'CERTIFICATE_REVOKED')) throw error;
        if (before?.name !== name) await removeFile(pendingFile);
        return ask(await pendingKey());
      },
    );
    const generation = identifyPeer(chainIn(certPem), caCertPem)?.generation ?? 1;
    const joined: Joined = {
      v: 1,
      name,
      clusterId,
      generation,
      keyPem,
      certPem,
      trustPem: caCertPem,
      replicaUrls: invitation.urls,
    };
    await save(dir, joined);
    await removeFile(pendingFile);
    return joined;
  } finally {
    client.close();
  }
};

/** Keeps what replicas tell, and has the certificate renewed when it is due, or not of the CA and the generation that it has heard of last. */
export const ownMembership = (
  here: Pick<AgentHere, 'clock' | 'dir' | 'logger' | 'signal'>,
  first: Joined,
): Membership => {
  let joined = first;
  let caPem = '';
  let renewing: Loop | null = null;
  const inTurn = createOneAtATime();
  const change = (part: () => Partial<Joined>): Promise<void> =>
    inTurn(async () => {
      const next = { ...joined, ...part() };
      if (JSON.stringify(next) !== JSON.stringify(joined)) await save(here.dir, next);
      joined = next;
    }, here.signal);
  const renew = async (ask: AgentHere['ask'], signal: AbortSignal): Promise<void> => {
    const chain = chainIn(joined.certPem);
    const isFit = () => identifyPeer(chainIn(joined.certPem), caPem)?.generation === joined.generation;
    if (
      chain[0] !== undefined &&
      isFit() &&
      here.clock.now() < renewsAtMs({ from: chain[0].validFrom, to: chain[0].validTo })
    )
      return;
    const { certPem } = await ask(nodeAsks.renew, {}, signal);
    await change(() => ({ certPem }));
    if (!isFit())
      throw new AppError('CERT_INVALID', {
        message: 'the replica that renewed the certificate does not use the current CA yet',
      });
    here.logger.info('renewed the node certificate');
  };
  return {
    credentials: async () => joined,
    obey: (generation) => change(() => ({ generation: Math.max(generation, joined.generation) })),
    returnTo: (generation) => change(() => ({ generation })),
    hear: async (briefing, ask) => {
      const endedSerials = () =>
        [...new Set([...(joined.endedSerials ?? []), ...briefing.endedSerials])].slice(-ENDED_SERIALS_MAX);
      await change(() => ({
        trustPem: briefing.trustPem,
        replicaUrls: briefing.replicaUrls.toSorted(),
        endedSerials: endedSerials(),
      }));
      ({ caPem } = briefing);
      renewing?.wake();
      renewing ??= runLoop({
        ...here,
        name: 'certificate',
        everyMs: LOOK_EVERY_MS,
        run: (signal) => renew(ask, signal),
      });
    },
  };
};
