/**
 * Sends rejoin requests for a replica that was removed, belongs to an old generation, or has unusable data. The replica
 * authenticates with its existing certificate. After the cluster admits the replica, the replica sets its data aside
 * and joins like any other host.
 */
import { join } from 'node:path';
import type { AppError } from '@quorate/core/errors/app-error';
import {
  type RejoinReason,
  type RejoinResponse,
  RejoinResponseSchema,
  type RejoinTicket,
} from '@quorate/core/join/rejoin';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { systemClock } from '@quorate/kit/clock';
import { acquireLock } from '@quorate/kit/file-lock';
import { chooseSetAsideFolder, setAside } from '@quorate/kit/set-aside';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readTrust } from '@quorate/pki/ca-trust';
import { openReplicaClient } from '../modules/certificates/keyring';
import { readJoinerState, removeJoinerState } from '../modules/cluster/join/joiner-state';
import { saveRejoinTicket } from '../modules/cluster/join/rejoin-ticket';
import { readMemberCache } from '../modules/cluster/status/member-cache';
import { type Identity, readIdentity } from '../modules/cluster/supervisor/identity';
import { toInstallPaths } from './host';
import type { RunOptions } from './run-options';

export type RejoinOptions = Pick<RunOptions, 'config' | 'paths' | 'logger'>;

const REQUEST_TIMEOUT_MS = 10_000;

/** A client that asks the other replicas to admit this host again. */
export type RejoinClient = {
  /** Sends the request to each replica in turn. Resolves to the first response, or null if no replica responded. */
  readonly requestRejoin: (reason: RejoinReason, stop: AbortSignal) => Promise<RejoinResponse | null>;
  readonly close: () => void;
};

/**
 * Creates a client for rejoin requests. If `failure` contains the URL of a replica, that replica is tried first.
 *
 * @returns Null if this host has no cluster CA, knows no other replica, or is configured with
 *   `membership.rejoin: never`.
 */
export const createRejoinClient = async (options: RejoinOptions, failure: AppError): Promise<RejoinClient | null> => {
  if (options.config.membership.rejoin === 'never') return null;
  const peers = await openFormerPeers(options, typeof failure.data.url === 'string' ? [failure.data.url] : []);
  if (peers === null) return null;
  const { client, urls, standby } = peers;
  return {
    requestRejoin: async (reason, stop) => {
      for (const url of urls) {
        const request = {
          url,
          method: 'POST',
          path: '/v1/replica/rejoin',
          body: { reason, standby },
          schema: RejoinResponseSchema,
          signal: stop,
          timeoutMs: REQUEST_TIMEOUT_MS,
        } as const;
        const response = await client.call(request).catch(() => null);
        if (response !== null || stop.aborted) return response;
      }
      return null;
    },
    close: client.close,
  };
};

/** The replicas that this host last knew, and a client to call them. */
export type FormerPeers = {
  readonly client: ReplicaClient;
  readonly urls: readonly string[];
  readonly clusterId: string;
  /** True if this host was a standby replica. */
  readonly standby: boolean;
};

/**
 * Returns the other replicas in this host's member cache, and a client that presents this host's existing certificate.
 * The caller must close the client.
 *
 * @param preferredUrls - Replica URLs to list before the cached ones.
 * @returns Null if no other replica is known or the cluster CA cannot be read.
 */
export const openFormerPeers = async (
  { config, paths }: Pick<RejoinOptions, 'config' | 'paths'>,
  preferredUrls: readonly string[] = [],
): Promise<FormerPeers | null> => {
  const identity = await tryReadIdentity(paths.dataDir);
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null);
  const localName = identity?.memberName ?? config.etcd.name;
  const members = await readMemberCache(paths.dataDir);
  const cachedUrls = members.flatMap(({ name, replicaUrl }) =>
    name === localName || replicaUrl === null ? [] : [replicaUrl],
  );
  const urls = [...new Set([...preferredUrls, ...cachedUrls])];
  if (ca === null || urls.length === 0) return null;
  const client = openReplicaClient(toInstallPaths(paths).pkiDir, {
    certPem: (await readTrust(paths.caCertFile, ca)).pem,
  });
  return {
    client,
    urls,
    clusterId: ca.clusterId,
    standby: members.some(({ name, role }) => name === localName && role === 'standby'),
  };
};

/** Reads this host's identity file. Returns null if the file is missing or corrupt. */
export const tryReadIdentity = (dataDir: string): Promise<Identity | null> => readIdentity(dataDir).catch(() => null);

/**
 * Returns true if the next start can continue a join. An interrupted join that has installed its member cannot continue
 * if that member belongs to an old generation.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the state of the join is unreadable.
 */
export const hasResumableJoin = async (dataDir: string, reason: RejoinReason | undefined): Promise<boolean> => {
  const state = await readJoinerState(dataDir);
  if (state === null || reason !== 'fenced') return state !== null;
  return state.joinId !== (await tryReadIdentity(dataDir))?.joinId;
};

/**
 * Saves a rejoin ticket, so that every later start of this host continues the join. Does nothing if an administrator
 * has started a join manually in the meantime.
 */
export const scheduleRejoin = async (
  { config, paths }: RejoinOptions,
  ticket: RejoinTicket,
  reason: RejoinReason,
): Promise<void> => {
  const { dataDir } = paths;
  const lock = await acquireLock(join(dataDir, 'quorated.lock'));
  try {
    if (await hasResumableJoin(dataDir, reason)) return;
    await removeJoinerState(dataDir);
    const identity = await tryReadIdentity(dataDir);
    // An unreadable identity file would prevent the next start from joining.
    if (identity === null) {
      const folder = await chooseSetAsideFolder(dataDir, systemClock.now());
      await setAside({ dataDir, items: [join(dataDir, 'identity.json')] }, folder);
    }
    const { name: formerName } = config.etcd;
    await saveRejoinTicket(
      { dataDir, name: identity?.memberName ?? formerName, formerName, nowMs: systemClock.now() },
      ticket,
    );
  } finally {
    await lock.release();
  }
};
