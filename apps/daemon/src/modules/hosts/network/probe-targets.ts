/** Tells each node which hosts to ping. See apps/agent/src/link-probes/DESIGN.md. */
import { MAX_PROBED_HOSTS } from '@quorate/core/nodes/node';
import { nodeRequests, type ProbeTarget } from '@quorate/core/nodes/node-wire';
import { withoutBrackets } from '@quorate/core/text/address';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import { createReportsStore } from '../../nodes/host-service/reports';
import type { NodesModule } from '../../nodes/module';
import type { StorageDeps } from '../../storage/replicated/deps';
import { findStoragePool } from '../../storage/replicated/pool';
import { createStorageStore } from '../../storage/replicated/store';

type TargetsContext = Pick<ServiceContext, 'clock' | 'etcd' | 'observer' | 'signal'>;
type TargetsDeps = Pick<NodesModule, 'getLinkAddress' | 'links'> & Pick<StorageDeps, 'pools'>;

/** All nodes share one read of the storage hosts for this long, and after that until the cluster changes. */
const MAX_AGE_MS = 9_000;

export const serveProbeTargets = (context: TargetsContext, deps: TargetsDeps): void => {
  const { clock, observer } = context;
  let cached: { readonly atMs: number; version: unknown; readonly storage: ReturnType<typeof readStorage> } | undefined;
  deps.links.handle(nodeRequests.probeTargets, async (_input, { node }) => {
    const version = observer.changes.get();
    if (cached === undefined || (cached.version !== version && clock.monotonic() - cached.atMs > MAX_AGE_MS)) {
      const entry = { atMs: clock.monotonic(), version, storage: readStorage(context, deps) };
      // A failure is not kept while the cluster is idle.
      entry.storage.catch(() => Object.assign(entry, { version: null }));
      cached = entry;
    }
    const { addresses, clients } = await cached.storage;
    const replicas = observer.feed.get().members.filter(({ role }) => role !== 'learner');
    const urls = new Map(replicas.map(({ name, replicaUrl }) => [name, replicaUrl]));
    const hosts = [...new Set([...[...urls.keys()].sort(), ...addresses.keys()])].slice(0, MAX_PROBED_HOSTS);
    const listTargets = (host: string): ProbeTarget[] => {
      const url = urls.get(host);
      const address = url ? withoutBrackets(new URL(url).hostname) : deps.getLinkAddress(host);
      const management = { host, network: 'management', address } as const;
      if (!addresses.has(host) || !clients.has(node)) return [management];
      return [management, { host, network: 'storage', address: addresses.get(host) ?? null }];
    };
    return { targets: hosts.filter((host) => host !== node).flatMap(listTargets), isProbed: hosts.includes(node) };
  });
};

/** Reads the Ceph address of each storage host, and the nodes that use these addresses. */
const readStorage = async ({ etcd, signal: stopSignal }: TargetsContext, deps: TargetsDeps) => {
  const signal = withTimeout(stopSignal, MAX_AGE_MS);
  const record = (await createStorageStore(etcd).get('', { signal }))?.value;
  const pool = record && (await findStoragePool(deps, record.fsid, signal));
  const hosts = record?.hosts.toSorted() ?? [];
  const readAddress = async (host: string) =>
    [host, (await createReportsStore(etcd).get(host, { signal }))?.value.report?.ceph?.address] as const;
  return {
    addresses: new Map(await Promise.all(hosts.slice(0, MAX_PROBED_HOSTS).map(readAddress))),
    clients: new Set([...hosts, ...(pool?.nodes ?? [])]),
  };
};
