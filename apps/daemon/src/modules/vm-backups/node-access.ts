/** Gives a host the access to a repository that one job needs. See "Access to repositories" in DESIGN.md. */

import { describeServedRepository, withRelay, withRemoteRepository } from '@quorate/agent/client/remote-repository';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { advice, step } from '@quorate/core/steps/advice';
import { compareNatural } from '@quorate/core/text/natural-order';
import {
  type BackupAccess,
  REPOSITORY_PAGE_SIZE,
  type RelayTask,
  type RepositoryAccess,
  type RepositoryDestination,
} from '@quorate/core/vm-backups/repository-calls';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { JobRun } from '../jobs/job-kind';
import { sortVmBackups } from '../resources/definitions/vm-backup';
import { toSeries } from '../resources/definitions/vm-backup-index';
import { removeStaleLocksFor, watchReader, watchTrust, watchVmOnNode } from './access-watch';
import type { BackupsDeps } from './deps';
import type { BackedUpVm } from './reader-nodes';
import { getPassword, getRepository, listSnapshots, type OpenRepository } from './repositories';

type Request = {
  readonly repository: OpenRepository;
  readonly node: string;
  readonly run: Pick<JobRun, 'log' | 'signal'>;
};
type TrustedRequest = Request & {
  /** What `node` may do, unless it is one of the repository's `directNodes`. */
  readonly permission: 'read' | 'append';
};
type NodeRequest = Request & {
  /** All that `node` can do, unless it is trusted. */
  readonly task: RelayTask;
  /** The ID of a VM on `node`. The access ends early if the node loses this VM. */
  readonly vmId?: string;
  /** The VM whose backup `node` verifies or browses. The access ends early if the node may no longer do that. */
  readonly readerOf?: BackedUpVm;
};
type WriteTask = Extract<RelayTask, { readonly kind: 'write' }>;
type NewSnapshot = Pick<WriteTask, 'metadata'> & { readonly spec: VmSpec; readonly repositoryId: string };
/** It must observe its signal. It runs again if the password was outdated. */
type UseAccess<Access, T> = (access: Access, signal: AbortSignal) => Promise<T>;

/** The first version with the stream `repository.relay`. */
const RELAY_VERSION = '0.7.0';
/** The limit is generous, because a disk can be larger than its record says, for example during a resize. */
const MIN_FILE_LIMIT_BYTES = 2 ** 40;

/**
 * Runs `use` with the access for a call to `node` that writes or reads one backup. A trusted node gets the password. For
 * any other node, the repository's trusted host does `task`, and the node gets only a connection to that host.
 *
 * @throws AppError A retryable `CONFLICT` if the node loses its reason for the access, if the host with the password
 *   loses its trust, or if a host is too old. This can have happened since the repository was opened.
 */
export const withNodeAccess = <T>(
  deps: BackupsDeps,
  { repository, node, task, run, vmId, readerOf }: NodeRequest,
  use: UseAccess<BackupAccess, T>,
): Promise<T> =>
  withRevocation(run.signal, async (revocation, signal) => {
    if (vmId !== undefined) watchVmOnNode(deps, { vmId, node }, revocation);
    if (readerOf !== undefined) watchReader(deps, { vm: readerOf, node }, revocation);
    signal.throwIfAborted();
    const { log } = run;
    const request = { repository, permission: task.kind === 'read' ? 'read' : 'append', run: { log, signal } } as const;
    const record = deps.nodeCache.get(node);
    if (record !== undefined && isTrustedNode(record)) return withTrustedAccess(deps, { ...request, node }, use);

    const server = repository.node;
    for (const host of [node, server]) requireRelayVersion(deps, host);
    const location = describeServedRepository(repository.destination, repository.destination.storageNode ?? server);
    return withTrustedAccess(deps, { ...request, node: server }, (access, useSignal) => {
      const relay = { client: node, server, repository: access, task, location, signal: useSignal, log };
      return withRelay(deps.links, relay, (relayed) => use(relayed, useSignal));
    });
  });

