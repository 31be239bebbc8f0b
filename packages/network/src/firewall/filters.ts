/** Keeps the filter tables of a node's namespaces equal to the desired state. */

import { isIPv4 } from 'node:net';
import { compileFilter } from '@quorate/core/compute/network-rules';
import type { LocalPort, Overlay, ResolvedGroup } from '@quorate/core/compute/network-state';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Host } from '../host';
import type { Namespace } from '../layout';
import type { DesiredState, Failure } from '../protocol';
import { detectConnectionLimit } from './connection-limit';
import { createRuleset, type Ruleset } from './ruleset';
import type { Table } from './syntax';
import {
  FILTER_TABLE,
  renderHostBridgeTables,
  renderNetworkTables,
  renderProxyTables,
  renderTransitTables,
} from './tables';
import { detectTracking, type Tracking } from './tracking';

const MAX_DELETE_ATTEMPTS = 10;
const NO_TRACKING = 'security groups require the kernel module nf_conntrack_bridge or br_netfilter';

/** `ports` are the ports that the tables protect, and `groups` are their security groups. */
type Plan = {
  readonly namespace: Namespace;
  readonly tables: readonly Table[];
  readonly ports?: readonly LocalPort[];
  readonly groups?: readonly ResolvedGroup[];
};

const planFilters = (state: DesiredState, tracking: Tracking, connectionLimit: number | null): Plan[] => {
  const filter = compileFilter(withRestrictedPorts(state), state.outboundRules);
  const groups = state.cluster?.bridgeGroups ?? [];
  const bridged = state.ports.filter(({ vni }) => vni === null);
  return [
    { namespace: 'host', tables: renderHostBridgeTables(groups, { ports: bridged, tracking }), ports: bridged, groups },
    { namespace: 'transit', tables: renderTransitTables(connectionLimit) },
    ...(state.cluster?.overlays ?? []).flatMap((overlay): Plan[] => {
      const ports = state.ports.filter(({ vni }) => vni === overlay.vni);
      const tables = renderNetworkTables(overlay, filter, { ports, tracking });
      return [
        { namespace: `network-${overlay.vni}`, tables, ports, groups: overlay.groups },
        { namespace: `proxy-${overlay.vni}`, tables: renderProxyTables(overlay) },
      ];
    }),
  ];
};

/**
 * Deletes tracked connections. conntrack stops early if an entry expires during the deletion, with the same exit status
 * as if nothing matched.
 */
export const deleteConnections = async (host: Host, namespace: Namespace, filter: readonly string[]): Promise<void> => {
  const run = (command: string) => host.run(namespace, ['conntrack', command, ...filter]).catch(() => null);
  for (let attempt = 0; attempt < MAX_DELETE_ATTEMPTS; attempt += 1)
    if ((await run('--delete')) !== null || (await run('--dump')) === '') return;
  host.logger.warn({ namespace, filter }, 'failed to delete tracked connections');
};

/**
 * Deletes the tracked connections of addresses that now belong to another NIC. A client of the previous VM could
 * otherwise reuse such a connection to bypass the groups of the new VM.
 *
 * @param owners - The MAC address that last had each address, by "VNI/ADDRESS". This function updates the map.
 */
const deleteStaleConnections = async (host: Host, { vni, members }: Overlay, owners: Map<string, string>) => {
  for (const [address, mac] of new Map(members.map((member) => [member.address, member.mac]))) {
    const key = `${vni}/${address}`;
    if ((owners.get(key) ?? mac) !== mac)
      for (const option of ['--orig-src', '--reply-src'])
        await deleteConnections(host, `network-${vni}`, [option, address]);
    owners.set(key, mac);
  }
};

