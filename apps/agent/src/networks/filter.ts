/**
 * Tracks which outside destinations guests may reach: the protected endpoints and the rules of each network.
 *
 * The replicas' reports are stored on disk, so the filter stays complete when the agent restarts without any replica.
 */
import { join } from 'node:path';
import type { FilterUpdate } from '@quorate/core/compute/network-calls';
import { type Endpoints, ProtectionSchema, RuleSetSchema } from '@quorate/core/compute/network-rules';
import { createAddressHistory, isHostName } from '@quorate/host/address-history';
import { localIpv4Networks } from '@quorate/host/local-addresses';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { createMutex } from '@quorate/kit/mutex';
import { z } from 'zod';
import type { AgentContext } from '../context';

const ReportsSchema = z.object({
  replicas: z.array(ProtectionSchema.extend({ replica: z.string() })),
  /** The newest rules that any replica has sent. */
  rules: RuleSetSchema,
});
type Reports = z.infer<typeof ReportsSchema>;

const EVERYWHERE = '0.0.0.0/0';
/** Until the first report arrives, the default management ports are blocked on every address. */
const BEFORE_FIRST_REPORT: Endpoints = { service: 'cluster', hosts: [EVERYWHERE], ports: [2_379, 2_380, 8_080, 8_443] };

/** Loads the reports that are stored in `dir`. */
export const openFilter = async ({ clock, logger }: Pick<AgentContext, 'clock' | 'logger'>, dir: string) => {
  const reportsFile = join(dir, 'reports.json');
  const lookUpAddresses = createAddressHistory(clock);
  const withLock = createMutex();
  let reports: Reports | null = null;
  let isUnreadable = false;
  try {
    const text = await readFileIfExists(reportsFile);
    if (text !== null) reports = ReportsSchema.parse(JSON.parse(text));
  } catch (err) {
    isUnreadable = true;
    logger.warn(
      { file: reportsFile, err },
      'failed to read the network filter; waiting for a replica to send it again',
    );
  }

  const resolve = async (endpoints: Endpoints, signal: AbortSignal): Promise<Endpoints> => {
    const answers = await Promise.all(
      endpoints.hosts.map((host) => (isHostName(host) ? lookUpAddresses(host, signal) : [host])),
    );
    const hosts = answers.flatMap((addresses) => addresses ?? []);
    // While no address is known, the port is blocked everywhere. The service name is dropped, so that an allow rule for
    // the service cannot open the port everywhere.
    if (hosts.length === 0 && answers.includes(null))
      return { service: 'unresolved', hosts: [EVERYWHERE], ports: endpoints.ports };
    return { ...endpoints, hosts };
  };

  const read = async (signal: AbortSignal) => {
    if (reports === null) return isUnreadable ? null : { protectedEndpoints: [BEFORE_FIRST_REPORT], outboundRules: [] };
    const { replicas, rules } = reports;
    const thisHost = {
      service: 'cluster',
      hosts: await localIpv4Networks(),
      ports: [...new Set(replicas.flatMap(({ ports }) => ports))],
    };
    const resolved = await Promise.all(
      replicas.flatMap(({ endpoints }) => endpoints).map((endpoints) => resolve(endpoints, signal)),
    );
    return { protectedEndpoints: [thisHost, ...resolved], outboundRules: rules.networks };
  };

  return {
    /**
     * Returns the filter with the current addresses of this host and of DNS names. Returns null if the stored reports
     * were corrupt and no replica has sent a new report yet.
     */
    read,
    /** Stores a replica's report. `read` returns the report even if it could not be written to disk. */
    update: (update: FilterUpdate, signal: AbortSignal): Promise<void> =>
      withLock(async () => {
        reports = mergeReport(reports, update);
        await writeFileAtomic(reportsFile, JSON.stringify(reports));
      }, signal),
  };
};

/**
 * Adds a replica's report. A replica that lags behind updates only its own report, and can neither revert the rules nor
 * remove another replica's report.
 */
const mergeReport = (before: Reports | null, update: FilterUpdate): Reports => {
  const { replica, members, protection, rules } = update;
  const senderReport = { ...protection, replica };
  const others = before?.replicas.filter((report) => report.replica !== replica) ?? [];
  if (before !== null && isOutdated(update, before.rules)) return { ...before, replicas: [senderReport, ...others] };
  return { replicas: [senderReport, ...others.filter((report) => members.includes(report.replica))], rules };
};

/**
 * Returns true if the update's rules are older than the current ones. Revisions are comparable only within one
 * generation of one cluster. Any other generation replaces the rules, even a lower one, because the agent is connected
 * to one generation at a time and returns to a lower one when a recovery is undone.
 */
const isOutdated = ({ rules }: FilterUpdate, current: Reports['rules']): boolean =>
  rules.clusterId === current.clusterId &&
  rules.generation === current.generation &&
  BigInt(rules.revision) < BigInt(current.revision);
