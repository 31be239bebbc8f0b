/**
 * Opens the room: networks of machines.
 *
 * Owns: which networks there are, and the MAC, address and forwards of each card. Never: touches a network of a host; that is its agent's.
 */
import { randomBytes } from 'node:crypto';
import type { CreateNetworkInput, ListNetworksOutput, Network, SetNetworkRulesInput } from '@quorate/core/api/networks';
import type { CloudInit, NicWish } from '@quorate/core/api/vms';
import {
  clashOfForwards,
  DEFAULT_NETWORK,
  type NetworkPlan,
  natAddressesOf,
  planNics,
} from '@quorate/core/compute/network';
import { networkCalls, type SeedUser } from '@quorate/core/compute/network-calls';
import { type NetworkRules, NO_RULES } from '@quorate/core/compute/network-rules';
import type { NodeInfo } from '@quorate/core/compute/node';
import type { VmNic } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { requireFeature, without } from '@quorate/core/versions/features';
import type { Op } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import type { Here } from '../../../platform/context';
import { type AuditedChange, commit } from '../../../platform/store/txn';
import { createVmsStore, type VmRow, type VmsLook } from '../vms/store';
import { type FilterSources, type FilterUpdatesHere, startFilterUpdates } from './filter-updates';
import { planNetwork } from './plan-network';
import { createNetworkRulesStore } from './rules-store';
import { createNetworksStore, type NetworkRow } from './store';

const MOST_NETWORKS = 200;

type NetworksHere = FilterUpdatesHere & Pick<Here, 'etcd' | 'events'>;
type Placed = { readonly node: string; readonly others: readonly VmRow[] };

