/** What people ask of nodes, and do to them. */

import type { NodeLinks } from '@quorate/agent/client/links';
import type {
  DrainNodeOutput,
  ListNodesInput,
  ListNodesOutput,
  Node,
  RemoveNodeInput,
  RemoveNodeOutput,
} from '@quorate/core/api/nodes';
import { searched } from '@quorate/core/api/search';
import { nodeCalls } from '@quorate/core/compute/node-wire';
import { AppError } from '@quorate/core/errors/app-error';
import type { EventType } from '@quorate/core/events/event';
import { pluralize } from '@quorate/core/text/format';
import { requireFeature } from '@quorate/core/versions/features';
import { withTimeout } from '@quorate/kit/abort';
import type { Here } from '../../../platform/context';
import { type AuditedChange, commit } from '../../../platform/store/txn';
import { endSerials } from '../../cluster/certificates/ended-certificates-store';
import type { VmBackupsRoom } from '../backups/service';
import type { NetworksRoom } from '../networks/service';
import type { PoolsRoom } from '../pools/service';
import type { VmsRoom } from '../vms/service';
import { createVmsStore } from '../vms/store';
import { serialOfKey } from './admission';
import { infoOf } from './info';
import type { NodeRecord, NodeRow, NodesStore } from './store';

type Neighbours = Pick<VmsRoom, 'drain'> &
  Pick<PoolsRoom, 'poolsOf'> &
  Pick<NetworksRoom, 'networksOf'> &
  Pick<VmBackupsRoom, 'backupsOn'>;
type Deps = Pick<Here, 'clock' | 'etcd' | 'events' | 'observer'> &
  Neighbours & { readonly store: NodesStore; readonly links: NodeLinks };

/** One transaction holds no more than 128 writes. */
const FORGET_AT_ONCE = 100;

/** Returns the changed record and the event that reports the change, or null if there is nothing to change. */
type SchedulingChange = (row: NodeRow) => { readonly row: NodeRow; readonly type: EventType } | null;

const markDrained: SchedulingChange = (row) =>
  row.isDrained ? null : { row: { ...row, isDrained: true }, type: 'node.drained' };

const markCordoned: SchedulingChange = (row) =>
  row.isDrained || row.isCordoned ? null : { row: { ...row, isCordoned: true }, type: 'node.cordoned' };

const markSchedulable: SchedulingChange = (row) => {
  if (!row.isDrained && !row.isCordoned) return null;
  return { row: { ...row, isDrained: false, isCordoned: false }, type: 'node.uncordoned' };
};

export const createNodes = (deps: Deps) => {
  const { etcd, events, store } = deps;
  const describeOne = async (row: NodeRow, signal: AbortSignal): Promise<Node> => (await describer(deps, signal))(row);
  const setScheduling = async (
    name: string,
    apply: SchedulingChange,
    { actor, audit, signal }: AuditedChange,
  ): Promise<NodeRow> => {
    for (;;) {
      const { value, modRevision } = await recordOf(store, name, signal);
      const changed = apply(value);
      if (changed === null) return value;
      const { row, type } = changed;
      const told = await events.toPut({ type, subject: name, detail: `Requested by ${actor.name}` }, signal);
      if (
        !(
          await commit(
            { etcd },
            { compares: [store.unchanged(name, modRevision)], then: [told, store.put(row)] },
            { signal },
          )
        ).ok
      )
        continue;
      audit.change({ before: { state: infoOf(value).state }, after: { state: infoOf(row).state } });
      return row;
    }
  };
  return {
    list: async ({ search }: ListNodesInput, signal: AbortSignal): Promise<ListNodesOutput> => {
      const [rows, describe] = await Promise.all([store.list(signal), describer(deps, signal)]);
      const nodes = await Promise.all(rows.map(describe));
      return {
        nodes: [
          ...searched(nodes, search, ({ name, state, accel, pools, networks }) => [
            name,
            state,
            accel,
            ...pools,
            ...networks,
          ]),
        ],
      };
    },
    /** Throws NOT_FOUND, as all below do. */
    get: async (name: string, signal: AbortSignal): Promise<Node> =>
      describeOne((await recordOf(store, name, signal)).value, signal),
    drain: async (name: string, change: AuditedChange): Promise<DrainNodeOutput> => {
      const row = await setScheduling(name, markDrained, change);
      const tasks = [...(await deps.drain(name, change))];
      return { node: await describeOne(row, change.signal), tasks };
    },
    /** Stops placing new VMs on a node, without migrating its VMs. Throws CONFLICT until every replica supports cordoning. */
    cordon: async (name: string, change: AuditedChange): Promise<Node> => {
      requireFeature('node-cordon', deps.observer.feed.get().members);
      return describeOne(await setScheduling(name, markCordoned, change), change.signal);
    },
    /** Makes a cordoned or drained node schedulable again. */
    uncordon: async (name: string, change: AuditedChange): Promise<Node> =>
      describeOne(await setScheduling(name, markSchedulable, change), change.signal),
    /** Throws IN_USE, CONFIRMATION_REQUIRED, and CONFLICT for a replica that would be a node again at once. */
    remove: (input: RemoveNodeInput, change: AuditedChange): Promise<RemoveNodeOutput> => remove(deps, input, change),
  };
};
export type NodesService = ReturnType<typeof createNodes>;

