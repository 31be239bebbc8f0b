/** Chooses the network, model and MAC address of each NIC of an imported VM. Pure. */
import type { ExportedHardware, ExportedNic, ImportVmOptions, VmImportPlan } from '../api/vm-import';
import { AppError } from '../errors/app-error';
import { isHostAddress } from '../networks/network';
import { MAX_NICS, type NetworkConfig, NicModelSchema } from '../vms/vm';

type BridgeNetwork = Pick<NetworkConfig, 'name' | 'bridge' | 'vlan'> & Partial<Pick<NetworkConfig, 'cidr'>>;
/** What the plan of an import needs to know about the cluster. */
export type ImportTarget = {
  /** The bridge networks that the VM's project may use. */
  readonly bridgeNetworks: readonly BridgeNetwork[];
  /** Returns a phrase such as "VM web", or undefined if no VM has the address. */
  readonly describeMacHolder: (mac: string) => string | undefined;
};

type PlannedNic = VmImportPlan['nics'][number];
type Connection = Pick<PlannedNic, 'network' | 'vlan'>;
/** `notes` collects sentences for the user. */
type Context = ImportTarget & {
  readonly options: Pick<ImportVmOptions, 'network' | 'networkMap' | 'keepMacs' | 'nicModel'>;
  readonly isArm: boolean;
  readonly notes: string[];
};

/** Returns the name of a NIC's LAN in `networkMap`: its bridge or network, followed by its VLAN as in `vmbr0.20`. */
export const getSourceLan = ({ network, vlan }: Pick<ExportedNic, 'network' | 'vlan'>): string =>
  vlan === null ? network : `${network}.${vlan}`;

/**
 * Prefers a network that is the VLAN. Otherwise the NIC gets its own tag in the untagged network of the bridge, which a
 * trunk requires.
 */
const findOnBridge = (networks: readonly BridgeNetwork[], bridge: string | null, { vlan, trunks }: ExportedNic) => {
  const find = (id: number | null) => networks.find((entry) => entry.bridge === bridge && (entry.vlan ?? null) === id);
  const exact = find(vlan);
  const untagged = find(null);
  if (exact !== undefined && !(trunks && untagged)) return { network: exact.name, vlan: null };
  return untagged && { network: untagged.name, vlan };
};

/** Returns the connection of a tagged NIC whose bridge, but not whose VLAN, may have been mapped to `target`. */
const keepVlan = (nic: ExportedNic, target: string | undefined, { bridgeNetworks }: Context): Connection => {
  const bridge = target === undefined ? nic.network : bridgeNetworks.find(({ name }) => name === target)?.bridge;
  const found = bridge === undefined ? undefined : findOnBridge(bridgeNetworks, bridge, nic);
  if (found !== undefined) return found;
  const lan = getSourceLan(nic);
  const reason =
    target === undefined ? 'no network of the project has that bridge and VLAN' : `network ${target} cannot carry it`;
  throw new AppError('INVALID_INPUT', {
    message: `a NIC of the source is in VLAN ${nic.vlan} of "${nic.network}", but ${reason}`,
    hint: `Choose the NIC's network with --network "${lan}=NETWORK", or omit the NIC with --network "${lan}=none".`,
  });
};

/** Returns null if the NIC is omitted. A tagged NIC leaves its VLAN only if the options name that VLAN. */
const connect = (nic: ExportedNic, context: Context): Connection | null => {
  const { options, bridgeNetworks, notes } = context;
  const lan = getSourceLan(nic);
  const findEntry = (name: string) => options.networkMap.findLast(({ from }) => from === name);
  const exact = findEntry(lan);
  const { to } = exact ?? findEntry(nic.network) ?? { to: options.network };
  if (to === null) return null;
  if (nic.vlan !== null && (exact === undefined || to === undefined)) return keepVlan(nic, to, context);
  if (to !== undefined) {
    if (nic.vlan !== null && bridgeNetworks.find(({ name }) => name === to)?.vlan !== nic.vlan)
      notes.push(`The NICs in "${lan}" leave VLAN ${nic.vlan}, and join network ${to} without a tag of their own.`);
    return { network: to, vlan: null };
  }
  const found = findOnBridge(bridgeNetworks, nic.network, nic);
  if (found === undefined && lan !== 'default')
    notes.push(`No network of the project uses a bridge named "${lan}", so its NICs join the network "default".`);
  return found ?? { network: 'default', vlan: null };
};

