/**
 * The settings from which a cloud-init seed is rendered, and the rules for changing them. Pure. Each seed stores its
 * own settings, so they follow the VM through clones, migrations and backups without being stored in etcd.
 *
 * cloud-init applies a network configuration only when it sees a new instance ID. A new instance ID also makes it
 * create the user again, reset or lock that user's password, and replace the SSH host keys. Only the guest knows
 * whether those steps have already run on its disk: the VM may never have booted, or may have been reverted to a
 * snapshot. So every seed keeps the original user, and a seed with a new instance ID contains a script that skips the
 * steps that have already run. See "Cloud-init seeds" in apps/agent/src/vms/DESIGN.md.
 */
import { createHash } from 'node:crypto';
import { getLocalName } from '@quorate/core/resources/names';
import { parseAuthorizedKey } from '@quorate/core/vms/authorized-keys';
import { type SeedChange, type SeedSettings, SeedSettingsSchema, type SeedVm } from '@quorate/core/vms/seed-calls';
import { VmIdSchema } from '@quorate/core/vms/vm';
import * as z from 'zod';
import { buildNetworkConfig, getMacsBySlot, hasStaticAddress, replaceMacs } from './seed-network';

/** Bounds the size of a seed. A guest removes a key at its first boot after the reset, so old entries are rarely used. */
const MAX_REPLACED_KEYS = 200;

// @stored pool/seed-state
export const SeedStateSchema = SeedSettingsSchema.extend({
  v: z.literal(1),
  instanceId: z.string(),
  vmId: VmIdSchema,
  /** The VM that the seed was first written for. It is the same for all clones and restores of that VM. */
  originId: VmIdSchema,
  /** True if the seed was first written for a disk that may have been set up elsewhere, such as an imported one. */
  hasExistingGuest: z.boolean().default(false),
  /** True if Cloudbase-Init must not set up the user again, because it would replace the password with a random one. */
  isWindowsLoginApplied: z.boolean().optional(),
  /** The instance ID with which Cloudbase-Init has run the user data. A later instance of the same VM gets none. */
  windowsSetUpAs: z.string().optional(),
  hostname: z.string(),
  /** The content of `network-config`, or null for a VM without NICs. */
  network: z.string().nullable(),
  /** The MACs, by slot, that the user's `networkConfig` refers to. */
  macs: z.record(z.string(), z.string()),
  /** The IDs of the latest resets, or null. A guest applies each reset once. */
  passwordResetId: z.string().nullable(),
  keyResetId: z.string().nullable(),
  /** The Base64 data of the keys that Quorate has installed. A key reset removes them before it adds `sshKeys`. */
  replacedKeys: z.array(z.string()),
});
export type SeedState = z.infer<typeof SeedStateSchema>;
type Vm = Pick<SeedVm, 'id' | 'name' | 'nics'>;

/** Returns the state of a VM's first seed. Its instance ID is the VM's ID. */
export const newSeedState = (
  { id, name, nics }: Vm,
  settings: Partial<SeedSettings>,
  { hasExistingGuest = false } = {},
): SeedState => ({
  v: 1,
  ...SeedSettingsSchema.parse(settings),
  instanceId: id,
  vmId: id,
  originId: id,
  hasExistingGuest,
  hostname: getLocalName(name),
  network: settings.networkConfig ?? buildNetworkConfig(nics),
  macs: getMacsBySlot(nics),
  passwordResetId: null,
  keyResetId: null,
  replacedKeys: [],
});

/** Returns true if the guest keeps the host name and SSH host keys on its disk. A copy of the VM gets new ones. */
export const keepsIdentity = ({ hasExistingGuest, vmId, originId }: SeedState): boolean =>
  hasExistingGuest && vmId === originId;

const withoutWindowsLogin = (state: SeedState): SeedState => {
  const { windowsPassword, ...rest } = state;
  const hasNewKeys = state.isWindows && state.sshKeys.length > 0 && !state.isWindowsLoginApplied;
  return windowsPassword !== undefined || hasNewKeys ? { ...rest, isWindowsLoginApplied: true } : state;
};

/**
 * Returns the state for a guest that has booted with this seed, without the password in plain text.
 *
 * @returns `state` itself if the seed needs no change.
 */
