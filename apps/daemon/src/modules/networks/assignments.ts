/**
 * Assigns an index to each node and a VNI to each overlay network, and registers the nodes' WireGuard keys. One record
 * holds all VNIs. Every assignment compares and rewrites that record, which keeps the values unique across replicas.
 */
import { isDeepStrictEqual } from 'node:util';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import type { NetworkReport } from '@quorate/core/networks/network-report';
import { NodeIndexSchema, VniSchema } from '@quorate/core/networks/network-state';
import { getProxyCidr, PROXY_BLOCK_COUNT } from '@quorate/core/networks/overlay-addresses';
import type { NetworkConfig, VmNic } from '@quorate/core/vms/vm';
import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { createIndexedCopy } from '../../platform/resources/indexed-copy';
import type { Resources } from '../../platform/resources/resource-store';
import { keysForKind } from '../../platform/store/keys';
import { createCodec, tryDecode } from '../../platform/store/records';
import type { Txn } from '../../platform/store/txn';
import type { NodeRecord } from '../resources/definitions/node';

export type Vnis = ReadonlyMap<string, number>;
type Network = Pick<NetworkConfig, 'name' | 'project'>;
type Registration = NonNullable<NodeRecord['overlay']>;

const VNIS = keysForKind('compute/vnis');
const RECORD_NAME = 'all';
/** This is more than the cluster's 200 networks and the default networks of its 256 projects. */
const VNIS_PER_GENERATION = 512;
/** The ranges repeat, because a network's uplink address (169.254.128.0 + VNI) must stay below 169.254.169.254. */
const VNI_RANGE_COUNT = 16;

// @stored etcd/compute/vnis
export const vnisCodec = createCodec(
  z.object({ v: z.literal(1), networks: z.array(z.tuple([z.string(), VniSchema])) }),
);

/** Creates the cached store of the VNIs. An unreadable record counts as empty, so all VNIs are assigned again. */
export const createVniStore = (resources: Resources, onChange: () => void) => {
  const copy = createIndexedCopy({
    prefix: VNIS.prefix,
    decode: (kv, name) => ({ name, modRevision: kv.modRevision, vnis: new Map(tryDecode(vnisCodec, kv)?.networks) }),
    indexes: {},
    onChange,
  });
  const key = VNIS.getKey(RECORD_NAME);
  return {
    read: (signal: AbortSignal) => resources.sync([copy.source], signal),
    get: (): Vnis => copy.get(RECORD_NAME)?.vnis ?? new Map(),
    /** Builds a transaction fragment that fails if the cache has missed an assignment. */
    replace: (vnis: Vnis): Txn => ({
      compares: [{ kind: 'mod-revision', key, equals: copy.get(RECORD_NAME)?.modRevision ?? 0n }],
      then: [{ kind: 'put', key, value: vnisCodec.encode({ v: 1, networks: [...vnis] }) }],
    }),
  };
};

/** Reads the VNIs without a cache. A network that was just created may have none yet. Throws the errors of etcd. */
export const readVnis = async (etcd: EtcdClient, signal: AbortSignal): Promise<Vnis> => {
  const kv = await etcd.get(VNIS.getKey(RECORD_NAME), { signal });
  return new Map(kv ? tryDecode(vnisCodec, kv)?.networks : []);
};

/**
 * Returns a VNI for each network. Networks keep their VNIs, and a VNI is not released and reused in the same step.
 *
 * Each cluster generation assigns VNIs from its own range. A restore loses the assignments that are newer than its
 * snapshot, but a node whose agent is down still uses them.
 */
export const planVnis = (current: Vnis, networks: readonly Network[], generation: number): Vnis => {
  const firstVni = ((generation - 1) % VNI_RANGE_COUNT) * VNIS_PER_GENERATION + 1;
  const projects = new Map([DEFAULT_NETWORK, ...networks].map(({ name, project }) => [name, project]));
  const assigned = new Map(current);
  for (const [name, project] of projects)
    if (!assigned.has(name))
      assigned.set(
        name,
        findFreeVni(assigned, (other) => projects.get(other) === project, firstVni),
      );
  return new Map([...assigned].filter(([name]) => projects.has(name)));
};

/** A VM can have NICs in several networks of its project, so those networks need different proxy address blocks. */
const findFreeVni = (assigned: Vnis, isInProject: (network: string) => boolean, firstVni: number): number => {
  const taken = new Set(assigned.values());
  const inProject = [...assigned].filter(([name]) => isInProject(name));
  const usedBlocks = new Set(inProject.map(([, vni]) => getProxyCidr(vni)));
  const hasFreeBlock = usedBlocks.size < PROXY_BLOCK_COUNT;
  let vni = firstVni;
  while (taken.has(vni) || (hasFreeBlock && usedBlocks.has(getProxyCidr(vni)))) vni += 1;
  return vni;
};

/**
 * Returns each group of a VM's overlay networks that share a block of proxy addresses. A guest routes a block through
 * only one of its NICs.
 */
export const findProxyConflicts = (nics: readonly Pick<VmNic, 'network'>[], vnis: Vnis): string[][] => {
  if (nics.length < 2) return [];
  const byBlock = new Map<string, string[]>();
  for (const name of new Set(nics.map(({ network }) => network.name))) {
    const vni = vnis.get(name);
    if (vni !== undefined) byBlock.set(getProxyCidr(vni), [...(byBlock.get(getProxyCidr(vni)) ?? []), name]);
  }
  return [...byBlock.values()].filter((networks) => networks.length > 1);
};

/**
 * Returns the registrations that must change, by node name. A node keeps its registered identity if it reports none, or
 * if it reports the key of another node. A node gets no registration if all indexes are taken.
 */
export const planRegistrations = (
  nodes: readonly Pick<NodeRecord, 'name' | 'overlay'>[],
  reported: ReadonlyMap<string, NetworkReport['identity']>,
  generation: number,
): Map<string, Registration> => {
  const taken = new Set(nodes.flatMap(({ overlay }) => overlay?.index ?? []));
  const keyOwners = new Map(nodes.map(({ name, overlay }) => [overlay?.identity?.publicKey, name]));
  const changes = new Map<string, Registration>();
  for (const { name, overlay } of nodes) {
    const claimed = reported.get(name);
    if (claimed === undefined) continue;
    const isAccepted =
      claimed !== null && isCanonical(claimed.publicKey) && (keyOwners.get(claimed.publicKey) ?? name) === name;
    const identity = isAccepted ? claimed : (overlay?.identity ?? null);
    const next = { ...overlay, index: overlay?.index ?? takeLowestFree(taken), identity, generation };
    keyOwners.set(identity?.publicKey, name);
    if (NodeIndexSchema.safeParse(next.index).success && !isDeepStrictEqual(next, overlay)) changes.set(name, next);
  }
  return changes;
};

/** Several Base64 strings decode to the same key, and `wg` rejects a whole configuration that has a malformed key. */
const isCanonical = (key: string): boolean =>
  Buffer.from(key, 'base64').toString('base64', 0, 32) === key && /[^=]=$/.test(key);

const takeLowestFree = (taken: Set<number>): number => {
  let number = 1;
  while (taken.has(number)) number += 1;
  taken.add(number);
  return number;
};
