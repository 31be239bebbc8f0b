/**
 * What a replica says whose member was removed, whose generation is over, or whose data cannot be used: it asks the cluster to be let in again, with the
 * certificate that it had. Its data are set aside once it is let in; it joins then as any other host does.
 */
import { join } from 'node:path';
import type { AppError } from '@quorate/core/errors/app-error';
import { type RejoinAnswer, RejoinAnswerSchema, type RejoinReason, type RejoinTicket } from '@quorate/core/join/rejoin';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { systemClock } from '@quorate/kit/clock';
import { acquireLock } from '@quorate/kit/file-lock';
import { nameSetAside, setAside } from '@quorate/kit/set-aside';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readTrust } from '@quorate/pki/ca-trust';
import { openReplicaClient } from '../modules/cluster/certificates/keyring';
import { readMemberCache } from '../modules/cluster/health/member-cache';
import { readJoinerState } from '../modules/cluster/join/joiner-state';
import { takeTicket } from '../modules/cluster/join/ticket';
import { type Identity, readIdentity } from '../modules/cluster/supervisor/identity';
import { toInstallPaths } from './host';
import type { RunOptions } from './run-options';

export type Seeker = Pick<RunOptions, 'config' | 'paths' | 'logger'>;

const ASK_MS = 10_000;

export type RejoinAsker = {
  /** The first answer that any replica gives; null: nobody gave one. */
  readonly ask: (reason: RejoinReason, stop: AbortSignal) => Promise<RejoinAnswer | null>;
  readonly close: () => void;
};

/** Null: this host has nothing to show, knows nobody to ask, or may not (membership.rejoin: never). */
export const openRejoinAsker = async (seeker: Seeker, failure: AppError): Promise<RejoinAsker | null> => {
  if (seeker.config.membership.rejoin === 'never') return null;
  const peers = await openFormerPeers(seeker, typeof failure.data.url === 'string' ? [failure.data.url] : []);
  if (peers === null) return null;
  const { client, urls, standby } = peers;
  return {
    ask: async (reason, stop) => {
      for (const url of urls) {
        const call = {
          url,
          method: 'POST',
          path: '/v1/replica/rejoin',
          body: { reason, standby },
          schema: RejoinAnswerSchema,
          signal: stop,
          timeoutMs: ASK_MS,
        } as const;
        const answer = await client.call(call).catch(() => null);
        if (answer !== null || stop.aborted) return answer;
      }
      return null;
    },
    close: client.close,
  };
};

export type FormerPeers = {
  readonly client: ReplicaClient;
  readonly urls: readonly string[];
  readonly clusterId: string /** This host stood by. */;
  readonly standby: boolean;
};

/** The other replicas that this host remembers, and a client that shows the certificate it has. Null: there is nobody, or nothing to show. */
export const openFormerPeers = async (
  { config, paths }: Pick<Seeker, 'config' | 'paths'>,
  first: readonly string[] = [],
): Promise<FormerPeers | null> => {
  const identity = await knownIdentity(paths.dataDir);
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null);
  const self = identity?.memberName ?? config.etcd.name;
  const members = await readMemberCache(paths.dataDir);
  const remembered = members.flatMap(({ name, replicaUrl }) =>
    name === self || replicaUrl === null ? [] : [replicaUrl],
  );
  const urls = [...new Set([...first, ...remembered])];
  if (ca === null || urls.length === 0) return null;
  const client = openReplicaClient(toInstallPaths(paths).pkiDir, {
    certPem: (await readTrust(paths.caCertFile, ca)).pem,
  });
  return {
    client,
    urls,
    clusterId: ca.clusterId,
    standby: members.some(({ name, role }) => name === self && role === 'standby'),
  };
};

/** Null: there is none, or it is damaged itself. */
export const knownIdentity = (dataDir: string): Promise<Identity | null> => readIdentity(dataDir).catch(() => null);

/** From here on every start of this host goes on with the join. A join that somebody asked for by hand meanwhile goes before. */
export const joinWithTicket = async ({ config, paths }: Seeker, ticket: RejoinTicket): Promise<void> => {
  const { dataDir } = paths;
  const lock = await acquireLock(join(dataDir, 'quorated.lock'));
  try {
    if ((await readJoinerState(dataDir)) !== null) return;
    const identity = await knownIdentity(dataDir);
    // One that nobody can read would keep the next start from joining.
    if (identity === null)
      await setAside({ dataDir, items: [join(dataDir, 'identity.json')] }, nameSetAside(systemClock.now()));
    const { name: formerName } = config.etcd;
    await takeTicket(
      { dataDir, name: identity?.memberName ?? formerName, formerName, nowMs: systemClock.now() },
      ticket,
    );
  } finally {
    await lock.release();
  }
};