/** Creates the firewall of a node. Calls of `apply` must not overlap. */
export const createFilters = (host: Host) => {
  const rulesets = new Map<Namespace, { readonly pid: number; readonly ruleset: Ruleset }>();
  const addressOwners = new Map<string, string>();
  let tracking: Tracking = null;
  let connectionLimit: number | null = null;
  /** An administrator can load a module at any time, so a negative result is not kept. */
  const getTracking = async (): Promise<Tracking> => {
    tracking ??= await detectTracking((command, input) => host.run('host', command, input));
    return tracking;
  };
  /** A namespace with another PID may have been created again, and would then have no tables. */
  const getRuleset = (namespace: Namespace): Ruleset => {
    const pid = host.getPid(namespace);
    const known = rulesets.get(namespace);
    if (known?.pid === pid) return known.ruleset;
    const ruleset = createRuleset((command, input) => host.run(namespace, command, input), FILTER_TABLE);
    rulesets.set(namespace, { pid, ruleset });
    return ruleset;
  };
  const applyPlan = async ({ namespace, tables, ports = [], groups = [] }: Plan, isRepair: boolean) => {
    const failure = (message: string, affected: readonly LocalPort[]) => [
      { message, taps: affected.map(({ tap }) => tap) },
    ];
    try {
      const ruleset = getRuleset(namespace);
      await ruleset.apply(tables);
      const repaired = isRepair ? await ruleset.repair() : [];
      if (repaired.length > 0) host.logger.warn({ namespace, tables: repaired }, 'restored changed firewall rules');
    } catch (error) {
      return failure(`failed to load the firewall rules (${namespace}): ${toAppError(error).message}`, ports);
    }
    if (tracking !== null) return [];
    // The rules are loaded anyway, so they still deny traffic. However, they also deny replies.
    const affected = ports.filter(({ mac }) => groups.some(({ members }) => members.includes(mac)));
    return affected.length === 0 ? [] : failure(NO_TRACKING, affected);
  };

  return {
    /** Returns true if the kernel can enforce security groups. */
    canFilter: async (): Promise<boolean> => (await getTracking()) !== null,
    /**
     * Loads the changed tables into the namespaces that exist. `isRepair` also compares all tables with the kernel's.
     * The caller must not connect a TAP device that a returned failure lists.
     */
    apply: async (state: DesiredState, { isRepair }: { readonly isRepair: boolean }): Promise<Failure[]> => {
      const existing = new Set<Namespace>(['host', ...host.listNamespaces()]);
      for (const namespace of rulesets.keys()) if (!existing.has(namespace)) rulesets.delete(namespace);
      const failures: Failure[] = [];
      if (existing.has('transit'))
        connectionLimit ??= await detectConnectionLimit((command, input) => host.run('transit', command, input));
      for (const plan of planFilters(state, await getTracking(), connectionLimit))
        if (existing.has(plan.namespace)) failures.push(...(await applyPlan(plan, isRepair)));
      for (const overlay of state.cluster?.overlays ?? []) await deleteStaleConnections(host, overlay, addressOwners);
      return failures;
    },
  };
};

/**
 * Returns the protected endpoints together with the published ports that have allowed sources. NAT gives a guest's
 * traffic the address of its node, which may be an allowed source, so guests must not reach these ports on any node.
 */
const withRestrictedPorts = ({ cluster, protectedEndpoints }: DesiredState): DesiredState['protectedEndpoints'] => {
  const restricted = (cluster?.overlays ?? [])
    .flatMap(({ balancers }) => balancers.flatMap(({ published }) => published ?? []))
    .filter(({ allowedSources }) => allowedSources.length > 0);
  if (cluster === null || restricted.length === 0) return protectedEndpoints;
  const hosts = new Set([
    ...protectedEndpoints.flatMap((endpoints) => (endpoints.service === 'cluster' ? endpoints.hosts : [])),
    ...cluster.peers.map(({ endpoint }) => endpoint.host).filter((host) => isIPv4(host)),
    ...restricted.flatMap(({ virtualIps = [] }) => virtualIps),
  ]);
  return [...protectedEndpoints, { service: 'cluster', hosts: [...hosts], ports: restricted.map(({ port }) => port) }];
};