export const finishWindowsLogin = (state: SeedState): SeedState =>
  withoutWindowsLogin(
    state.isWindows && state.windowsSetUpAs === undefined ? { ...state, windowsSetUpAs: state.instanceId } : state,
  );

/** Returns true if the guest would run the user data a second time, because Cloudbase-Init sees a new instance. */
export const repeatsUserData = ({ isWindows, instanceId, windowsSetUpAs = instanceId }: SeedState): boolean =>
  isWindows === true && windowsSetUpAs !== instanceId;

/** Returns the state for a clone or a backup, which never contains a password in plain text. */
export const toCopiedSeedState = (state: SeedState): SeedState =>
  state.windowsPassword === undefined ? state : withoutWindowsLogin(state);

/**
 * Adapts a seed to a VM: to its current NICs, and to its identity if the seed was copied from another VM. The new
 * instance ID is `<origin>_<VM ID>_<hash of the network configuration>`.
 *
 * @returns `state` itself if the seed needs no change.
 */
export const adaptSeedState = (state: SeedState, vm: Vm): SeedState => {
  const { networkConfig, macs } = state;
  const network = networkConfig === null ? buildNetworkConfig(vm.nics) : replaceMacs(networkConfig, macs, vm.nics);
  const belongsToVm = state.vmId === vm.id;
  if (belongsToVm && network === state.network) return state;
  if (belongsToVm) return withNewInstanceId({ ...state, network });
  const identity = { vmId: vm.id, hostname: getLocalName(vm.name), windowsSetUpAs: undefined };
  return withNewInstanceId({ ...toCopiedSeedState(state), ...identity, network });
};

/** Like `adaptSeedState`, but replaces a custom network configuration whose addresses the original still uses. */
export const adaptSeedStateToClone = (state: SeedState, vm: Vm): SeedState =>
  adaptSeedState(hasStaticAddress(state.networkConfig ?? '') ? { ...state, networkConfig: null } : state, vm);

/** Cloudbase-Init has no boothook, so a reset reaches a Windows guest only through a new instance ID. */
const withNewInstanceId = (state: SeedState): SeedState => {
  const { originId, vmId, network, isWindows, passwordResetId, keyResetId } = state;
  const parts = [network, ...(isWindows ? [passwordResetId, keyResetId] : [])];
  const hash = createHash('sha256').update(parts.join()).digest('hex').slice(0, 12);
  return { ...state, instanceId: `${originId}_${vmId}_${hash}` };
};

/** Applies a user's change. Only a new network configuration, or a reset in Windows, causes a new instance ID. */
export const changeSeedState = (current: SeedState, { id, ...change }: SeedChange, vm: Vm): SeedState => {
  // A seed that still names another VM would otherwise lose the new password.
  const state = adaptSeedState(current, vm);
  const { user = state.user, passwordHash = state.passwordHash, sshKeys = state.sshKeys } = change;
  const { userDataBase64 = state.userDataBase64, networkConfig = state.networkConfig } = change;
  const isNewUser = user !== state.user;
  const installedKeys = [...state.sshKeys, ...sshKeys].flatMap((line) => parseAuthorizedKey(line)?.data ?? []);
  const changed: SeedState = {
    ...state,
    user,
    passwordHash,
    sshKeys,
    userDataBase64,
    networkConfig,
    ...(change.networkConfig !== undefined && { macs: getMacsBySlot(vm.nics) }),
    ...(change.passwordHash !== undefined && { passwordResetId: id, windowsPassword: change.windowsPassword }),
    ...((change.passwordHash !== undefined || isNewUser) && { isWindowsLoginApplied: undefined }),
    ...(change.isWindows !== undefined && { isWindows: change.isWindows }),
    ...((change.sshKeys !== undefined || isNewUser) && {
      keyResetId: id,
      replacedKeys: [...new Set([...installedKeys, ...state.replacedKeys])].slice(0, MAX_REPLACED_KEYS),
    }),
  };
  const isWindowsReset = changed.isWindows && [changed.passwordResetId, changed.keyResetId].includes(id);
  return adaptSeedState(isWindowsReset ? withNewInstanceId(changed) : changed, vm);
};
