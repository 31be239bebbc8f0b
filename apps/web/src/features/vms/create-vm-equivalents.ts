/** Converts a valid request that creates a VM to a CLI command and to a manifest. Neither contains a secret. */
import { API_VERSION } from '@quorate/core/api/resources';
import type { DiskSpec, NicSpec } from '@quorate/core/api/vm-spec';
import type { CreateVmInput } from '@quorate/core/api/vms';
import { splitKeyLines } from '@quorate/core/compute/authorized-keys';
import { formatForward } from '@quorate/core/compute/forward';
import { formatVmSetting, VM_SETTING_ENTRIES } from '@quorate/core/compute/vm-settings';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { Document, Scalar } from 'yaml';
import { shellQuote } from '../../lib/shell-quote';

type Spec = CreateVmInput['spec'];

/** For each secret of cloud-init: the file that the command reads, and the name after `!secret` in the manifest. */
const SECRETS = [
  { field: 'password', label: 'password', option: '--password-stdin <', file: 'password.txt', name: 'VM_PASSWORD' },
  { field: 'userData', label: 'user data', option: '--user-data', file: 'user-data.yaml', name: 'VM_USER_DATA' },
  {
    field: 'userDataBase64',
    label: 'user data file',
    option: '--user-data',
    file: 'user-data',
    name: 'VM_USER_DATA_BASE64',
  },
  {
    field: 'networkConfig',
    label: 'network configuration',
    option: '--network-config',
    file: 'network-config.yaml',
    name: 'VM_NETWORK_CONFIG',
  },
] as const;
const MAX_LINE_LENGTH = 64;

/** Lists the secrets that a request has, which the user must supply to the command or the manifest. */
export const listSecrets = ({ spec }: CreateVmInput) =>
  SECRETS.filter(({ field }) => spec.cloudInit?.[field] !== undefined);

/**
 * Returns the `quorate vm create` command for a POSIX shell. `--forward` applies only to the first NIC, so a further
 * command follows for each other NIC that forwards ports.
 *
 * @param project - The value of `--project`, or null to omit the option.
 */
export const toCreateCommand = (input: CreateVmInput, project: string | null): string => {
  const { metadata, spec } = input;
  const { nics = [], cloudInit, placement } = spec;
  const name = shellQuote(toFullName(metadata.name, project ?? DEFAULT_PROJECT));
  const inProject = option('project', project ?? undefined);
  const forwards = nics.map((nic) => nic.forwards?.map((forward) => formatForward(forward)) ?? []);
  const create = wrap([
    `quorate vm create ${name}`,
    ...inProject,
    ...option('image', spec.image),
    ...option('iso', spec.iso),
    ...option('second-iso', spec.secondIso),
    ...option('cpus', spec.cpus?.toString()),
    ...option('memory', spec.memory),
    ...option('disk', spec.diskSize),
    ...option('pool', spec.pool),
    ...option('data-disk', spec.disks?.slice(1).map(formatDisk)),
    ...option(
      'device',
      spec.devices?.map((device) => device.name),
    ),
    ...option('network', nics.length === 0 ? 'none' : nics.map(formatNic)),
    ...option('forward', forwards[0]),
    ...(spec.forwardSsh ? ['--forward-ssh'] : []),
    ...option(
      'label',
      Object.entries(metadata.labels ?? {}).map(([key, value]) => `${key}=${value}`),
    ),
    ...option('description', metadata.description),
    ...option('node', spec.node),
    ...option('require-node', placement?.requiredNodeSelectors),
    ...option('prefer-node', placement?.preferredNodeSelectors),
    ...option('require-anti-affinity', placement?.requiredAntiAffinity),
    ...option('prefer-anti-affinity', placement?.preferredAntiAffinity),
    ...option('anti-affinity', spec.spread),
    ...(spec.ha === undefined ? [] : [spec.ha ? '--ha' : '--no-ha']),
    ...(spec.powerState === 'stopped' ? ['--no-start'] : []),
    ...listSettingOptions(spec),
    ...option('user', cloudInit?.user),
    ...option('ssh-key', cloudInit?.sshKeys?.flatMap(splitKeyLines)),
    ...(cloudInit?.allowInvalid ? ['--allow-invalid'] : []),
    ...listSecrets(input)
      .map((secret) => `${secret.option} ${secret.file}`)
      .toReversed(),
  ]);
  const others = forwards.flatMap((rules, slot) =>
    slot === 0 || rules.length === 0
      ? []
      : wrap([`quorate vm nic set ${name} ${slot}`, ...inProject, ...option('forward', rules)]),
  );
  return [create, ...others].join(' &&\n');
};

