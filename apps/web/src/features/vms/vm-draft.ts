/**
 * The values of the forms that create and edit a VM, and their conversion to API requests. All functions are pure,
 * except that the initial draft contains a random password.
 */

import type { NicRequest } from '@quorate/core/api/vm-spec';
import type { CreateVmInput, Vm } from '@quorate/core/api/vms';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { toSize } from '@quorate/core/resources/size';
import { GIB, MIB } from '@quorate/core/units';
import { AllowedAddressesSchema } from '@quorate/core/vms/allowed-addresses';
import { type Forward, formatForward, parseForward } from '@quorate/core/vms/forward';
import type { PlacementRulesInput } from '@quorate/core/vms/placement-rules';
import { FALLBACK_USER, getDefaultSize } from '@quorate/core/vms/vm-defaults';
import {
  formatVmSetting,
  getVmSettings,
  parseVmSetting,
  type SomeVmSettings,
  VM_SETTING_ENTRIES,
  type VmSettingName,
} from '@quorate/core/vms/vm-settings';
import { toList, toNumber, toOptional } from '../../components/form/form-rules';
import { toLabels } from '../../components/form/label-draft';
import { formatBytes, formatPlural } from '../../lib/format';
import { type CloudInitFilesDraft, EMPTY_CLOUD_INIT_FILES, toCloudInitFiles, toSshKeys } from './cloud-init-draft';
import type { ImageChoice } from './image-choices';

/** The names of the two test images. The `tiny` image is only a boot sector, so it has no user accounts. */
const TINY_LINUX = 'tiny-linux';
const TINY = 'tiny';

/** The form values of one NIC. `forwards` holds the port forwarding rules as typed. */
export type NicDraft = {
  readonly network: string;
  readonly forwards: string;
  /** The fixed addresses of a new NIC. An empty string lets the cluster choose. */
  readonly address: string;
  readonly mac: string;
  /** An empty string selects the default model. */
  readonly model: NonNullable<NicRequest['model']> | '';
  readonly linkDown: boolean;
  /** An empty string leaves the choice to the cluster. */
  readonly defaultRoute: 'on' | 'off' | '';
  readonly vlan: string;
  readonly trunks: string;
  readonly rateLimitMbps: string;
  /** The two filters are optional only on a bridge. */
  readonly securityGroups: boolean;
  readonly antiSpoofing: boolean;
  /** The entries, separated by commas or spaces. */
  readonly allowedAddresses: string;
  /** Absent for a new NIC. */
  readonly existing?: Pick<
    Vm['status']['nics'][number],
    'mac' | 'model' | 'linkDown' | 'hasDefaultRoute' | 'securityGroups' | 'antiSpoofing' | 'allowedAddresses'
  >;
};
export const NEW_NIC: NicDraft = {
  network: 'default',
  forwards: '',
  address: '',
  mac: '',
  model: '',
  linkDown: false,
  defaultRoute: '',
  vlan: '',
  trunks: '',
  rateLimitMbps: '',
  securityGroups: false,
  antiSpoofing: false,
  allowedAddresses: '',
};
/** The form values of the table of VM settings. An empty string leaves the setting at its default. */
export type SettingDrafts = { readonly [Name in VmSettingName]: string };
/** An additional disk. An empty string means no image, the size of the image, and the pool of the system disk. */
type DiskDraft = { readonly image: string; readonly sizeGib: string; readonly pool: string };
/** The values of the Create VM form. Numbers are held as the text that the user typed. */
export type VmDraft = SettingDrafts &
  CloudInitFilesDraft & {
    readonly name: string;
    /** The image name, or an empty string for an empty disk. */
    readonly image: string;
    readonly secondIso: string;
    readonly cpus: string;
    readonly memoryMib: string;
    /** The disk size, or an empty string to use the size of the image. */
    readonly diskGib: string;
    readonly user: string;
    readonly password: string;
    readonly sshKeys: string;
    readonly forwardSsh: boolean;
    /** The node name, or an empty string to let the cluster choose. */
    readonly node: string;
    readonly pool: string;
    readonly nics: NicDraft[];
    readonly disks: DiskDraft[];
    /** The names of the PCI and USB devices. */
    readonly devices?: string[];
    /** One `key=value` pair per line. */
    readonly labels: string;
    readonly description: string;
    /** One selector per line. */
    readonly placement: Readonly<Record<keyof PlacementRulesInput, string>>;
    readonly spread: string;
    /** Null until the user has chosen, which leaves the choice to the server. */
    readonly ha: boolean | null;
    readonly start: boolean;
  };

