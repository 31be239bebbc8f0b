/**
 * Connects the suspension service to the daemon, and provides the startup steps that must run before the cluster may
 * have external effects.
 */

import { networkInterfaces } from 'node:os';
import type { KnownMember } from '@quorate/core/join/known-member';
import { ReplicaStatusSchema } from '@quorate/core/join/wire';
import { canonicalAddress, isLoopbackHost } from '@quorate/core/text/address';
import { readHostFingerprint } from '@quorate/host/host-fingerprint';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { WithClusterStores } from '../stores';
import { createSuspensionService, type DataOrigin, type SuspensionService } from './suspension';

const WATCH_RETRY_MS = 1_000;
const DUPLICATE_PROBE_TIMEOUT_MS = 1_500;
const DUPLICATE_POLL_INTERVAL_MS = 5_000;

/**
 * Creates the suspension service from the service context. The gate stays closed until `startSuspensionService` has
 * run.
 */
export const createReplicaSuspension = (
  context: Pick<
    ServiceContext,
    'clock' | 'clusterId' | 'events' | 'gate' | 'generation' | 'logger' | 'paths' | 'self'
  > &
    WithClusterStores,
): SuspensionService =>
  createSuspensionService({
    store: context.stores.suspension,
    gate: context.gate,
    readFingerprint: () => readHostFingerprint(),
    self: context.self,
    clock: context.clock,
    recordEvent: context.events.record,
    clusterId: context.clusterId,
    generation: context.generation,
    dataDir: context.paths.dataDir,
    logger: context.logger.child({ component: 'clone-detection' }),
  });

type DuplicateCheckContext = Pick<ServiceContext, 'client' | 'self'> & {
  readonly suspension: Pick<SuspensionService, 'reportDuplicate'>;
  readonly cachedMembers: readonly KnownMember[];
  readonly report: (line: string) => void;
};

/**
 * Checks, before etcd starts, whether another host responds with this replica's identity at its previous address. If
 * so, one of the two hosts is a clone. Two voters with the same ID would break the guarantees of a quorum, so this
 * function waits until the other host stops. A single-voter cluster starts anyway, but is suspended.
 */
export const waitForDuplicateToStop = async (
  { client, self, suspension, cachedMembers, report }: DuplicateCheckContext,
  signal: AbortSignal,
): Promise<void> => {
  const { name, replicaUrl } = self();
  const previousUrl = cachedMembers.find((member) => member.name === name)?.replicaUrl ?? null;
  if (previousUrl === null || previousUrl === replicaUrl || isLocalHost(new URL(previousUrl).hostname)) return;
  const isDuplicateRunning = async (): Promise<boolean> => {
    const request = {
      url: previousUrl,
      method: 'GET',
      path: '/v1/replica/status',
      schema: ReplicaStatusSchema,
      signal,
      timeoutMs: DUPLICATE_PROBE_TIMEOUT_MS,
    } as const;
    const response = await client()
      .call(request)
      .catch(() => null);
    return response?.name === name;
  };
  for (let attempt = 0; await isDuplicateRunning(); attempt += 1) {
    if (cachedMembers.filter(({ role }) => role === 'voter').length <= 1)
      return suspension.reportDuplicate(previousUrl);
    if (attempt === 0)
      report(
        `another host at ${previousUrl} has the same identity as this host, so one of the two hosts is a clone. etcd will start on this host after the other host stops. To add this host as a separate host, run: quorated join --force`,
      );
    await systemClock.sleep(DUPLICATE_POLL_INTERVAL_MS, signal);
  }
};

/** Returns whether the host name is an address of this host, in which case the replica would query itself. */
const isLocalHost = (hostname: string): boolean => {
  const host = canonicalAddress(hostname) ?? hostname;
  return (
    isLoopbackHost(host) ||
    Object.values(networkInterfaces()).some((entries) => entries?.some(({ address }) => address === host))
  );
};

/**
 * Initializes the suspension state and starts watching it. Call this as soon as etcd serves, before any other write.
 */
export const startSuspensionService = async (
  {
    logger,
    suspension,
    signal: lifetime,
  }: Pick<ServiceContext, 'logger' | 'signal'> & {
    readonly suspension: Pick<SuspensionService, 'follow' | 'initialize'>;
  },
  origin: DataOrigin,
  signal: AbortSignal,
): Promise<void> => {
  await suspension.initialize(origin, signal);
  runLoop({ name: 'suspension', everyMs: WATCH_RETRY_MS, signal: lifetime, logger, run: suspension.follow });
};
