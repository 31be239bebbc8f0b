/**
 * The files of a cloud-init seed (the NoCloud data source), and the rules for changing a seed. Pure.
 *
 * cloud-init applies a network configuration only when it sees a new instance ID. A new instance ID also makes it
 * create the user again, reset or lock that user's password, and replace the SSH host keys. Only the guest knows
 * whether those steps have already run on its disk: the VM may never have booted, or may have been reverted to a
 * snapshot. So every seed keeps the original user, and a seed with a new instance ID contains a boot command that
 * skips the steps that have already run. See "Cloud-init seeds" in apps/agent/src/vms/DESIGN.md.
 */
import { createHash } from 'node:crypto';
import { parseCidr } from '@quorate/core/compute/network';
import type { Seed, SeedUser, SeedVm } from '@quorate/core/compute/network-calls';
import { VmIdSchema, type VmNic } from '@quorate/core/compute/vm';
import { z } from 'zod';

/** The contents of a seed by file name. A VM without NICs has no `network-config`. */
export type SeedFiles = {
  readonly 'meta-data': string;
  readonly 'user-data': string;
  readonly 'network-config'?: string;
};

const VM_ID_LENGTH = 36;

const MetaDataSchema = z.object({
  'instance-id': z.string().refine((id) => VmIdSchema.safeParse(id.slice(0, VM_ID_LENGTH)).success),
  'local-hostname': z.string(),
});
const UserDataSchema = z.object({
  user: z
    .object({
      name: z.string(),
      hashed_passwd: z.string().optional(),
      ssh_authorized_keys: z.array(z.string()).optional(),
    })
    .optional(),
  users: z.array(z.unknown()).optional(),
});

/** Returns the seed files of a new VM. `instanceId` is the VM's ID. */
export const newSeedFiles = (seed: Seed): SeedFiles => render(seed, null);

/**
 * Adapts an existing seed to a VM: to its current NICs, and to its identity if the seed was copied from another VM.
 *
 * The new instance ID is `<origin>_<VM ID>_<hash of the network configuration>`. The origin is the ID of the VM that
 * the seed was first written for, and is the same for all its clones and restores.
 *
 * @returns The new files, or null if the seed needs no change or was not written by Quorate.
 */
