/** Applies a desired state in steps. A step that fails is reported, and does not block steps that do not depend on it. */
import type { ClusterNetworkState, Overlay } from '@quorate/core/compute/network-state';
import { toAppError } from '@quorate/core/errors/app-error';
import { applyDnsmasq, applyResolver, readHostNameServers, removeDnsmasq } from './dnsmasq';
import { createFilters } from './firewall/filters';
import { createRuleset, type Ruleset } from './firewall/ruleset';
import type { Host } from './host';
import { DEVICES, type Namespace } from './layout';
import { deleteDevice } from './links';
import {
  applyFloodList,
  applyOverlayLinks,
  applyProxyRoutes,
  attachTaps,
  deleteObsoleteTaps,
  moveTaps,
  returnTapsToHost,
} from './overlay';
import type { DesiredState, Failure } from './protocol';
import { createProxy } from './proxy/proxy';
import { applyHostForwarding, applyUplink, NAT_TABLE, removeUplink, UPLINK_NAT } from './uplink';
import { applyTunnel, listActivePeers, removeTunnel, type Tunnel } from './wireguard';

/** With `isRepair`, everything is compared with the kernel's state. Otherwise, unchanged steps are skipped. */
type ApplyOptions = Pick<Tunnel, 'driver' | 'privateKey'> & { readonly isRepair: boolean };
type Pass = ApplyOptions & {
  readonly host: Host;
  readonly state: DesiredState;
  readonly failures: Failure[];
  /** The input with which each step last succeeded, by the step's subject. */
  readonly applied: Map<string, string>;
  readonly getNat: (namespace: Namespace) => Ruleset;
};
/** A step without `input` always runs. `taps` are the devices that cannot work if the step fails. */
type Step = { readonly subject: string; readonly input?: unknown; readonly taps?: string[] };

/** Creates the reconciler of a node. Calls of `apply` must not overlap. */
export const createReconciler = (host: Host) => {
  const filters = createFilters(host);
  const proxy = createProxy(host);
  const applied = new Map<string, string>();
  const natRulesets = new Map<Namespace, Ruleset>();
  const getNat = (namespace: Namespace): Ruleset => {
    const ruleset =
      natRulesets.get(namespace) ?? createRuleset((command, input) => host.run(namespace, command, input), NAT_TABLE);
    natRulesets.set(namespace, ruleset);
    return ruleset;
  };
  const forget = (namespace: Namespace): void => {
    natRulesets.delete(namespace);
    applied.clear();
  };
  const apply = async (state: DesiredState, options: ApplyOptions): Promise<Failure[]> => {
    const pass: Pass = { ...options, host, state, failures: [], applied, getNat };
    if (options.isRepair) applied.clear();
    const overlays = state.cluster?.overlays ?? [];
    const namespaces = overlays.flatMap(({ vni }): Namespace[] => [`network-${vni}`, `proxy-${vni}`]);
    if (overlays.length > 0) namespaces.unshift('transit');
    for (const namespace of new Set([...host.listNamespaces(), ...namespaces]))
      await runStep(pass, { subject: `the namespace ${namespace}` }, async () => {
        const isObsolete = !namespaces.includes(namespace);
        const foreignTaps = state.ports
          .filter(({ vni }) => isObsolete || `network-${vni}` !== namespace)
          .map(({ tap }) => tap);
        const mayHoldForeignTaps = namespace.startsWith('network-') && foreignTaps.length > 0;
        // A namespace whose process has died can be entered only after the process has been replaced.
        if ((!isObsolete || mayHoldForeignTaps) && (await host.ensureNamespace(namespace))) forget(namespace);
        // A device that cannot be returned is deleted later, because it must not stay in the wrong network.
        if (mayHoldForeignTaps) await returnTapsToHost(host, namespace, foreignTaps).catch(() => undefined);
        if (!isObsolete) return;
        await removeNamespace(pass, namespace);
        forget(namespace);
      });
    // The filters are loaded first, so no device is ever connected without them.
    pass.failures.push(...(await filters.apply(state, options)));
    if (state.cluster !== null && overlays.length > 0) {
      await applyTransit(pass, state.cluster);
      for (const overlay of overlays) await applyOverlay(pass, overlay, state.cluster.nodeIndex);
    }
    for (const { vni, tap, vmId } of state.ports)
      if (vni !== null && !namespaces.includes(`network-${vni}`))
        pass.failures.push({ message: `the node has not received the network of VM ${vmId}`, taps: [tap] });
    pass.failures.push(...(await proxy.apply(state, options)));
    return pass.failures;
  };
  return { apply, canFilter: filters.canFilter, reportBalancers: proxy.report };
};