/** Returns the manifest of the VM. A project of null leaves the choice to the user who applies the manifest. */
export const toManifest = (input: CreateVmInput, project: string | null): string => {
  const { name, ...metadata } = input.metadata;
  const { cloudInit, nics, disks, image, diskSize, pool } = input.spec;
  const sshKeys = cloudInit?.sshKeys?.flatMap(splitKeyLines) ?? [];
  const secrets = listSecrets(input).map(({ field, name: secretName }) => [
    field,
    Object.assign(new Scalar(secretName), { tag: '!secret' }),
  ]);
  const spec = {
    ...input.spec,
    // A list of disks is easier to read if its first entry describes the system disk.
    ...(disks && {
      image: undefined,
      diskSize: undefined,
      pool: undefined,
      disks: [{ image, size: diskSize, pool }, ...disks.slice(1)],
    }),
    nics: nics?.map((nic) => ({ ...nic, forwards: nic.forwards?.length ? nic.forwards : undefined })),
    cloudInit: cloudInit && {
      ...cloudInit,
      sshKeys: sshKeys.length > 0 ? sshKeys : undefined,
      ...Object.fromEntries(secrets),
    },
  };
  const manifest = {
    apiVersion: API_VERSION,
    kind: 'VM',
    metadata: { name: getLocalName(name), project: project ?? undefined, ...metadata },
    spec,
  };
  return new Document(manifest, { compat: 'yaml-1.1', aliasDuplicateObjects: false }).toString({ lineWidth: 0 });
};

const option = (flag: string, values: string | readonly string[] | undefined): string[] =>
  [values ?? []].flat().map((value) => `--${flag} ${shellQuote(value)}`);

const listSettingOptions = (spec: Spec): string[] =>
  VM_SETTING_ENTRIES.flatMap(([name]) => {
    const value = spec[name];
    const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    if (value === undefined) return [];
    if (typeof value === 'boolean') return value ? `--${flag}` : `--no-${flag}`;
    return option(flag, formatVmSetting(value));
  });

const formatDisk = ({ size = '', pool, image }: DiskSpec): string => {
  const sizeAndPool = pool === undefined ? size : `${size},${pool}`;
  return [sizeAndPool, image && `image=${image}`].filter(Boolean).join(',');
};

const formatNic = ({
  network,
  address,
  mac,
  model,
  defaultRoute,
  vlan,
  rateLimitMbps,
  securityGroups,
  antiSpoofing,
  allowedAddresses = [],
}: NicSpec) =>
  [
    address === undefined ? network : `${network}=${address}`,
    mac && `mac=${mac}`,
    model && `model=${model}`,
    defaultRoute !== undefined && `default-route=${defaultRoute ? 'on' : 'off'}`,
    vlan && `vlan=${vlan}`,
    rateLimitMbps && `rate=${rateLimitMbps}`,
    securityGroups && 'security-groups=on',
    antiSpoofing && 'anti-spoofing=on',
    ...allowedAddresses.map((entry) => `allow-address=${entry}`),
  ]
    .filter(Boolean)
    .join(',');

/** Joins the parts of a command, and continues on a new line before a part that would not fit. */
const wrap = (parts: readonly string[]): string => {
  const lines: string[] = [];
  for (const part of parts) {
    const last = lines.at(-1);
    if (last === undefined || last.length + part.length >= MAX_LINE_LENGTH) lines.push(part);
    else lines[lines.length - 1] = `${last} ${part}`;
  }
  return lines.join(' \\\n  ');
};