const recordOf = async (store: NodesStore, name: string, signal: AbortSignal): Promise<NodeRecord> => {
  const found = await store.get(name, signal);
  if (found === null)
    throw new AppError('NOT_FOUND', {
      message: `node ${name} does not exist`,
      hint: 'Run "quorate node list" to list the nodes.',
    });
  return found;
};

const describer = async (
  { etcd, links, networksOf, poolsOf }: Deps,
  signal: AbortSignal,
): Promise<(row: NodeRow) => Promise<Node>> => {
  const [{ vms }, pools, networks] = await Promise.all([
    createVmsStore(etcd).look(signal),
    poolsOf(signal),
    networksOf(signal),
  ]);
  return async (row) => {
    const { name } = row;
    const free = row.isAlive
      ? await links
          .call({ node: name, call: nodeCalls.free }, {}, { signal: withTimeout(signal, links.statusTimeoutMs(name)) })
          .catch(() => null)
      : null;
    const specs = vms.filter(({ value }) => value.node === name).map(({ value }) => value.spec);
    const sum = (key: 'cpus' | 'memoryBytes'): number => specs.reduce((total, spec) => total + spec[key], 0);
    return {
      ...infoOf(row),
      freeDiskBytes: free?.diskBytes ?? null,
      freeMemoryBytes: free?.memoryBytes ?? null,
      used: { vms: specs.length, cpus: sum('cpus'), memoryBytes: sum('memoryBytes') },
      pools: [...pools(name)],
      networks: [...networks(name)],
    };
  };
};

const someOf = (names: readonly string[]): string =>
  `${names.slice(0, 10).join(', ')}${names.length > 10 ? ', …' : ''}`;

/** One refusal names both: whoever forces it then knows all that it costs. */
const requireEmpty = async (
  { backupsOn }: Deps,
  { name, vms }: { readonly name: string; readonly vms: readonly string[] },
  signal: AbortSignal,
) => {
  const backedUp = [...new Set((await backupsOn(name, signal)).map(({ vm }) => vm))];
  const found = [
    {
      names: vms,
      what: `node ${name} still hosts these VMs`,
      todo: `Migrate the VMs with "quorate node drain ${name}", or delete them.`,
    },
    {
      names: backedUp,
      what: `node ${name} stores the only copy of backups of these VMs`,
      todo: 'Create new VM backups in another location, then delete the backups on this node (see "quorate vm backup list").',
    },
  ].filter(({ names }) => names.length > 0);
  if (found.length > 0)
    throw new AppError('IN_USE', {
      message: found.map(({ what, names }) => `${what}: ${someOf(names)}`).join('; '),
      hint: `${found.map(({ todo }) => todo).join(' ')} If the host is permanently gone, use --force to abandon its VMs and backups.`,
    });
};

const remove = async (
  deps: Deps,
  { name, force, confirm }: RemoveNodeInput,
  { actor, audit, once, signal }: AuditedChange,
): Promise<RemoveNodeOutput> => {
  const { clock, etcd, events, store } = deps;
  if (force && confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `force-deleting node ${name} removes its VMs from the cluster, and requires confirmation`,
      hint: 'Send the request again with "confirm" set to the name of the node.',
    });
  const machines = createVmsStore(etcd);
  const forgotten: string[] = [];
  if (once.isRepeat && (await store.get(name, signal)) === null) return { name, forgotten };
  for (;;) {
    const [{ value, modRevision }, { vms, turn }] = await Promise.all([
      recordOf(store, name, signal),
      machines.look(signal),
    ]);
    const { publicKeyPem } = value;
    if (publicKeyPem === null && value.isAlive)
      throw new AppError('CONFLICT', {
        message: `cannot delete node ${name}, because it is also a replica and would immediately register again`,
        hint: 'Set node.enabled: false in the configuration of that replica, and restart the replica.',
      });
    const on = vms.filter((vm) => vm.value.node === name).map((vm) => vm.value.spec.name);
    if (!force) await requireEmpty(deps, { name, vms: on }, signal);
    const now = on.slice(0, FORGET_AT_ONCE);
    const then = [...turn.then, ...now.map(machines.remove)];
    const isLast = now.length === on.length;
    if (isLast) {
      const serials = publicKeyPem === null ? [] : [serialOfKey(publicKeyPem)];
      const detail = `Deleted by ${actor.name}, along with the records of ${pluralize(forgotten.length + now.length, 'VM')}`;
      then.push(...store.remove(name), ...(await endSerials(etcd, { serials, atMs: clock.now() }, { signal })));
      then.push(await events.toPut({ type: 'node.removed', subject: name, detail }, signal));
    }
    if (
      !(await commit({ etcd }, { compares: [...turn.compares, store.unchanged(name, modRevision)], then }, { signal }))
        .ok
    )
      continue;
    forgotten.push(...now);
    audit.change({ before: infoOf(value), after: { forgotten } });
    if (isLast) return { name, forgotten };
  }
};
