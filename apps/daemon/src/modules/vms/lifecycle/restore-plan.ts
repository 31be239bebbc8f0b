/**
 * Decides what a restored VM takes from its backup. Every restored VM gets the original's device layout, so that the
 * guest boots. A VM that is restored under the original's last name also gets the original's identity: its ID, which is
 * part of its cloud-init instance ID, its SMBIOS UUID, its MAC and IP addresses, its port forwards, and HA.
 * With that identity, an import that was unconfirmed at the time of the backup must be confirmed again.
 * The identity of a VM that has moved belongs to its new project, so its earlier backups are always restored as copies.
 * A copy is isolated by default, and does not get the original's IP addresses even if they are free.
 */

import { BACKUP_DAMAGE_TEXTS, type RestoreVmBackupInput } from '@quorate/core/api/vm-backups';
import type { Warning } from '@quorate/core/api/warnings';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { planDefaultRoute } from '@quorate/core/networks/default-route';
import { validateTrunks } from '@quorate/core/networks/nic-options';
import type { ProjectSpec } from '@quorate/core/projects/project';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { getLocalName } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import { VmImportStateSchema } from '@quorate/core/vms/import-confirmation';
import { isTransientError } from '@quorate/core/vms/transient-error';
import { getSlot, MAX_NICS, type PoolLocation, type VmNic } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { getDefaultPool } from '../../resources/admission/admission';
import { getGuestFields, getNicOptions } from '../../resources/definitions/vm-backup-devices';
import type { PlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { LOCATE_TIMEOUT_MS } from '../state/locator';

/** The options of a backed-up NIC that a request can replace or remove. */
const NIC_OPTIONS = [
  'model',
  'linkDown',
  'defaultRoute',
  'vlan',
  'trunks',
  'rateLimitMbps',
  'securityGroups',
  'antiSpoofing',
] as const;

type Template = Awaited<ReturnType<VmsDeps['backups']['getVmTemplate']>>;
/** `project` is the project of the new VM, which can differ from that of the backup. */
export type RestoreRequest = RestoreVmBackupInput & { readonly project: string };
type Restore = {
  /** The limits of the VM's project. */
  readonly limits: ProjectSpec;
  readonly input: RestoreRequest;
  readonly template: Template;
  readonly cluster: PlacementState;
};

const PLACEMENT_CODES: readonly ErrorCode[] = ['NODE_UNSCHEDULABLE', 'POOL_FULL', 'POOL_UNUSABLE', 'QUOTA_EXCEEDED'];
const NETWORK_OPTIONS = '--network NAME for each NIC, or omit the NICs with --no-network';
const NEW_IDENTITY_HINT = 'Restore the backup under another name, or with --new-identity.';

/** Rejects the restore if a record or a connected node still has a VM with the original's ID. */
const requireOriginalGone = async ({ links, store }: VmsDeps, { id, name }: Template, signal: AbortSignal) => {
  const [record] = store.cache.find('id', id);
  const options = { signal: withTimeout(signal, LOCATE_TIMEOUT_MS) };
  // After a cluster restore, a node can have a VM that has not been adopted yet.
  const findOnNode = async (node: string) => {
    const response = await links.call({ node, call: vmCalls.list }, {}, options).catch(() => null);
    return response?.vms.some((vm) => vm.id === id) ? [`on host ${node}`] : [];
  };
  const [location] =
    record === undefined ? (await Promise.all(links.connectedNodes().map(findOnNode))).flat() : ['under another name'];
  if (location !== undefined)
    throw new AppError('CONFLICT', {
      message: `the original VM ${name} still exists ${location}`,
      hint: NEW_IDENTITY_HINT,
    });
};

/** Plans the NICs. The NIC at each position takes the place of the original's NIC at that position. */
const planRestoredNics = async (deps: VmsDeps, restore: Restore, keepsIdentity: boolean): Promise<VmNic[]> => {
  const { input, template, cluster } = restore;
  const { devices, networks } = template;
  const originals = networks.map((_, index) => getNicOptions(devices, index));
  const requests =
    input.nics ??
    networks.map((network, index) => {
      const { address, forwards = [] } = (keepsIdentity && originals[index]) || {};
      // Allowed addresses belong to a project. They have no effect while a copy is isolated.
      const allowedAddresses = template.project === input.project ? originals[index]?.allowedAddresses : undefined;
      // A backup that is restored into another project gets that project's networks of the same names.
      const name = getLocalName(network);
      // Only the name of an overlay network can include a project.
      const networkType = devices.networkTypes?.[index] ?? (name === network ? undefined : 'overlay');
      return { network: name, networkType, address: address ?? undefined, forwards, allowedAddresses };
    });
  const avoided = networks.flatMap((network, index) => {
    const address = originals[index]?.address;
    const isRequested = requests.some((request) => request.address === address);
    return keepsIdentity || !address || isRequested ? [] : [{ network, address }];
  });
  const planned = await cluster
    .planNics({ name: input.as, project: input.project, requests, avoided })
    .catch((error: unknown) => {
      if (input.nics !== undefined || !isAppError(error) || isTransientError(error)) throw error;
      const addressHint = keepsIdentity
        ? 'Free the address, or keep the VM and MAC addresses but choose other IP addresses with --network.'
        : 'Choose the networks with --network, which restores the NICs without their allowed addresses.';
      throw new AppError(error.code, {
        message: `the NICs in the backup cannot be restored: ${error.message}`,
        hint: error.code === 'IN_USE' ? addressHint : `Choose other networks with ${NETWORK_OPTIONS}.`,
        data: error.data,
      });
    });
  const usedSlots = originals.slice(0, planned.length).map((nic, index) => getSlot(nic, index));
  const freeSlots = Array.from({ length: MAX_NICS }, (_, slot) => slot).filter((slot) => !usedSlots.includes(slot));
  const nics = planned.map((nic, index): VmNic => {
    const original = originals[index];
    if (original === undefined) return { ...nic, slot: freeSlots.shift() };
    const { mac, address: _address, forwards: _forwards, allowedAddresses: _allowed, ...options } = original;
    const keepsMac = keepsIdentity && input.nics?.[index]?.mac === undefined;
    if (keepsMac && deps.allocations.addresses.hasMac(mac))
      throw new AppError('IN_USE', { message: `another VM has the MAC address ${mac}`, hint: NEW_IDENTITY_HINT });
    // Options such as a VLAN tag have no meaning in another network.
    const kept = nic.network.name === networks[index] ? options : { model: options.model, linkDown: options.linkDown };
    const requested = NIC_OPTIONS.filter((key) => input.nics?.[index]?.[key] !== undefined).map((key) => [
      key,
      nic[key],
    ]);
    return {
      ...nic,
      ...kept,
      ...Object.fromEntries(requested),
      slot: original.slot,
      mac: keepsMac ? mac : nic.mac,
    };
  });
  // The trunks can come from the backup, and the filters from the request.
  for (const nic of nics) validateTrunks(nic);
  return planDefaultRoute(nics, input.nics ?? [], []);
};

/** Returns the name of a disk's original pool, unless the project or the VM's node cannot use that pool any longer. */
const findOriginalPool = ({ input, template, cluster, limits }: Restore, index: number): string | undefined => {
  const name = template.devices.pools?.[index];
  const pool = cluster.pools.find(({ place }) => place.name === name);
  const isUsable = (node: string): boolean =>
    node === (input.node ?? node) && cluster.nodes.some((info) => info.name === node && info.isAlive);
  return pool?.nodes.some(isUsable) && isAllowed(limits.pools, pool.place.name) ? name : undefined;
};

const choosePool = (restore: Restore, index: number, ha: boolean): PoolLocation => {
  const { input, cluster, limits } = restore;
  const original = findOriginalPool(restore, index) ?? findOriginalPool(restore, 0);
  const { place, isShared } = cluster.pool(input.pool ?? original ?? getDefaultPool(limits));
  if (isShared || !ha) return place;
  throw new AppError('INVALID_INPUT', {
    message: `high availability requires a shared storage pool, but pool ${place.name} is not shared`,
    hint: 'Specify a shared pool with --pool, or restore the VM with --no-ha.',
  });
};

const getPoolWarnings = ({ devices }: Template, pools: readonly PoolLocation[]): Warning[] =>
  devices.disks.flatMap((disk, index) => {
    const { name } = pools[index] ?? {};
    if ((devices.pools?.[index] ?? name) === name) return [];
    const message = `Disk ${getSlot(disk, index)} is restored to storage pool ${name}, because its original pool no longer exists, is not available on the host, or is not allowed in the project.`;
    return [{ code: 'POOL_CHANGED', message }];
  });

const getCorruptionWarnings = ({ damage }: Template): Warning[] => {
  if (!damage) return [];
  const message = `This backup is corrupt, because ${BACKUP_DAMAGE_TEXTS[damage.reason]}. The restore will probably not finish. Restore another backup if you can.`;
  return [{ code: 'VM_BACKUP_CORRUPT', message }];
};

/** Adds to a placement error which of the VM's requirements come from the backup, and the options that override them. */
export const explainPlacementError = (error: unknown, input: RestoreRequest): unknown => {
  if (!isAppError(error) || !PLACEMENT_CODES.includes(error.code)) return error;
  const overrides = [
    ...(input.nics === undefined ? [`Choose other networks than the backup's with ${NETWORK_OPTIONS}.`] : []),
    ...(input.pool === undefined ? ["Choose another pool than the backup's with --pool."] : []),
    ...(input.start
      ? ["Without --start, the backup's placement rules and memory size do not prevent the restore."]
      : []),
  ];
  return new AppError(error.code, {
    message: error.message,
    hint: [error.hint, ...overrides].join(' '),
    data: error.data,
  });
};

/**
 * Plans the identity, NICs, pools, HA and isolation of a restored VM. `identity` has no `id` if the VM gets a new ID.
 * `pool` is the pool of the first disk.
 *
 * @throws AppError `CONFLICT` if the original still exists, `IN_USE` if another VM has taken one of its addresses,
 *   `IMPORT_NOT_CONFIRMED`, `INVALID_INPUT` or `NOT_FOUND`.
 */
export const planRestoredVm = async (deps: VmsDeps, restore: Restore, signal: AbortSignal) => {
  const { input, template } = restore;
  const { devices } = template;
  const keepsIdentity = input.as === template.name && !template.hasMoved && !input.newIdentity;
  if (keepsIdentity) await requireOriginalGone(deps, template, signal);
  const imported = keepsIdentity ? VmImportStateSchema.optional().parse(devices.imported) : undefined;
  if (input.start && imported?.isSourceOff === false)
    throw new AppError('IMPORT_NOT_CONFIRMED', {
      message: `VM ${input.as} was imported, and was backed up before its source was confirmed to be off`,
      hint: advice`Restore the backup without --start. Then shut down the source VM, and run ${step('confirm-vm-import', input.as)}.`,
    });
  const ha = input.ha ?? (keepsIdentity && devices.ha);
  const diskPools = devices.disks.map((_, index) => choosePool(restore, index, ha));
  const poolWarnings = input.pool === undefined ? getPoolWarnings(template, diskPools) : [];
  return {
    identity: { ...getGuestFields(devices), ...(keepsIdentity && { id: template.id }), ...(imported && { imported }) },
    nics: await planRestoredNics(deps, restore, keepsIdentity),
    pool: choosePool(restore, 0, ha),
    diskPools,
    warnings: [...getCorruptionWarnings(template), ...poolWarnings],
    ha,
    isCopy: !keepsIdentity,
    isolated: input.isolated ?? (!keepsIdentity || template.settings.isolated === true),
  };
};
