/** Applies what all networks of a node share: the transit namespace, NAT, WireGuard and the DNS forwarder. */
import { applyResolver, removeDnsmasq } from './dnsmasq';
import { detectConnectionLimit, renderForwardLimit } from './firewall/connection-limit';
import type { Table } from './firewall/syntax';
import { FILTER_TABLE, renderTransitTables } from './firewall/tables';
import { DEVICES, type Namespace } from './layout';
import { readDevices } from './links';
import type { NodeState } from './node-state';
import { removeOverlayNetwork } from './overlay-network';
import type { Failure } from './protocol';
import { type AppliedSteps, type Pass, startPass } from './steps';
import { applyHostForwarding, applyUplink, NAT_TABLE, removeUplink, UPLINK_NAT } from './uplink';
import { applyTunnel, listActivePeers, type Mesh, removeTunnel, type Tunnel } from './wireguard';

type TransitOptions = {
  readonly privateKey: string;
  /** Returns false if the service has never received the network, or has lost its stored state. */
  readonly isKnown: (network: string) => boolean;
  readonly onDrift: () => void;
  /** Called when the namespace has been created again, which deletes the links of all networks. */
  readonly onRecreated: () => void;
};
/** `mesh` is null if the node has no index. */
type TransitPass = { readonly mesh: Mesh | null; readonly driver: Tunnel['driver']; readonly isRepair: boolean };

/** Returns the function that runs one pass and returns its failures. Its calls must not overlap. */
export const createTransit = (node: NodeState, options: TransitOptions) => {
  const { host } = node;
  const { privateKey, onDrift } = options;
  const applied: AppliedSteps = new Map();
  let connectionLimit: number | null = null;
  const loadNat = (namespace: Namespace, tables: readonly Table[], isRepair = false) =>
    node.rulesets.apply({ namespace, prefix: NAT_TABLE, onDrift }, tables, { isRepair });

  const configure = async ({ run, isRepair }: Pass, mesh: Mesh, driver: Tunnel['driver']): Promise<void> => {
    const exists = await run({ subject: 'the transit namespace' }, async () => {
      const hadNamespace = host.listNamespaces().includes('transit');
      if (!(await host.ensureNamespace('transit'))) return;
      applied.clear();
      if (hadNamespace) options.onRecreated();
    });
    if (!exists) return;
    await run({ subject: 'the transit firewall', input: null }, async () => {
      connectionLimit ??= await detectConnectionLimit((command, input) => host.run('transit', command, input));
      const target = { namespace: 'transit', prefix: FILTER_TABLE, onDrift } as const;
      await node.rulesets.apply(target, renderTransitTables(connectionLimit), { isRepair });
    });
    await run({ subject: 'outbound NAT', input: null }, async () => {
      await applyUplink(host);
      await loadNat('transit', [UPLINK_NAT], isRepair);
      const limits =
        connectionLimit === null ? [] : [renderForwardLimit(`${NAT_TABLE}_limit`, DEVICES.host, connectionLimit)];
      await applyHostForwarding(host, (table) => loadNat('host', [table, ...limits], isRepair));
    });
    const tunnel: Tunnel = {
      driver,
      privateKey,
      listenPort: node.getSettings().listenPort,
      nodeIndex: mesh.nodeIndex,
      guestMtu: Math.max(...mesh.overlays.map(({ mtu }) => mtu)),
      peers: listActivePeers(mesh),
    };
    await run({ subject: 'WireGuard', input: tunnel }, () => applyTunnel(host, tunnel));
    const { servers, hosts } = await node.dns.readHost();
    const forwarder = { servers: node.dns.order(servers.filter(node.dns.isOpen)), hosts };
    await run({ subject: 'the DNS forwarder', input: forwarder }, () => applyResolver(host, forwarder));
  };
  const remove = async (): Promise<void> => {
    applied.clear();
    await removeTunnel(host);
    await removeDnsmasq(host, 'host');
    await removeUplink(host);
    await loadNat('host', []);
    node.rulesets.forget('transit');
    await host.deleteNamespace('transit');
  };

  return async ({ mesh, driver, isRepair }: TransitPass): Promise<Failure[]> => {
    const pass = startPass(applied, isRepair);
    await pass.run({ subject: 'the namespaces of removed networks' }, () => removeUnused(node, mesh, options));
    if (mesh !== null && mesh.overlays.length > 0) await configure(pass, mesh, driver);
    else if (host.listNamespaces().join() === 'transit') await pass.run({ subject: 'the transit namespace' }, remove);
    await pass.run({ subject: 'the NAT forwards' }, () => node.natForwards.applyShared(isRepair));
    return pass.failures;
  };
};

/**
 * Removes the namespaces that an earlier service left behind. A namespace is kept, with its filters, while it has a NIC
 * whose network is unknown, so that a lost file does not disconnect a VM.
 */
const removeUnused = async (node: NodeState, mesh: Mesh | null, { isKnown }: TransitOptions): Promise<void> => {
  const present = node.host.listNamespaces().flatMap((namespace) => /-(\d+)$/.exec(namespace)?.[1] ?? []);
  for (const vni of new Set(present.map(Number))) {
    if (node.vnis.isClaimed(vni) || mesh?.overlays.some((overlay) => overlay.vni === vni)) continue;
    const release = await node.vnis.claim(vni);
    try {
      const devices = await readDevices(node.host, `network-${vni}`).catch(() => new Map());
      const ports = node.getSettings().ports.filter(({ tap }) => devices.has(tap));
      if (ports.every(({ network }) => network === null || isKnown(network))) await removeOverlayNetwork(node, vni);
    } finally {
      release();
    }
  }
};
