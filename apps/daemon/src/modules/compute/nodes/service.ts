/** Nodes: who may link with this replica, their records, and whether they are alive. It knows nothing of what other rooms say over the links. */
import type { Duplex } from 'node:stream';
import { createLinks } from '@quorate/agent/client/links';
import type { NodeInfo } from '@quorate/core/compute/node';
import { ENDED_SERIALS_MAX, type NodeGeneration, nodeAsks, nodeCalls } from '@quorate/core/compute/node-wire';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { lazy } from '@quorate/kit/lazy';
import type { Wire } from '@quorate/kit/wire';
import type { Here } from '../../../platform/context';
import type { CaRoom } from '../../cluster/certificates/open-ca-rotation';
import { type UndoneHere, undoneGeneration } from '../recovery/undone';
import {
  type AdmissionHere,
  type Caller,
  callerOf,
  createAdmission,
  type ProveToken,
  refusalOf,
  type Shown,
} from './admission';
import { infoOf } from './info';
import { openPresence, type PresenceHere } from './presence';
import { createNodesStore } from './store';

type NodesHere = AdmissionHere &
  PresenceHere &
  UndoneHere &
  Pick<Here, 'replicaUrls'> & {
    readonly isReplacingCa: () => boolean;
    readonly ended: {
      readonly serials: () => readonly string[];
      readonly revocations: (signal: AbortSignal) => AsyncIterable<unknown>;
    };
  };

type Given = {
  readonly proveToken: ProveToken;
  readonly trusted: CaRoom['trusted'];
};

const BRIEF_MS = 10_000;

/** Opens the room: `links` and `all` for other rooms, `door` for the replica listener. */
export const openNodesRoom = (here: NodesHere, given: Given) => {
  const { signal } = here;
  const store = createNodesStore(here.etcd);
  const { links, attach } = createLinks(
    here,
    (node): boolean => presence.known()?.records.get(node)?.value.isAlive ?? false,
  );
  const linked = new Map<Wire, Caller>();
  const refusal = (caller: Caller): AppError | null => refusalOf(here, presence.known(), caller);
  const cutRefused = (): void => {
    for (const [wire, caller] of linked) if (refusal(caller) !== null) wire.close();
  };
  const presence = openPresence(here, { store, links, onChange: cutRefused });
  const { certify, join } = createAdmission(here, { store, proveToken: given.proveToken });

  const brief = async (node: string, wire: Wire): Promise<void> => {
    try {
      const trustPem = (await given.trusted(signal)).certificates.map(({ certPem }) => certPem).join('');
      const input = {
        replicaUrls: here.replicaUrls(),
        trustPem,
        caPem: here.ca().certPem,
        endedSerials: here.ended.serials().slice(-ENDED_SERIALS_MAX),
      };
      await wire.request({ name: nodeCalls.brief.name, input }, { signal: withTimeout(signal, BRIEF_MS) });
    } catch (error) {
      // It dials again, and hears it then.
      here.logger.debug({ node, err: error }, 'failed to send the cluster configuration to a node');
      wire.close();
    }
  };
  const followCluster = lazy(async (): Promise<void> => {
    const news = () =>
      JSON.stringify([here.replicaUrls(), here.isReplacingCa(), here.ca().fingerprint, here.ended.serials().length]);
    let told = news();
    const follow = async (changes: AsyncIterable<unknown>): Promise<void> => {
      for await (const _ of changes) {
        cutRefused();
        if (told === news()) continue;
        told = news();
        for (const [wire, { name }] of linked) void brief(name, wire);
      }
    };
    await Promise.all([follow(here.observer.feed.watch(signal)), follow(here.ended.revocations(signal))]);
  });

  const callerNamed = (node: string): Caller => {
    const caller = [...linked.values()].find(({ name }) => name === node);
    if (caller === undefined)
      throw new AppError('NODE_UNREACHABLE', { message: `the connection to node ${node} was closed` });
    return caller;
  };
  links.answer(nodeAsks.heartbeat, ({ facts }, by) => presence.heartbeat(callerNamed(by.node), facts, by.signal));
  links.answer(nodeAsks.renew, async (_nothing, { node }) => {
    const { publicKeyPem } = callerNamed(node);
    if (publicKeyPem === null)
      throw new AppError('FORBIDDEN', {
        message: 'a replica renews its own certificates and cannot request a node certificate',
      });
    // With a certificate of this generation it would not be let in again without one.
    if (!presence.known()?.records.has(node))
      throw new AppError('STARTING', { message: `node ${node} is not registered yet` });
    return certify(node, publicKeyPem);
  });

  /** Throws why not. Else gives what takes the connection. */
  const link = (shown: Shown): ((socket: Duplex) => void) => {
    const caller = callerOf(here, shown);
    const isDoubled = [...linked.values()].some(
      ({ name, publicKeyPem }) => name === caller.name && publicKeyPem !== caller.publicKeyPem,
    );
    const refused =
      refusal(caller) ??
      (isDoubled
        ? new AppError('CONFLICT', { message: `another host is already connected as node ${caller.name}` })
        : null);
    if (refused !== null) throw refused;
    return (socket) => {
      const wire = attach(caller.name, socket, () => refusal(caller));
      linked.set(wire, caller);
      const end = (): void => {
        wire.close();
        linked.delete(wire);
      };
      here.gate.during(signal, (pass) => raceAbort(wire.closed, pass)).then(end, end);
      void followCluster();
      void brief(caller.name, wire);
    };
  };

  /** Only a replica that has a quorum and may command nodes calls a node back from a later generation. */
  const generation = async (): Promise<NodeGeneration> => {
    const isInCharge = here.gate.isOpen() && here.observer.feed.get().quorum.hasQuorum;
    return { generation: here.generation, undoneGeneration: isInCharge ? await undoneGeneration(here) : null };
  };

  return {
    links,
    /** By name, as recorded now. */
    all: async (at: AbortSignal): Promise<readonly NodeInfo[]> => (await store.list(at)).map(infoOf),
    /** Returns the nodes from the watch cache, sorted by name, or null if the cache is not filled yet. */
    last: () => {
      const records = presence.known()?.records;
      const all = records && [...records].sort(([one], [other]) => (one < other ? -1 : 1));
      return all?.map(([, { value }]) => infoOf(value)) ?? null;
    },
    door: { generation, join, link },
    store,
  };
};
export type NodesRoom = ReturnType<typeof openNodesRoom>;
