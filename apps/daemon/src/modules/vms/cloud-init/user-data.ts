/**
 * Checks the header of user data, and the syntax of a cloud-config document. No message quotes the data. Source: the
 * cloud-init documentation, "User-data formats".
 */
import { gunzipSync } from 'node:zlib';
import type { Warning } from '@quorate/core/api/warnings';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { findIgnitionConfig, MAX_DECOMPRESSED_BYTES } from '@quorate/qemu/ignition';
import { asList, asMapping, asText, type Mapping, readYaml } from './document';

export type UserDataContent = {
  /** The program in the guest that the user data is meant for. */
  readonly consumer: 'cloud-init' | 'Ignition' | 'Talos';
  /** The cloud-config document, which is empty for every other format. */
  readonly config: Mapping;
  readonly warnings: readonly Warning[];
  readonly isTemplate?: boolean;
  /** True if the data, such as a script or a MIME message, could set up a login. */
  readonly isOpaque: boolean;
};

const OPAQUE: UserDataContent = { consumer: 'cloud-init', config: {}, warnings: [], isOpaque: true };
/** `#ps1` and `rem cmd` are formats of Cloudbase-Init. */
const OTHER_HEADER = /^(#!|#cloud-(config-|boothook)|#include|#part-handler|## template: jinja|#ps1|rem cmd)/i;
const NO_HEADER =
  'The user data has no header such as "#cloud-config" or "#!", so cloud-init ignores it. Check that the file has no byte order mark, and is neither Base64 nor a Butane file.';

/** Classifies user data of any format, which may be compressed with gzip. */
export const inspectUserData = (base64: string): UserDataContent => {
  const ignition = findIgnitionConfig(base64);
  if (ignition !== null)
    return { ...OPAQUE, consumer: 'Ignition', isOpaque: mayIgnitionSetUpLogin(JSON.parse(ignition.toString())) };
  const text = decode(Buffer.from(base64, 'base64'));
  if (text === null)
    return invalid(
      'is a gzip file that is corrupt or expands to more than 512 KiB. It is neither checked nor passed to Ignition',
    );
  // Unlike `trimStart`, cloud-init does not skip a byte order mark.
  const start = text.replace(/^[ \t\r\n]+/, '').slice(0, 4_096);
  if (/^#!.*\r\n/.test(start)) return invalid('is a script with Windows line endings, which the guest cannot run');
  if (OTHER_HEADER.test(start)) return { ...OPAQUE, isTemplate: start.startsWith('##') };
  if (/^#cloud-config/i.test(start)) return inspectCloudConfig(text);
  if (/^mime-version:/im.test(start)) return OPAQUE;
  if (/^(version|apiVersion): *["']?v1alpha1\b/m.test(text)) return { ...OPAQUE, consumer: 'Talos' };
  return { ...OPAQUE, warnings: [{ code: 'USER_DATA_OPAQUE', message: NO_HEADER }] };
};

const invalid = (problem: string): UserDataContent => ({
  ...OPAQUE,
  warnings: [{ code: 'USER_DATA_INVALID', message: `The user data ${problem}.` }],
});

const decode = (bytes: Buffer): string | null => {
  if (bytes.toString('hex', 0, 2) !== '1f8b') return bytes.toString();
  return tryOrNull(() => gunzipSync(bytes, { maxOutputLength: MAX_DECOMPRESSED_BYTES }).toString());
};

const inspectCloudConfig = (text: string): UserDataContent => {
  const { value, problem } = readYaml(text);
  const config = asMapping(value ?? {});
  if (config === null) return invalid('must be a YAML mapping of cloud-config keys');
  if (problem !== undefined) return { ...invalid(`${problem}. Check it with "cloud-init schema -c FILE"`), config };
  const message = 'cloud-init ignores the key "network" in user data. Pass its content as the network configuration.';
  const warnings = 'network' in config ? [{ code: 'USER_DATA_NETWORK_IGNORED', message }] : [];
  return { consumer: 'cloud-init', config, warnings, isOpaque: false };
};

/** Returns true if the configuration gives an account a key or a password, or loads another configuration. */
const mayIgnitionSetUpLogin = ({ ignition, passwd, storage }: Mapping): boolean => {
  const { merge, append, replace } = asMapping(asMapping(ignition)?.config) ?? {};
  const users = asList(asMapping(passwd)?.users).map(asMapping);
  const paths = asList(asMapping(storage)?.files).map((file) => asText(asMapping(file)?.path));
  return (
    [...asList(merge), ...asList(append), replace].some((resource) => asMapping(resource)?.source) ||
    users.some((user) => user?.passwordHash || asList(user?.sshAuthorizedKeys).length > 0) ||
    paths.some((path) => /authorized_keys|getty@/.test(path))
  );
};