const chooseModel = ({ model }: ExportedNic, { options, isArm, notes }: Context): PlannedNic['model'] => {
  // A guest with an older NIC more often has a driver for e1000 than for e1000e.
  const closest = NicModelSchema.safeParse(model).data ?? (model === '' ? 'e1000e' : 'e1000');
  const chosen = options.nicModel ?? (isArm ? 'virtio' : closest);
  if (model !== '' && chosen !== model)
    notes.push(
      `The NIC model ${model} is replaced with ${chosen}. The guest needs a driver for ${chosen}, and can give the NIC another name.`,
    );
  return chosen;
};

/** Returns the trunk and the static address of a NIC, as far as its new network can have them. */
const planBridgeOptions = (nic: ExportedNic, { network }: Connection, { bridgeNetworks, notes }: Context) => {
  const target = bridgeNetworks.find(({ name }) => name === network);
  const trunks = target !== undefined && target.vlan === undefined ? nic.trunks : undefined;
  if (trunks !== nic.trunks)
    notes.push(
      `A NIC in "${getSourceLan(nic)}" loses its tagged VLANs ${nic.trunks}. A trunk requires a bridge network without a VLAN, and network ${network} is not one.`,
    );
  // Otherwise, the network would assign the guest's address to another VM.
  const address = /^(.+)\//.exec(nic.ipConfig?.ip ?? '')?.[1];
  return { trunks, ...(address && target?.cidr && isHostAddress(target.cidr, address) && { address }) };
};

const requireFreeMacs = (nics: readonly PlannedNic[], { describeMacHolder }: Context): void => {
  const macs = nics.flatMap(({ mac }) => mac ?? []);
  for (const [index, mac] of macs.entries()) {
    const holder = describeMacHolder(mac);
    if (holder !== undefined)
      throw new AppError('IN_USE', {
        message: `${holder} already has the MAC address ${mac}`,
        hint: 'If that VM is a trial copy of this source, delete it first. To import with new MAC addresses, add --no-keep-macs.',
      });
    if (macs.indexOf(mac) < index)
      throw new AppError('IN_USE', {
        message: `another NIC of the source already has the MAC address ${mac}`,
        hint: 'To import the VM with new MAC addresses, add --no-keep-macs.',
      });
  }
};

/**
 * Returns the NICs of the new VM, and the NIC of the source for each of them.
 *
 * @throws AppError `INVALID_INPUT` if the map names an unknown network or a VLAN has no network, or `IN_USE`.
 */
export const planImportedNics = ({ nics }: ExportedHardware, context: Context) => {
  const { options, notes } = context;
  const names = new Set(nics.flatMap((nic) => [nic.network, getSourceLan(nic)]));
  const unknown = options.networkMap.find(({ from }) => !names.has(from));
  if (unknown !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `the source has no NIC in a network named "${unknown.from}"`,
      hint: `Networks in the source: ${[...names].map((name) => `"${name}"`).join(', ') || 'none'}.`,
    });
  const planned: { readonly nic: PlannedNic; readonly source: ExportedNic }[] = [];
  for (const [index, source] of nics.entries()) {
    const from = getSourceLan(source);
    if (planned.length === MAX_NICS) {
      notes.push(
        `A VM can have ${MAX_NICS} NICs, so the guest loses NIC ${index} of the source, which is in "${from}".`,
      );
      continue;
    }
    const connection = connect(source, context);
    if (connection === null) continue;
    if (planned.length < index)
      notes.push(
        'An omitted NIC renumbers the later NICs. A guest that names NICs by position, such as OPNsense or pfSense, then applies addresses and firewall rules to the wrong NICs. To keep the positions, import the NIC and set its link down.',
      );
    const mac = options.keepMacs ? source.mac : null;
    const device = { mac, model: chooseModel(source, context), ...(!source.isConnected && { linkDown: true }) };
    planned.push({
      nic: { from, ...connection, ...device, ...planBridgeOptions(source, connection, context) },
      source,
    });
  }
  const plannedNics = planned.map(({ nic }) => nic);
  requireFreeMacs(plannedNics, context);
  if (options.keepMacs && plannedNics.some(({ mac }) => mac === null))
    notes.push('The source has no usable MAC address for a NIC. That NIC gets a new address.');
  if (!options.keepMacs && planned.some(({ source }) => source.mac !== null))
    notes.push('The NICs get new MAC addresses. Network settings and DHCP reservations can depend on the old ones.');
  return { nics: plannedNics, sources: planned.map(({ source }) => source) };
};