export const updatedSeedFiles = (current: SeedFiles, vm: SeedVm): SeedFiles | null => {
  const metaData = MetaDataSchema.safeParse(parseJson(current['meta-data'])).data;
  const userData = UserDataSchema.safeParse(parseJson(current['user-data'].replace(/^#cloud-config\n/, ''))).data;
  if (metaData === undefined || userData === undefined) return null;

  const { 'instance-id': currentId, 'local-hostname': currentHostname } = metaData;
  const { user, users } = userData;
  const cloudInit =
    user === undefined
      ? null
      : { user: user.name, passwordHash: user.hashed_passwd ?? null, sshKeys: user.ssh_authorized_keys ?? [] };
  const network = canonicalNetwork(buildNetworkConfig(vm.nics));
  const belongsToVm = currentId.includes(vm.id);
  const seed = { hostname: belongsToVm ? currentHostname : vm.name, cloudInit, nics: vm.nics };

  if (belongsToVm && canonicalNetwork(current['network-config']) === network) {
    // 0.3.2 gave copies a seed without any user setting, which locks the default user's password on the first boot.
    const usesDefaultUser = user === undefined && users === undefined;
    return usesDefaultUser ? render({ ...seed, instanceId: currentId }, null) : null;
  }
  const originId = currentId.slice(0, VM_ID_LENGTH);
  const networkHash = createHash('sha256').update(network).digest('hex').slice(0, 12);
  return render(
    { ...seed, instanceId: `${originId}_${vm.id}_${networkHash}` },
    skipCompletedSteps({ originId, vmId: vm.id }),
  );
};

const render = ({ instanceId, hostname, cloudInit, nics }: Seed, bootCommand: string | null): SeedFiles => {
  const config = {
    hostname,
    manage_etc_hosts: 'localhost',
    ...buildUserConfig(cloudInit),
    ...(bootCommand !== null && { bootcmd: [bootCommand] }),
  };
  const network = buildNetworkConfig(nics);
  return {
    'meta-data': toYaml({ 'instance-id': instanceId, 'local-hostname': hostname }),
    'user-data': `#cloud-config\n${toYaml(config)}`,
    ...(network !== undefined && { 'network-config': network }),
  };
};

const buildUserConfig = (cloudInit: SeedUser | null) => {
  // Without the empty list, cloud-init creates the image's default user with sudo rights, or locks its password.
  // cloud-init 22.4 obeys the empty list but logs a schema warning about it.
  if (cloudInit === null) return { users: [] };
  // `user` renames the image's default user, who keeps its shell, its groups and sudo.
  const user = {
    name: cloudInit.user,
    ...(cloudInit.passwordHash !== null && { lock_passwd: false, hashed_passwd: cloudInit.passwordHash }),
    ...(cloudInit.sshKeys.length > 0 && { ssh_authorized_keys: cloudInit.sshKeys }),
  };
  return { user, ...(user.name === 'root' && { disable_root: false }) };
};

/**
 * A shell script that runs on every boot, before cloud-init's user and SSH modules. cloud-init skips a module if the
 * instance has a semaphore file for it (cloud-init documentation, "Directory layout"). The script copies those files:
 *
 * - All of them from earlier instances of the same VM, so that a network change changes nothing else.
 * - Those of the account modules from the VMs that this one was copied from.
 *
 * On its first boot, a copy also gets its own machine ID. journald must restart to log under the new ID.
 */
const skipCompletedSteps = ({ originId, vmId }: { readonly originId: string; readonly vmId: string }): string => `
sem=/var/lib/cloud/instance/sem
all=/var/lib/cloud/instances
for step in $all/*${vmId}*/sem/config_* $all/*${originId}*/sem/config_users_groups $all/*${originId}*/sem/config_set_passwords $all/*${originId}*/sem/config_ssh_import_id; do
  if [ -f "$step" ] && [ ! -e "$sem/\${step##*/}" ]; then cp "$step" "$sem/"; fi
done
if [ ! -e "$sem/config_ssh" ] && [ -e "$sem/config_users_groups" ] && [ -f /etc/machine-id ]; then
  echo ${vmId.replaceAll('-', '')} >/etc/machine-id
  if [ -f /var/lib/dbus/machine-id ] && [ ! -L /var/lib/dbus/machine-id ]; then cp /etc/machine-id /var/lib/dbus/machine-id; fi
  systemctl --no-block try-restart systemd-journald.service || true
fi
`;

const buildNetworkConfig = (nics: readonly VmNic[]): string | undefined =>
  nics.length === 0
    ? undefined
    : toYaml({
        version: 2,
        ethernets: Object.fromEntries(nics.map((nic, index) => [`eth${index}`, buildNicConfig(nic, index)])),
      });

/**
 * Returns the network configuration of one NIC. DHCP uses the MAC as its client ID, because systemd-networkd derives
 * the default from the machine ID, which a clone shares on its first boot.
 */
const buildNicConfig = ({ mac, address, network: { type, cidr, gateway, dns = [] } }: VmNic, index: number) => ({
  match: { macaddress: mac },
  'set-name': `eth${index}`,
  ...(type === 'nat' || address === null || cidr === null
    ? { dhcp4: true, 'dhcp-identifier': 'mac' }
    : {
        addresses: [`${address}/${parseCidr(cidr).prefix}`],
        ...(gateway !== null && { routes: [{ to: '0.0.0.0/0', via: gateway }] }),
        ...(dns.length > 0 && { nameservers: { addresses: dns } }),
      }),
});

/** Ignores `dhcp-identifier`: seeds of 0.3.2 lack it, and an upgrade must not change the DHCP address of those VMs. */
const canonicalNetwork = (text: string | undefined): string =>
  JSON.stringify(parseJson(text ?? 'null'), (key, value) => (key === 'dhcp-identifier' ? undefined : value));

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};

/**
 * Formats a value as JSON, which is valid YAML and keeps strings such as MACs from being parsed as numbers or booleans.
 * YAML requires a few more characters to be escaped.
 */
const toYaml = (value: object): string =>
  `${JSON.stringify(value, null, 1).replace(/[\u007f-\u009f\u2028\u2029\ufffe\uffff]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)}\n`;
