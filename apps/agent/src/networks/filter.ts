/**
 * Maintains the file from which the switch learns which destinations guests may reach.
 *
 * The replicas' reports are stored on disk, so the filter stays complete when the agent restarts without any replica.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { FilterUpdate } from '@quorate/core/compute/network-calls';
import { compileFilter, type Endpoints, ProtectionSchema, RuleSetSchema } from '@quorate/core/compute/network-rules';
import { createAddressHistory, isHostName } from '@quorate/host/address-history';
import { localIpv4Networks } from '@quorate/host/local-addresses';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { z } from 'zod';
import type { AgentHere } from '../here';
import { SWITCH_FILES } from './switch';
import { writeForSwitch } from './switch-dir';

const ReportsSchema = z.object({
  replicas: z.array(ProtectionSchema.extend({ replica: z.string() })),
  /** The newest rules that any replica has sent. */
  rules: RuleSetSchema,
});
type Reports = z.infer<typeof ReportsSchema>;

const EVERYWHERE = '0.0.0.0/0';
/** Until the first report arrives, as in an upgrade from 0.3.2, the default management ports are blocked on every address. */
const BEFORE_FIRST_REPORT: Endpoints = { service: 'cluster', hosts: [EVERYWHERE], ports: [2_379, 2_380, 8_080, 8_443] };

/** @param dir - The switch's directory. The switch reads the filter again whenever the agent contacts it. */
export const openFilter = async ({ clock, logger }: Pick<AgentHere, 'clock' | 'logger'>, dir: string) => {
  const reportsFile = join(dir, 'reports.json');
  const filterFile = join(dir, SWITCH_FILES.filter);
  const addressesOf = createAddressHistory(clock);
  const inTurn = createOneAtATime();
  let reports: Reports | null = null;
  try {
    const text = await readFileIfExists(reportsFile);
    if (text !== null) reports = ReportsSchema.parse(JSON.parse(text));
    else if (!existsSync(filterFile))
      writeForSwitch(filterFile, JSON.stringify(compileFilter([BEFORE_FIRST_REPORT], [])));
  } catch (err) {
    // The last filter stays in force. Without one, the switch lets no guest out.
    logger.warn(
      { file: reportsFile, err },
      'failed to update the network filter; waiting for a replica to send it again',
    );
  }

  const resolve = async (endpoints: Endpoints, signal: AbortSignal): Promise<Endpoints> => {
    const answers = await Promise.all(
      endpoints.hosts.map((host) => (isHostName(host) ? addressesOf(host, signal) : [host])),
    );
    const hosts = answers.flatMap((addresses) => addresses ?? []);
    // While no address is known, the port is blocked everywhere. The service name is dropped so that no allow rule opens that.
    if (hosts.length === 0 && answers.includes(null))
      return { service: 'unresolved', hosts: [EVERYWHERE], ports: endpoints.ports };
    return { ...endpoints, hosts };
  };

  const refresh = async (signal: AbortSignal): Promise<void> => {
    if (reports === null) return;
    const { replicas, rules } = reports;
    const thisHost = {
      service: 'cluster',
      hosts: await localIpv4Networks(),
      ports: [...new Set(replicas.flatMap(({ ports }) => ports))],
    };
    const resolved = await Promise.all(
      replicas.flatMap(({ endpoints }) => endpoints).map((endpoints) => resolve(endpoints, signal)),
    );
    const text = JSON.stringify(compileFilter([thisHost, ...resolved], rules.networks));
    if (text !== (await readFileIfExists(filterFile))) writeForSwitch(filterFile, text);
  };

  return {
    /** Picks up changes of this host's addresses and of DNS answers. */
    refresh: (signal: AbortSignal): Promise<void> => inTurn(() => refresh(signal), signal),
    /** Stores a replica's report and rewrites the filter. */
    update: (update: FilterUpdate, signal: AbortSignal): Promise<void> =>
      inTurn(async () => {
        reports = merge(reports, update);
        await refresh(signal);
        await writeFileAtomic(reportsFile, JSON.stringify(reports));
      }, signal),
  };
};

/** A replica that lags behind updates only its own report. It can neither revert the rules nor remove another replica's report. */
const merge = (before: Reports | null, update: FilterUpdate): Reports => {
  const { replica, members, protection, rules } = update;
  const own = { ...protection, replica };
  const others = before?.replicas.filter((report) => report.replica !== replica) ?? [];
  if (before !== null && isOutdated(update, before.rules)) return { ...before, replicas: [own, ...others] };
  return { replicas: [own, ...others.filter((report) => members.includes(report.replica))], rules };
};

/**
 * Revisions are comparable only within one generation of one cluster. Any other generation replaces the rules, even a
 * lower one: the agent has links with one generation at a time, and returns to a lower one when a recovery is undone.
 */
const isOutdated = ({ rules }: FilterUpdate, current: Reports['rules']): boolean =>
  rules.clusterId === current.clusterId &&
  rules.generation === current.generation &&
  BigInt(rules.revision) < BigInt(current.revision);