/**
 * Runs `use` with the password for a call to the trusted host `node`. Unless that host has the repository's pool or the
 * bucket's key, it gets a connection to another host that enforces `permission`, and that closes when `use` ends.
 *
 * @throws AppError A retryable `CONFLICT` if `node`, or the host that uses the bucket's key, is not trusted or loses its
 *   trust.
 */
export const withTrustedAccess = <T>(
  deps: BackupsDeps,
  { repository, node, permission, run }: TrustedRequest,
  use: UseAccess<RepositoryAccess, T>,
): Promise<T> =>
  withRevocation(run.signal, async (revocation, signal) => {
    const { storageNode: server = repository.node, ...destination } = repository.destination;
    const readPassword = async () => {
      const record = await getRepository(deps, repository.id, signal);
      signal.throwIfAborted();
      return getPassword(deps, record);
    };
    const useDestination = async (reachable: RepositoryDestination): Promise<T> => {
      // The password may have changed while the job was waiting.
      const password = await readPassword();
      try {
        return await use({ destination: reachable, password }, signal);
      } catch (error) {
        if (!isAppError(error, 'REPOSITORY_PASSWORD_INVALID')) throw error;
        // A cluster restore can return an old password, which any call on the trusted host corrects in the record.
        await listSnapshots(deps, repository, signal);
        const current = await readPassword();
        if (current === password) throw error;
        return use({ destination: reachable, password: current }, signal);
      }
    };
    const isDirect = node === server || repository.directNodes.includes(node);
    watchTrust(deps, node, revocation);
    if (destination.kind === 's3' && !isDirect) watchTrust(deps, server, revocation);
    signal.throwIfAborted();
    if (isDirect) return useDestination(destination);
    removeStaleLocksFor(deps, repository, signal);
    const route = { client: node, server, destination, permission, signal, log: run.log };
    return withRemoteRepository(deps.links, route, useDestination);
  });

/** Returns the task of a new backup, which can build only on the VM's own backups in that repository. */
export const planWriteTask = async (
  { index }: Pick<BackupsDeps, 'index'>,
  { spec, repositoryId, metadata }: NewSnapshot,
  signal: AbortSignal,
): Promise<WriteTask> => {
  // Until a backup is complete, its snapshot ID is only the claim of a node.
  const parentIds = sortVmBackups(await index.listSeries(toSeries(spec), signal))
    .filter(({ repository, phase }) => repository === repositoryId && (phase === 'kept' || phase === 'deleted'))
    .flatMap(({ snapshotId }) => snapshotId ?? [])
    .slice(0, REPOSITORY_PAGE_SIZE);
  const maxFileBytes = Math.max(MIN_FILE_LIMIT_BYTES, ...spec.disks.map(({ sizeBytes }) => 2 * sizeBytes));
  return { kind: 'write', parentIds, maxFileBytes, metadata };
};

/** Runs `use` with a controller that revokes an access, and with a signal that aborts when the access has ended. */
const withRevocation = async <T>(
  jobSignal: AbortSignal,
  use: (revocation: AbortController, signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const revocation = new AbortController();
  try {
    return await use(revocation, AbortSignal.any([jobSignal, revocation.signal]));
  } catch (error) {
    // The errors that follow from the end of the access say nothing about the repository.
    if (!jobSignal.aborted) revocation.signal.throwIfAborted();
    throw error;
  } finally {
    revocation.abort();
  }
};

/** An older node does not get the password instead, because a compromised node can report any version. */
const requireRelayVersion = ({ nodeCache }: BackupsDeps, host: string): void => {
  const version = nodeCache.get(host)?.quorateVersion;
  if (version === undefined || compareNatural(version, RELAY_VERSION) >= 0) return;
  throw new AppError('CONFLICT', {
    message: `backups and restores on a host that is not trusted require Quorate ${RELAY_VERSION}, but host ${host} runs ${version}`,
    hint: advice`Finish the upgrade with ${step('upgrade-cluster')}.`,
    data: { isFinal: false },
  });
};