/** Returns the form values that depend on the image. An undefined image means an empty disk. */
export const getImageDefaults = (
  image: ImageChoice | undefined,
): Pick<VmDraft, 'image' | 'cpus' | 'memoryMib' | 'diskGib' | 'user'> => {
  const isTestImage = image?.name === TINY || image?.name === TINY_LINUX;
  // Unlike the API, the form always assumes a full operating system, because the user sees the sizes.
  const kind = image === undefined || image.format === 'iso' ? 'iso' : 'disk';
  const size = getDefaultSize({ kind, sizeBytes: isTestImage ? 0 : null, defaults: image?.defaults });
  return {
    image: image?.name ?? '',
    cpus: String(size.cpus),
    memoryMib: image?.name === TINY ? '32' : String(size.memoryBytes / MIB),
    diskGib: size.diskBytes === null ? '' : String(size.diskBytes / GIB),
    user: image?.defaults?.user ?? FALLBACK_USER,
  };
};

/** Returns whether the image may support user data and a network configuration. */
export const supportsUserData = (image: ImageChoice | undefined): boolean =>
  supportsCloudInit(image) && image?.name !== TINY_LINUX;

/** Returns whether the image may contain cloud-init, which is needed to create a user. */
export const supportsCloudInit = (image: ImageChoice | undefined): boolean =>
  image !== undefined && image.format !== 'iso' && image.name !== TINY;

/**
 * Returns the initial form values. They are complete, so submitting them unchanged creates a running VM.
 *
 * @param existingNames - The local names of the VMs in `project`.
 */
export const createInitialDraft = (
  images: readonly ImageChoice[],
  existingNames: readonly string[],
  project = DEFAULT_PROJECT,
): VmDraft => ({
  ...getImageDefaults(
    images.find(({ name }) => name === TINY_LINUX) ??
      images.find(supportsCloudInit) ??
      images.find(({ name }) => name === TINY),
  ),
  ...toSettingDrafts(null),
  name: findUnusedName('vm', existingNames),
  password: generatePassword(),
  sshKeys: '',
  forwardSsh: false,
  ...EMPTY_CLOUD_INIT_FILES,
  node: '',
  pool: '',
  nics: [{ ...NEW_NIC, network: toFullName(NEW_NIC.network, project) }],
  secondIso: '',
  disks: [],
  labels: '',
  description: '',
  placement: {
    requiredNodeSelectors: '',
    preferredNodeSelectors: '',
    requiredAntiAffinity: '',
    preferredAntiAffinity: '',
  },
  spread: '',
  ha: null,
  start: true,
});

/** Returns the first unused name in the sequence `<prefix>-1`, `<prefix>-2` and so on. */
export const findUnusedName = (prefix: string, existingNames: readonly string[]): string => {
  for (let number = 1; ; number += 1) if (!existingNames.includes(`${prefix}-${number}`)) return `${prefix}-${number}`;
};

/**
 * Generates a password with 60 bits of entropy. The 16 letters are easy to tell apart and are in the same position on
 * most keyboard layouts. The suffix satisfies the default password policy of Windows Server.
 */
const generatePassword = (): string =>
  `${[...crypto.getRandomValues(new Uint8Array(15))].map((byte) => 'bcdefghjknprstux'[byte % 16]).join('')}X7`;

/** Parses port forwarding rules such as "2222:22, 5353:53/udp". Returns null if any rule is invalid. */
export const parseForwards = (text: string): Forward[] | null => {
  const forwards = text
    .split(/[\s,]+/)
    .filter((rule) => rule !== '')
    .map(parseForward);
  return forwards.every((forward) => forward !== null) ? forwards : null;
};

/** Returns an error message if any NIC has invalid port forwarding rules or allowed addresses, otherwise null. */
export const validateNics = (nics: readonly NicDraft[]): string | null => {
  if (nics.some(({ forwards }) => parseForwards(forwards) === null)) return 'Correct the port forwarding rules.';
  return nics.every((nic) => hasValidAllowedAddresses(nic.allowedAddresses)) ? null : 'Correct the allowed addresses.';
};

