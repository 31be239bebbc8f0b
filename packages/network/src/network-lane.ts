/** Runs the passes over one network. The lanes of different networks run concurrently, and fail independently. */
import { createHash } from 'node:crypto';
import { isBridgeId, type Overlay } from '@quorate/core/networks/network-state';
import { memoizeLast } from '@quorate/kit/memoize';
import { createFilters } from './firewall/filters';
import { FILTER_TABLE, type PortsInput, renderHostBridgeTables } from './firewall/tables';
import { createLane } from './lane';
import { createNetworkModel, type NetworkModel } from './model';
import type { NodeState } from './node-state';
import {
  createOverlayNetwork,
  type OverlayNetwork,
  removeOverlayNetwork,
  withoutDisplaced,
  withoutTakenAddresses,
} from './overlay-network';
import type { Failure } from './protocol';
import type { StateCopy } from './state/copy';
import { startPass } from './steps';

type LaneOptions = {
  readonly network: string;
  readonly copy: StateCopy;
  /** The digest of the state that the service has loaded from disk, if any. */
  readonly storedDigest: string | undefined;
  /** Runs a pass when the project may. It returns a failure if the node cannot configure networks. */
  readonly schedule: (project: string | undefined, pass: () => Promise<Failure[]>) => Promise<Failure[]>;
  /** Called when the model's load balancers have changed. */
  readonly onBalancersChanged: () => void;
  /** Called after a pass that has added, changed or removed the overlay. */
  readonly onOverlayChanged: () => void;
};
export type NetworkLane = ReturnType<typeof createNetworkLane>;

/** Returns the start of the names of a bridge network's tables, which are in the host's namespace. */
export const getBridgeTableName = (network: string): string =>
  `${FILTER_TABLE}_${createHash('sha256').update(network).digest('hex').slice(0, 16)}`;

export const createNetworkLane = (node: NodeState, options: LaneOptions) => {
  const { network, copy, schedule } = options;
  const model = createNetworkModel(copy);
  const onDrift = (): void => lane.wake(true);
  const driver = (isBridgeId(network) ? createBridgeDriver : createOverlayDriver)(node, { network, model, onDrift });
  let announces = false;
  const lane = createLane({ network, logger: node.host.logger }, async (isRepair) => {
    let digest: string | null = null;
    const pass = async (): Promise<Failure[]> => {
      const before = { overlay: model.getOverlay(), balancers: model.getBalancers() };
      digest = copy.getVersion()?.digest ?? null;
      model.update();
      if (before.balancers !== model.getBalancers()) options.onBalancersChanged();
      announces ||= digest !== options.storedDigest;
      const failures = await driver.apply({ isRepair, announces });
      if (before.overlay !== model.getOverlay()) options.onOverlayChanged();
      return failures;
    };
    const entry = copy.entries.get('overlay');
    const failures = await schedule((entry?.type === 'overlay' ? entry : model.getOverlay())?.project, pass);
    return { digest, failures };
  });
  return { ...lane, getOverlayNetwork: driver.getOverlayNetwork, model };
};

type DriverOptions = { readonly network: string; readonly model: NetworkModel; readonly onDrift: () => void };
type PassOptions = { readonly isRepair: boolean; readonly announces: boolean };

const createBridgeDriver = (node: NodeState, { network, model, onDrift }: DriverOptions) => {
  const { host, rulesets } = node;
  const prefix = getBridgeTableName(network);
  const applyFilters = createFilters({
    host,
    rulesets,
    getSender: node.getSender,
    model,
    namespace: 'host',
    prefix,
    onDrift,
    ipv6Cidr: null,
  });
  // The filters are rendered again for each new function, so the function changes only with the displaced devices.
  const getRender = memoizeLast(
    (displacedTaps: string) => (input: PortsInput) => renderHostBridgeTables(prefix, input, displacedTaps.split(' ')),
  );
  return {
    apply: ({ isRepair }: PassOptions): Promise<Failure[]> => {
      const ports = withoutTakenAddresses(node.getPorts(network), model);
      const connected = new Set(withoutDisplaced(ports, model));
      const render = getRender(ports.flatMap((port) => (connected.has(port) ? [] : port.tap)).join(' '));
      return applyFilters({ ports, tracking: node.getTracking(), isRepair, render });
    },
    getOverlayNetwork: (): OverlayNetwork | undefined => undefined,
  };
};

const getIdentity = ({ vni, cidr, ipv6Cidr, domain }: Overlay): string => [vni, cidr, ipv6Cidr, domain].join();

/** A cluster restore can give a network another VNI or subnet. Its namespaces are then replaced. */
const createOverlayDriver = (node: NodeState, { network, model, onDrift }: DriverOptions) => {
  let active: (OverlayNetwork & { readonly overlay: Overlay; readonly release: () => void }) | undefined;
  return {
    apply: async (options: PassOptions): Promise<Failure[]> => {
      const { nodeIndex } = node.getSettings();
      const overlay = nodeIndex === null ? null : model.getOverlay();
      const taps = node.getPorts(network).map(({ tap }) => tap);
      const { run, failures } = startPass(new Map(), false);
      await run({ subject: 'the namespaces', taps, affectsRules: true }, async () => {
        if (active !== undefined && (overlay === null || getIdentity(overlay) !== getIdentity(active.overlay))) {
          await removeOverlayNetwork(node, active.overlay.vni);
          active.release();
          active = undefined;
        }
        if (active !== undefined || overlay === null) return;
        const release = await node.vnis.claim(overlay.vni);
        active = { ...createOverlayNetwork(node, { model, overlay, onDrift }), overlay, release };
      });
      if (failures.length > 0) return failures;
      if (active !== undefined && overlay !== null && nodeIndex !== null)
        return active.apply({ ...options, overlay, nodeIndex });
      return taps.length === 0 ? [] : [{ message: 'the host has not received the network', taps }];
    },
    getOverlayNetwork: (): OverlayNetwork | undefined => active,
  };
};
