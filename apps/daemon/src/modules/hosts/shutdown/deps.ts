/** The dependencies and the calls that the files of the cluster shutdown share. */

import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostRecord } from '../../nodes/host-service/reports';
import type { ShutdownRecord } from '../../resources/definitions/shutdown';
import type { GuestShutdown } from '../../vms/lifecycle/cluster-shutdown';

export type ShutdownContext = Pick<
  ServiceContext,
  'restoreHold' | 'clock' | 'config' | 'etcd' | 'gate' | 'logger' | 'observer' | 'operations' | 'self'
>;
export type ShutdownServices = {
  readonly calls: HostCalls;
  readonly guests: GuestShutdown;
  readonly listHosts: ListClusterHosts;
  readonly readReports: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
  readonly publishProblems: (problems: Partial<PublishedFacts>) => void;
};
export type ShutdownDeps = ShutdownContext &
  ShutdownServices & {
    /** Returns true if this process was already running when the shutdown was requested. */
    readonly isWitness: (shutdown: Pick<ShutdownRecord, 'id'>) => boolean;
  };

/** Two calls in a row must take less time than another replica waits for the coordinator. */
export const HOST_TIMEOUT_MS = 3_000;
const MAX_ERROR_LENGTH = 200;

/** Returns the message of a host's error, short enough for the record. */
export const describeHostError = (error: unknown): string => toAppError(error).message.slice(0, MAX_ERROR_LENGTH);

/** Asks hosts for their boot IDs. The stored report counts for a host whose service is slow. */
export const findBoots = async (deps: ShutdownDeps, names: readonly string[], signal: AbortSignal) => {
  const reports = await deps.readReports(signal);
  const findBoot = async (name: string) => {
    try {
      const { system } = await deps.calls(name).call('observe', {}, withTimeout(signal, HOST_TIMEOUT_MS));
      return { name, bootId: system.bootId, error: null };
    } catch (error) {
      signal.throwIfAborted();
      const stored = isAppError(error, 'HOST_NOT_MANAGED') ? undefined : reports.get(name);
      const bootId = stored?.problem === null ? stored.report?.system.bootId : undefined;
      return bootId === undefined
        ? { name, bootId: null, error: describeHostError(error) }
        : { name, bootId, error: null };
    }
  };
  return Promise.all(names.map(findBoot));
};
