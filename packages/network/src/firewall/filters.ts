/** Keeps the filter tables of one network equal to its state. A change of a member only changes elements of sets. */
import { existsSync, readFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { toAppError } from '@quorate/core/errors/app-error';
import type { LocalPort, Member } from '@quorate/core/networks/network-state';
import { getEui64Address } from '@quorate/core/text/ip-ranges';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { memoizeLast } from '@quorate/kit/memoize';
import type { Host } from '../host';
import type { Namespace } from '../layout';
import { LINK_STATES, runIp } from '../links';
import type { MemberChanges, NetworkModel } from '../model';
import type { Failure } from '../protocol';
import { getSetName, type LocalGroup } from './groups';
import type { SetElements } from './ruleset';
import type { Rulesets } from './rulesets';
import type { Table } from './syntax';
import type { PortsInput } from './tables';
import type { Tracking } from './tracking';

type FilterOptions = Parameters<Rulesets['apply']>[0] & {
  readonly host: Host;
  readonly rulesets: Rulesets;
  readonly model: NetworkModel;
  readonly getSender: (vmId: string) => number;
  /** Null for a bridge network. */
  readonly ipv6Cidr: string | null;
};
type FilterPass = {
  readonly ports: readonly LocalPort[];
  readonly tracking: Tracking;
  readonly isRepair: boolean;
  /** The tables are rendered again only if this function or its input has changed. */
  readonly render: (input: PortsInput) => readonly Table[];
};
type PlanArguments = [FilterPass['render'], FilterPass['ports'], Tracking, ...unknown[]];

const MAX_DELETE_ATTEMPTS = 10;
/** The VMs that share a floating address count as one owner. */
const FLOATING = 'floating';
const NO_TRACKING = 'security groups require the kernel module nf_conntrack_bridge or br_netfilter';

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
 * Returns the function that loads a network's filters. Its calls must not overlap, and the caller must not connect a
 * TAP device that a returned failure lists. If the rules cannot be loaded in a repair, the ports are blocked until they
 * can.
 */
export const createFilters = (options: FilterOptions) => {
  const { host, rulesets, model, namespace, prefix, onDrift, ipv6Cidr } = options;
  const takeChanges = model.trackMembers('filters');
  const blocker = createBlocker(options);
  /** The MAC address that last had each IPv4 address, or `FLOATING`. */
  const owners = new Map<string, string>();
  /** The remaining arguments identify what `listLocalGroups` reads from the model. */
  const plan = memoizeLast((...[render, ports, tracking]: PlanArguments) => {
    const groups = listLocalGroups(model, ipv6Cidr === null ? ports.filter((port) => port.securityGroups) : ports);
    const tracked = ports.map((port) => ({ ...port, sender: options.getSender(port.vmId) }));
    return { groups, tables: render({ ports: tracked, groups, tracking }) };
  });

  /** A client of the previous VM could otherwise reuse a connection to bypass the groups of the new VM. */
  const deleteStaleConnections = async (changes: MemberChanges): Promise<void> => {
    for (const { after } of ipv6Cidr === null ? [] : changes.values()) {
      if (!after?.address) continue;
      await setOwner(after.address, after.mac);
      for (const address of after.floatingAddresses ?? []) await setOwner(address, FLOATING);
    }
  };
  const setOwner = async (address: string, next: string): Promise<void> => {
    const owner = owners.get(address) ?? next;
    if (owner !== next && !model.findMembers('address', address).some((member) => member.mac === owner))
      for (const option of ['--orig-src', '--reply-src']) await deleteConnections(host, namespace, [option, address]);
    owners.set(address, next);
  };

  return async ({ ports, tracking, isRepair, render }: FilterPass): Promise<Failure[]> => {
    const localMembers = JSON.stringify(ports.map(model.findPortMembers));
    const { groups, tables } = plan(render, ports, tracking, model.getGroups(), localMembers);
    const changes = takeChanges();
    try {
      const elements = getElements(model, changes, ipv6Cidr);
      await rulesets.apply({ namespace, prefix, onDrift }, tables, { isRepair, elements });
      await blocker.unblock();
    } catch (error) {
      const taps = ports.map(({ tap }) => tap);
      const outcome = isRepair && taps.length > 0 ? await blocker.block(taps) : '';
      const message = `failed to load the firewall rules${outcome}: ${toAppError(error).message}`;
      return [{ message, taps, affectsRules: true }];
    } finally {
      await deleteStaleConnections(changes);
    }
    if (tracking !== null) return [];
    // The rules are loaded anyway, so they still deny traffic. However, they also deny replies.
    const taps = [...new Set(groups.flatMap((group) => group.ports.map(({ tap }) => tap)))];
    return taps.length === 0 ? [] : [{ message: NO_TRACKING, taps, affectsRules: true }];
  };
};

/**
 * A port that no replica has listed yet belongs to a group that allows nothing, because its real groups are unknown.
 */
export const listLocalGroups = (model: NetworkModel, ports: readonly LocalPort[]): LocalGroup[] => {
  const local = ports.map((port) => {
    const members = model.findPortMembers(port);
    return { port, isKnown: members.length > 0, selectors: new Set(members.flatMap(({ selectors }) => selectors)) };
  });
  const select = (test: (entry: (typeof local)[number]) => boolean) => local.filter(test).map(({ port }) => port);
  return [
    ...model
      .getGroups()
      .map((group) => ({ ...group, ports: select(({ selectors }) => selectors.has(group.selector)) })),
    { inbound: [], outbound: [], ports: select(({ isKnown }) => !isKnown), isUnlisted: true },
  ].filter((group) => group.ports.length > 0);
};

/** VMs can share a floating address, and adopted VMs any address. It stays in a set while one of them has the selector. */
const getElements = (model: NetworkModel, memberChanges: MemberChanges, ipv6Cidr: string | null): SetElements => {
  const families = [
    {
      family: 'ip',
      format: ({ address, floatingAddresses = [] }: Member) => [address ?? [], floatingAddresses].flat(),
      findHolders: (element: string) => [
        ...model.findMembers('address', element),
        ...model.findMembers('floating', element),
      ],
    },
    {
      family: 'ip6',
      format: ({ mac }: Member) => (ipv6Cidr === null ? [] : [getEui64Address(ipv6Cidr, mac)]),
      findHolders: (_element: string, { mac }: Member) => model.findMembers('mac', mac),
    },
  ] as const;
  const changes = new Map<string, Map<string, boolean>>();
  for (const member of [...memberChanges.values()].flatMap(({ before, after }) => [before ?? [], after ?? []].flat()))
    for (const { family, format, findHolders } of member.selectors.length > 0 ? families : [])
      for (const element of format(member))
        for (const selector of member.selectors) {
          const set = getSetName(family, selector);
          const elements = changes.get(set) ?? new Map<string, boolean>();
          changes.set(set, elements);
          if (elements.has(element)) continue;
          elements.set(
            element,
            findHolders(element, member).some(({ selectors }) => selectors.includes(selector)),
          );
        }
  const list = (set: string): string[] => {
    const [name, selector = ''] = set.split('_');
    const format = families.find(({ family }) => family === name)?.format;
    return model.findMembers('selector', selector).flatMap((member) => format?.(member) ?? []);
  };
  return { list, changes };
};

/**
 * Blocks TAP devices without nft. A bridge disables the port of a dormant device (RFC 2863), also if it runs the
 * spanning tree protocol or the device joins it again. A file lists the blocked devices for the next service.
 */
const createBlocker = ({ host, namespace, prefix }: FilterOptions) => {
  const file = join(host.runDir, `blocked-${namespace}-${prefix}`);
  const blocked = new Set(existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : []);
  const setStates = (taps: readonly string[], state: keyof typeof LINK_STATES) => {
    const commands = taps.map((tap) => `link set dev ${tap} ${LINK_STATES[state]}`);
    return runIp(host, namespace, commands);
  };
  return {
    /** Returns the outcome as a part of a message. */
    block: async (taps: readonly string[]): Promise<string> => {
      for (const tap of taps) blocked.add(tap);
      await writeFile(file, [...blocked].join('\n')).catch(
        warnAndContinue(host.logger, 'failed to record the blocked NICs'),
      );
      return setStates(taps, 'blocked').then(
        () => ', so the NICs are blocked',
        () => ', and not all NICs could be blocked',
      );
    },
    unblock: async (): Promise<void> => {
      if (blocked.size === 0) return;
      // The command reports an error for a device that is gone, and continues with the others.
      await setStates([...blocked], 'open').catch((error: unknown) => {
        if (!toAppError(error).message.includes('Command failed')) throw error;
      });
      blocked.clear();
      await rm(file, { force: true });
    },
  };
};