/** The API's messages about sizes contain units, but the form's fields are in MiB and GiB. */
export const MEMORY_MESSAGE = 'Enter a whole number from 16 to 4194304.';
export const DISK_MESSAGE = 'Enter a size from 0.001 to 65536 GiB.';

const toAllowedAddresses = (text: string): string[] => text.split(/[\s,]+/).filter(Boolean);
export const hasValidAllowedAddresses = (text: string): boolean =>
  AllowedAddressesSchema.safeParse(toAllowedAddresses(text)).success;

export const toNicDrafts = ({ status: { nics } }: Vm): NicDraft[] =>
  nics.map(
    ({
      network,
      forwards,
      mac,
      model,
      linkDown = false,
      hasDefaultRoute,
      vlan,
      trunks,
      rateLimitMbps,
      securityGroups = false,
      antiSpoofing = false,
      allowedAddresses,
    }) => ({
      network,
      forwards: forwards.map((forward) => formatForward(forward)).join(', '),
      address: '',
      mac: '',
      model,
      linkDown,
      defaultRoute: hasDefaultRoute ? 'on' : '',
      vlan: String(vlan ?? ''),
      trunks: trunks ?? '',
      rateLimitMbps: String(rateLimitMbps ?? ''),
      securityGroups,
      antiSpoofing,
      allowedAddresses: allowedAddresses?.join(', ') ?? '',
      existing: { mac, model, linkDown, hasDefaultRoute, securityGroups, antiSpoofing, allowedAddresses },
    }),
  );

export const toNicRequests = (nics: readonly NicDraft[]): NicRequest[] =>
  nics.map(
    ({
      network,
      forwards,
      address,
      mac,
      model,
      linkDown,
      defaultRoute,
      vlan,
      trunks,
      rateLimitMbps,
      securityGroups,
      antiSpoofing,
      allowedAddresses,
      existing,
    }) => {
      const allowed = toAllowedAddresses(allowedAddresses);
      // An omitted option would keep the current value of an existing NIC.
      const none = existing === undefined ? undefined : null;
      return {
        network,
        forwards: parseForwards(forwards) ?? [],
        address: toOptional(address),
        mac: existing?.mac ?? toOptional(mac.toLowerCase()),
        model: model === '' || model === existing?.model ? undefined : model,
        linkDown: linkDown === Boolean(existing?.linkDown) ? undefined : linkDown,
        defaultRoute: ['', existing?.hasDefaultRoute && 'on'].includes(defaultRoute)
          ? undefined
          : defaultRoute === 'on',
        vlan: vlan.trim() === '' ? none : toNumber(vlan),
        trunks: toOptional(trunks) ?? none,
        rateLimitMbps: rateLimitMbps.trim() === '' ? none : toNumber(rateLimitMbps),
        securityGroups: securityGroups === Boolean(existing?.securityGroups) ? undefined : securityGroups,
        antiSpoofing: antiSpoofing === Boolean(existing?.antiSpoofing) ? undefined : antiSpoofing,
        allowedAddresses: allowed.length > 0 || existing?.allowedAddresses ? allowed : undefined,
      };
    },
  );

/** Converts a VM's settings to form values. For null, which means a new VM, all values are empty. */
export const toSettingDrafts = (vm: SomeVmSettings | null): SettingDrafts =>
  Object.fromEntries(
    VM_SETTING_ENTRIES.map(([name]) => [name, vm === null ? '' : formatVmSetting(getVmSettings(vm)[name])]),
  ) as SettingDrafts;

/** Converts the form values of settings to the fields of an API request. Empty values are left out. */
export const toSettingRequests = (drafts: SettingDrafts): SomeVmSettings =>
  Object.fromEntries(
    VM_SETTING_ENTRIES.flatMap(([name, setting]) =>
      drafts[name].trim() === '' ? [] : [[name, parseVmSetting(setting, drafts[name].trim())]],
    ),
  );

/** Converts a size in GiB, as typed, to bytes, rounded up to a whole MiB. */
export const gibToBytes = (text: string): number => Math.ceil((Number(text) * GIB) / MIB) * MIB;

/**
 * Converts the form values to the input of `vms.create`. `image` is the selected image, or undefined for an empty disk.
 */
