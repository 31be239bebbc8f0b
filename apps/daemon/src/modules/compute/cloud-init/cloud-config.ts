/** Finds the parts of a valid cloud-config document that cloud-init ignores, or reads differently than intended. */
import { findClosestMatch } from '@quorate/kit/closest-match';
import { asList, asMapping, type Problem } from './problems';
import type { YamlDocument, YamlNote } from './yaml';

/** The keys of cloud-init's schema. The differential test compares this list with the schema. */
const SCHEMA_KEYS = `allow_public_ssh_keys ansible apk_repos apt apt_pipelining apt_reboot_if_required apt_update
  apt_upgrade authkey_hash autoinstall bootcmd byobu_by_default ca-certs ca_certs chef chpasswd cloud_config_modules
  cloud_final_modules cloud_init_modules create_hostname_file device_aliases disable_ec2_metadata disable_root
  disable_root_opts disk_setup drivers fan final_message fqdn fs_setup groups growpart grub-dpkg grub_dpkg hostname
  keyboard landscape launch-index locale locale_configfile lxd manage_etc_hosts manage_resolv_conf mcollective merge_how
  merge_type migrate mount_default_fields mounts no_ssh_fingerprints ntp output package_reboot_if_required package_update
  package_upgrade packages password phone_home power_state prefer_fqdn_over_hostname preserve_hostname puppet
  random_seed reporting resize_rootfs resolv_conf rh_subscription rsyslog runcmd salt_minion snap spacewalk ssh
  ssh_authorized_keys ssh_deletekeys ssh_fp_console_blacklist ssh_genkeytypes ssh_import_id ssh_key_console_blacklist
  ssh_keys ssh_publish_hostkeys ssh_pwauth ssh_quiet_keygen swap system_info timezone ubuntu_advantage ubuntu_pro
  updates user users vendor_data version wireguard write_files yum_repo_dir yum_repos zypper`.split(/\s+/);
/** The further keys are from cloud-init's base configuration and its older formats. */
export const CLOUD_CONFIG_KEYS: readonly string[] = [
  ...SCHEMA_KEYS,
  ...['apt_mirror', 'apt_proxy', 'apt_sources', 'datasource', 'datasource_list', 'manual_cache_clean', 'network'],
];

/** The keys whose values are text, so that a number or a boolean changes their meaning. */
const TEXT_KEY = /^(runcmd|bootcmd|packages|content|hostname|fqdn|name|user|password|(plain_text_)?passwd)$/;
const CONVERSIONS: Record<Exclude<YamlNote['kind'], 'duplicate'>, string> = {
  boolean: 'a word such as "yes", "no", "on" or "true", which YAML 1.1 reads as a boolean',
  octal: 'digits with a leading zero, which YAML 1.1 reads as an octal number',
  base60: 'digits with colons, which YAML 1.1 reads as a number in base 60',
  decimal: 'a number with a trailing zero, which YAML 1.1 shortens',
};

/**
 * Returns the warnings about duplicate keys and about text that becomes another type.
 *
 * @param subject - The start of each sentence, such as "The user data".
 */
export const checkYamlNotes = ({ notes }: YamlDocument, subject: string): Problem[] =>
  notes.flatMap(({ kind, line, key }) => {
    if (kind === 'duplicate') {
      const message = `${subject} repeats a key in line ${line}. cloud-init uses only the last value. Merge the values.`;
      return [{ code: 'YAML_DUPLICATE_KEY', message }];
    }
    if (kind !== 'base60' && !TEXT_KEY.test(key)) return [];
    const message = `${subject} has an unquoted value in line ${line}: ${CONVERSIONS[kind]}. Put the value in quotes.`;
    return [{ code: 'YAML_VALUE_CONVERTED', message }];
  });

/** Returns the warnings of a document whose value is a mapping. No message quotes the document. */
export const checkCloudConfig = (document: YamlDocument, subject: string): Problem[] => {
  const config = asMapping(document.value) ?? {};
  const problems = checkYamlNotes(document, subject);
  const warn = (problem: string) => problems.push({ code: 'USER_DATA_IGNORED', message: `${subject} ${problem}` });
  const unknownKeys = [...document.keyLines].filter(([key]) => !CLOUD_CONFIG_KEYS.includes(key));
  // Finding a similar key is slow.
  for (const [key, line] of unknownKeys.slice(0, 5)) {
    const match = key.length > 3 && key.length < 40 ? findClosestMatch(key, SCHEMA_KEYS) : null;
    const advice = match === null ? 'Check its spelling and indentation.' : `Did you mean "${match}"?`;
    warn(`has a key in line ${line} that the standard modules of cloud-init ignore. ${advice}`);
  }
  for (const key of ['bootcmd', 'runcmd', 'write_files', 'ssh_authorized_keys'])
    if (config[key] !== undefined && config[key] !== null && !Array.isArray(config[key]))
      warn(`has a value for "${key}" that is not a list, so cloud-init cannot use it. Start each entry with "- ".`);
  for (const key of ['bootcmd', 'runcmd'])
    if (asList(config[key]).some((item) => item !== null && typeof item !== 'string' && !Array.isArray(item)))
      warn(
        `has an entry in "${key}" that is not text, so cloud-init runs none of those commands. Put quotes around a command that contains ": ".`,
      );
  const modes = asList(config.write_files).map((file) => asMapping(file)?.permissions);
  if (modes.some((mode) => typeof mode === 'number' && /^[67][0-7]{2}$/.test(String(mode))))
    problems.push({
      code: 'YAML_VALUE_CONVERTED',
      message: `${subject} has "permissions" without a leading zero, which cloud-init reads as a decimal number. Write a mode such as "0644", with the quotes.`,
    });
  if ('network' in config)
    problems.push({
      code: 'USER_DATA_NETWORK_IGNORED',
      message: 'cloud-init ignores the key "network" in user data. Pass its content as the network configuration.',
    });
  return problems;
};