export const openNetworksRoom = (here: NetworksHere, sources: FilterSources) => {
  const { clock, etcd, events, observer } = here;
  const { bridgesOf, hear } = createBridgeQueries(sources);
  const rulesStore = createNetworkRulesStore(etcd);
  const updateFilters = startFilterUpdates(here, { ...sources, store: rulesStore });
  const store = createNetworksStore(etcd);
  const vms = createVmsStore(etcd);
  const write = async ({ turn }: VmsLook, ops: readonly Op[], signal: AbortSignal) =>
    (await commit({ etcd }, { compares: turn.compares, then: [...turn.then, ...ops] }, { signal })).ok;

  const show = async (networks: readonly (NetworkPlan | NetworkRow)[], signal: AbortSignal): Promise<Network[]> => {
    const [look, heard, { byNetwork }] = await Promise.all([
      vms.look(signal),
      hear(networks, signal),
      rulesStore.all({ signal }),
    ]);
    return networks.map((network) => shown(network, { look, heard, rules: byNetwork.get(network.name) ?? NO_RULES }));
  };

  return {
    list: async (signal: AbortSignal): Promise<ListNetworksOutput> => ({
      networks: await show([DEFAULT_NETWORK, ...(await store.all(signal)).rows], signal),
    }),
    /** Throws NOT_FOUND. */
    get: async (name: string, signal: AbortSignal): Promise<Network> =>
      (await show([named(name, (await store.all(signal)).rows)], signal))[0] as Network,
    /** Throws INVALID_INPUT, IN_USE, QUOTA_EXCEEDED. */
    create: async (input: CreateNetworkInput, { actor, audit, once, signal }: AuditedChange): Promise<Network> => {
      const { name } = input;
      const id = once.seed('network').toString('hex', 0, 12);
      audit.change({ target: name });
      for (;;) {
        const look = await vms.look(signal);
        const { rows, unreadable } = await store.all(signal);
        const made = rows.find((row) => row.id === id);
        if (made) return (await show([made], signal))[0] as Network;
        if ([DEFAULT_NETWORK.name, ...rows.map((row) => row.name), ...unreadable].includes(name))
          throw new AppError('IN_USE', { message: `network ${name} already exists`, hint: 'Choose a different name.' });
        if (rows.length >= MOST_NETWORKS) throw tooManyNetworks();
        const plan = planNetwork(input, [DEFAULT_NETWORK, ...rows]);
        audit.change({ after: plan });
        const row: NetworkRow = {
          ...plan,
          v: 1,
          id,
          createdAt: new Date(clock.now()).toISOString(),
          createdBy: actor.name,
        };
        const told = await events.toPut(
          { type: 'network.created', subject: name, detail: describeNetwork(plan) },
          signal,
        );
        if (await write(look, [store.put(row), told], signal)) return (await show([row], signal))[0] as Network;
      }
    },
    /** Replaces the rules of a NAT network. Throws NOT_FOUND, INVALID_INPUT for a bridge network, and CONFLICT during an upgrade. */
    setRules: async (
      { name, ...rules }: SetNetworkRulesInput,
      { actor, audit, signal }: AuditedChange,
    ): Promise<Network> => {
      audit.change({ target: name });
      requireFeature('network-rules', observer.feed.get().members);
      requireFilteringNodes(await sources.nodes(signal));
      for (;;) {
        const look = await vms.look(signal);
        const network = requireNat(named(name, (await store.all(signal)).rows));
        audit.change({ before: (await rulesStore.all({ signal })).byNetwork.get(name) ?? NO_RULES, after: rules });
        const told = await events.toPut(
          { type: 'network.rules-changed', subject: name, detail: `Changed by ${actor.name}` },
          signal,
        );
        if (!(await write(look, [rulesStore.put(name, rules), told], signal))) continue;
        updateFilters();
        return (await show([network], signal))[0] as Network;
      }
    },
    /** Throws NOT_FOUND, IN_USE, INVALID_INPUT. */
    remove: async ({ name }: { readonly name: string }, { actor, audit, once, signal }: AuditedChange) => {
      audit.change({ target: name });
      if (name === DEFAULT_NETWORK.name)
        throw new AppError('INVALID_INPUT', { message: `network ${name} is built in and cannot be deleted` });
      for (;;) {
        const look = await vms.look(signal);
        const { rows, unreadable } = await store.all(signal);
        if (once.isRepeat && !unreadable.includes(name) && !rows.some((row) => row.name === name)) return { name };
        if (!unreadable.includes(name)) audit.change({ before: named(name, rows) });
        const users = [
          ...new Set(machinesOn(name, look).map((machine) => machine.name)),
          ...look.unreadable.map((machine) => `possibly ${machine}`),
        ];
        if (users.length > 0)
          throw new AppError('IN_USE', {
            message: `network ${name} is in use by these VMs: ${users.slice(0, 10).join(', ')}`,
            data: { name },
          });
        const told = await events.toPut(
          { type: 'network.deleted', subject: name, detail: `Deleted by ${actor.name}` },
          signal,
        );
        if (await write(look, [store.remove(name), rulesStore.remove(name), told], signal)) return { name };
      }
    },

    /** Which of them each node has: a bridge as far as it says so now. */
    networksOf: async (signal: AbortSignal): Promise<(node: string) => readonly string[]> => {
      const { rows } = await store.all(signal);
      const heard = await hear(rows, signal);
      const has = (node: string, { bridge }: NetworkPlan) =>
        bridge === null || heard.some((one) => one.node === node && one.bridges?.includes(bridge));
      return (node) => [DEFAULT_NETWORK, ...rows].filter((network) => has(node, network)).map(({ name }) => name);
    },
    /** To be called after the look that `others` are of, and written with its turn. Throws NOT_FOUND, INVALID_INPUT, IN_USE, QUOTA_EXCEEDED. */
    planNics: async (
      { wishes, had, node, others }: Placed & { readonly wishes: readonly NicWish[]; readonly had: readonly VmNic[] },
      signal: AbortSignal,
    ) => {
      const rows = wishes.every(({ network }) => network === DEFAULT_NETWORK.name)
        ? []
        : (await store.all(signal)).rows;
      const resolved = wishes.map((wish) => ({ ...wish, network: planOf(named(wish.network, rows)) }));
      return planNics({ wishes: resolved, had, node, others: others.map(neighbour), newMac });
    },
    /** Why a machine with these cards cannot be on that node; null: it can. Only about a bridge is the node asked. */
    lacks: async (
      { nics, node, others }: Placed & { readonly nics: readonly VmNic[] },
      signal: AbortSignal,
    ): Promise<string | null> => {
      const needed = nics.flatMap(({ network }) => network.bridge ?? []);
      const bridges = needed.length === 0 ? [] : await bridgesOf(node, signal);
      if (bridges === null) return `node ${node} did not report its network bridges`;
      const missing = needed.find((bridge) => !bridges.includes(bridge));
      return missing === undefined
        ? clashOfForwards({ node, nics }, others.map(neighbour))
        : `node ${node} has no bridge named ${missing}`;
    },
    places: async (signal: AbortSignal): Promise<readonly NetworkPlan[]> => [
      DEFAULT_NETWORK,
      ...(await store.all(signal)).rows,
    ],
    /** What a seed is given in the place of a password. Throws INVALID_INPUT. */
    seedUserOf: async ({ user, password, sshKeys }: CloudInit): Promise<SeedUser> => ({
      user,
      sshKeys,
      passwordHash: password === undefined ? null : await hashOf(password),
    }),
  };
};
export type NetworksRoom = ReturnType<typeof openNetworksRoom>;

