import type { PublishedFacts } from '@quorate/core/health/catalog';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostRecord } from '../../nodes/host-service/reports';
import { readDeviceDefinitions } from '../../resources/definitions/device';
import { findMissingDevices } from './mappings';

type HealthContext = Pick<ServiceContext, 'logger' | 'observer' | 'resources' | 'signal' | 'untilServing'>;
type HealthDeps = {
  readonly listHosts: ListClusterHosts;
  readonly readRecords: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
  readonly publishProblems: (problems: Partial<PublishedFacts>) => void;
};

const TICK_MS = 10_000;

/** Starts the loop that compares the named devices with the stored reports of the hosts that are online. */
export const startDeviceHealth = (context: HealthContext, { listHosts, readRecords, publishProblems }: HealthDeps) => {
  const run = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    const records = await readRecords(signal);
    const definitions = records.size === 0 ? new Map() : await readDeviceDefinitions(context.resources, signal);
    const hosts = definitions.size === 0 ? [] : await listHosts(signal);
    const hardware = hosts.flatMap(({ name, isOnline }) => {
      const devices = records.get(name)?.report?.devices;
      return isOnline && devices !== undefined ? [[name, devices] as const] : [];
    });
    publishProblems({ HOST_DEVICE_MISSING: findMissingDevices(definitions, new Map(hardware)) });
  };
  const { logger, observer, signal } = context;
  runLoop({ name: 'device-health', everyMs: TICK_MS, pause: { until: observer.changes }, signal, logger, run });
};