export const toCreateVmInput = (draft: VmDraft, image: ImageChoice | undefined): CreateVmInput => {
  const { name, user, password, node, pool, ha, start } = draft;
  const sshKeys = supportsCloudInit(image) ? toSshKeys(draft.sshKeys) : [];
  const files = supportsUserData(image) ? toCloudInitFiles(draft) : {};
  const nics = toNicRequests(draft.nics);
  const spread = toList(draft.spread);
  const spec: CreateVmInput['spec'] = {
    ...(image === undefined ? {} : image.format === 'iso' ? { iso: image.name } : { image: image.name }),
    ...(image?.format === 'iso' && draft.secondIso !== '' && { secondIso: draft.secondIso }),
    cpus: toNumber(draft.cpus),
    memory: toSize(toNumber(draft.memoryMib) * MIB),
    ...(draft.diskGib === '' ? {} : { diskSize: toSize(gibToBytes(draft.diskGib)) }),
    ...(draft.disks.length > 0 && { disks: [{}, ...draft.disks.map(toDiskRequest)] }),
    nics,
    ...(draft.forwardSsh && supportsCloudInit(image) && { forwardSsh: true }),
    ...(draft.devices?.length ? { devices: draft.devices.map((device) => ({ name: device })) } : {}),
    ...toPlacementRequest(draft.placement),
    ...(spread.length > 0 && { spread }),
    ...(ha !== null && { ha }),
    ...(!start && { powerState: 'stopped' }),
    ...toSettingRequests(draft),
    ...(supportsCloudInit(image)
      ? {
          cloudInit: {
            user: user || getImageDefaults(image).user,
            sshKeys,
            ...files,
            ...(password === '' ? {} : { password }),
          },
        }
      : {}),
    ...(node === '' ? {} : { node }),
    ...(pool === '' ? {} : { pool }),
  };
  const labels = draft.labels.trim() === '' ? undefined : toLabels(draft.labels);
  return { metadata: { name, labels, description: toOptional(draft.description) }, spec };
};

/** Returns the part of the request that decides the VM's pools. It has no secrets, and no sizes that could be invalid. */
export const toStorageRequest = (draft: VmDraft, image: ImageChoice | undefined): CreateVmInput['spec'] => {
  const { cloudInit, cpus, memory, diskSize, nics, forwardSsh, spread, ...spec } = toCreateVmInput(draft, image).spec;
  return { ...spec, disks: spec.disks?.map(({ pool }) => ({ pool })) };
};

/** An empty disk without a size gets the invalid size 0, so that the form asks for a size. */
const toDiskRequest = ({ image, sizeGib, pool }: DiskDraft) => ({
  size: image !== '' && sizeGib === '' ? undefined : toSize(gibToBytes(sizeGib)),
  image: toOptional(image),
  pool: toOptional(pool),
});

const toPlacementRequest = (draft: VmDraft['placement']): { placement?: PlacementRulesInput } => {
  const rules = Object.entries(draft)
    .map(([name, text]) => [name, text.split('\n').flatMap((line) => toOptional(line) ?? [])] as const)
    .filter(([, selectors]) => selectors.length > 0);
  return rules.length === 0 ? {} : { placement: Object.fromEntries(rules) };
};

type Capacity = {
  readonly nodes: readonly { readonly status: { readonly cpus: number } }[];
  readonly pools: readonly { readonly status: { readonly nodes: readonly { readonly freeBytes: number | null }[] } }[];
};

/**
 * Returns a warning for each resource that exceeds what any node or pool has. These are not errors, because vCPUs and
 * thin-provisioned disks can be overcommitted.
 */
export const getOvercommitWarnings = (
  { cpus, diskGib }: Pick<VmDraft, 'cpus' | 'diskGib'>,
  { nodes, pools }: Capacity,
): string[] => {
  const maxCpus = Math.max(0, ...nodes.map(({ status }) => status.cpus));
  const maxFreeBytes = Math.max(
    0,
    ...pools.flatMap(({ status }) => status.nodes.map(({ freeBytes }) => freeBytes ?? 0)),
  );
  return [
    maxCpus > 0 &&
      Number(cpus) > maxCpus &&
      `No host has more than ${formatPlural(maxCpus, 'CPU')}, so the VM would run more slowly.`,
    maxFreeBytes > 0 &&
      Number(diskGib) * 2 ** 30 > maxFreeBytes &&
      `No storage pool has more than ${formatBytes(maxFreeBytes)} free. Disks are thin-provisioned, and the VM is paused if its pool becomes full.`,
  ].filter((warning) => warning !== false);
};