const createBridgeQueries = ({ links }: Pick<FilterSources, 'links'>) => {
  /** Null: it does not answer. */
  const bridgesOf = (node: string, signal: AbortSignal): Promise<readonly string[] | null> =>
    links
      .call({ node, call: networkCalls.bridges }, {}, { signal: withTimeout(signal, links.statusTimeoutMs(node)) })
      .then(
        ({ bridges }) => bridges,
        () => null,
      );

  const hear = (networks: readonly NetworkPlan[], signal: AbortSignal) => {
    const asked = networks.some(({ type }) => type === 'bridge') ? [...links.linked()].sort() : [];
    return Promise.all(asked.map(async (node) => ({ node, bridges: await bridgesOf(node, signal) })));
  };

  return { bridgesOf, hear };
};

const requireNat = (network: NetworkPlan): NetworkPlan => {
  if (network.type === 'nat') return network;
  throw new AppError('INVALID_INPUT', {
    message: `${network.name} is a bridge network, and Quorate does not filter traffic on a bridge`,
    hint: "Use the hosts' firewall or a firewall in the physical network.",
  });
};

/** An older node would silently ignore the rules. */
const requireFilteringNodes = (nodes: readonly NodeInfo[]): void => {
  const alive = nodes
    .filter(({ isAlive }) => isAlive)
    .map(({ name, quorateVersion }) => ({ name, version: quorateVersion }));
  const old = without('network-rules', alive).map(({ name, version }) => `${name} runs ${version}`);
  if (old.length > 0)
    throw new AppError('CONFLICT', {
      message: `these nodes cannot enforce network rules: ${old.join(', ')}`,
      hint: 'Upgrade Quorate on these nodes before you set network rules.',
    });
};

/** SHA-512 crypt, which every Linux knows. */
const hashOf = async (password: string): Promise<string> => {
  // The library gets these lengths wrong (findings/unixcrypt-64-bytes.sh): nobody could sign in.
  if (Buffer.byteLength(password) % 64 === 0)
    throw new AppError('INVALID_INPUT', {
      message: 'passwords whose length is a multiple of 64 bytes are not supported',
      hint: 'Make the password one character shorter.',
    });
  return (await import('unixcrypt')).encrypt(password);
};

/** Of the block that is for local use, beginning as QEMU's own do. */
const newMac = (): string =>
  ['52', '54', ...[...randomBytes(4)].map((byte) => byte.toString(16).padStart(2, '0'))].join(':');

const neighbour = ({ spec, node }: VmRow) => ({ name: spec.name, node, nics: spec.nics });

const planOf = ({ name, type, bridge, cidr, gateway, dns, range }: NetworkPlan): NetworkPlan => ({
  name,
  type,
  bridge,
  cidr,
  gateway,
  range,
  ...(dns && { dns }),
});

const named = (name: string, rows: readonly NetworkRow[]): NetworkPlan => {
  const found = [DEFAULT_NETWORK, ...rows].find((network) => network.name === name);
  if (found) return found;
  throw new AppError('NOT_FOUND', {
    message: `network ${name} does not exist`,
    hint: 'Run "quorate network list" to list the networks.',
    data: { name },
  });
};

const machinesOn = (name: string, { vms }: VmsLook): Network['vms'] =>
  vms.flatMap(({ value: { spec, node } }) =>
    spec.nics
      .filter(({ network }) => network.name === name)
      .map(({ mac, address, forwards }) => ({ name: spec.name, node, mac, address, forwards })),
  );

type Seen = {
  readonly rules: NetworkRules;
  readonly look: VmsLook;
  readonly heard: readonly { readonly node: string; readonly bridges: readonly string[] | null }[];
};

const shown = (network: NetworkPlan | NetworkRow, { look, heard, rules }: Seen): Network => {
  const { type, bridge, cidr, dns = [] } = network;
  return {
    ...planOf(network),
    dns: type === 'nat' && cidr !== null ? [natAddressesOf(cidr).dns] : dns,
    rules,
    isBuiltIn: !('id' in network),
    nodes:
      bridge === null
        ? null
        : heard.flatMap(({ node, bridges }) =>
            bridges === null ? [] : [{ node, hasBridge: bridges.includes(bridge) }],
          ),
    vms: machinesOn(network.name, look),
    createdAt: 'id' in network ? network.createdAt : null,
    createdBy: 'id' in network ? network.createdBy : null,
  };
};

const describeNetwork = ({ bridge, cidr }: NetworkPlan): string =>
  bridge === null ? `NAT network with subnet ${cidr}` : `Bridge network on ${bridge}`;

const tooManyNetworks = (): AppError =>
  new AppError('QUOTA_EXCEEDED', {
    message: `the limit of ${MOST_NETWORKS} networks has been reached`,
    hint: 'Delete an unused network with "quorate network delete NAME".',
  });