const runStep = async (
  pass: Pass,
  { subject, input, taps = [] }: Step,
  run: () => Promise<unknown>,
): Promise<boolean> => {
  const text = JSON.stringify(input ?? null);
  if (input !== undefined && pass.applied.get(subject) === text) return true;
  pass.applied.delete(subject);
  try {
    await run();
    pass.applied.set(subject, text);
    return true;
  } catch (error) {
    pass.failures.push({ message: `failed to configure ${subject}: ${toAppError(error).message}`, taps });
    return false;
  }
};

const repairNat = async ({ host, getNat, isRepair }: Pass, namespace: Namespace): Promise<void> => {
  const tables = isRepair ? await getNat(namespace).repair() : [];
  if (tables.length > 0) host.logger.warn({ namespace, tables }, 'restored changed nat rules');
};

const removeNamespace = async ({ host, getNat }: Pass, namespace: Namespace): Promise<void> => {
  if (namespace === 'transit') {
    await removeTunnel(host);
    await removeDnsmasq(host, 'host');
    await removeUplink(host);
    await getNat('host').apply([]);
  }
  // The kernel deletes a namespace in the background, and the VNI could not be used again until it has finished.
  await deleteDevice(host, [namespace, DEVICES.vxlan]);
  await removeDnsmasq(host, namespace);
  await host.deleteNamespace(namespace);
};

const applyTransit = async (pass: Pass, cluster: ClusterNetworkState): Promise<void> => {
  const { host, driver, privateKey, getNat } = pass;
  await runStep(pass, { subject: 'outbound NAT', input: null }, async () => {
    await applyUplink(host);
    await getNat('transit').apply([UPLINK_NAT]);
    await repairNat(pass, 'transit');
    await repairNat(pass, 'host');
    await applyHostForwarding(host, getNat('host'));
  });
  const tunnel: Tunnel = {
    driver,
    privateKey,
    listenPort: pass.state.listenPort,
    nodeIndex: cluster.nodeIndex,
    guestMtu: Math.max(...cluster.overlays.map(({ mtu }) => mtu)),
    peers: listActivePeers(cluster),
  };
  await runStep(pass, { subject: 'WireGuard', input: tunnel }, () => applyTunnel(host, tunnel));
  const servers = await readHostNameServers();
  await runStep(pass, { subject: 'the DNS forwarder', input: servers }, () => applyResolver(host, servers));
};

const applyOverlay = async (pass: Pass, overlay: Overlay, nodeIndex: number): Promise<void> => {
  const { host } = pass;
  const { vni, cidr, ipv6Cidr, mtu } = overlay;
  const subject = `network ${overlay.name} (VNI ${vni})`;
  const taps = pass.state.ports.filter((port) => port.vni === vni).map(({ tap }) => tap);
  const unfiltered = new Set(pass.failures.flatMap((failure) => failure.taps));
  const layout = { vni, cidr, ipv6Cidr, mtu, nodeIndex };
  if (!(await runStep(pass, { subject, input: layout, taps }, () => applyOverlayLinks(host, layout)))) return;
  const others = overlay.nodeIndexes.filter((index) => index !== nodeIndex);
  await runStep(pass, { subject: `the forwarding of ${subject}`, input: [nodeIndex, others], taps }, async () => {
    await pass.getNat(`network-${vni}`).apply([UPLINK_NAT]);
    await repairNat(pass, `network-${vni}`);
    await applyProxyRoutes(host, overlay, nodeIndex);
    await applyFloodList(host, vni, others);
  });
  const dnsmasq = { subject: `DHCP and DNS of ${subject}`, input: { ...overlay, groups: [] }, taps };
  await runStep(pass, dnsmasq, () => applyDnsmasq(host, overlay));

  const filtered = taps.filter((tap) => !unfiltered.has(tap));
  const ports = { subject: `the bridge ports of ${subject}`, input: [filtered, mtu], taps };
  await runStep(pass, { subject: `the TAP devices of ${subject}`, taps }, async () => {
    await deleteObsoleteTaps(host, vni, taps);
    if (await moveTaps(host, vni, filtered)) pass.applied.delete(ports.subject);
  });
  await runStep(pass, ports, () => attachTaps(host, overlay, filtered));
};
