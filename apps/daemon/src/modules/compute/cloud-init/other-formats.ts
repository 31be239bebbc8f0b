/** Classifies user data without a header of cloud-init. Such data is either a mistake or meant for another program. */
import { editDistance } from '@quorate/kit/closest-match';
import { CLOUD_CONFIG_KEYS } from './cloud-config';
import type { Problem } from './problems';

const IGNORED = 'so cloud-init would ignore it';
/** `version` is also a key of many other formats. */
const CLOUD_CONFIG_KEY = new RegExp(`^(${CLOUD_CONFIG_KEYS.filter((key) => key !== 'version').join('|')}):`, 'm');

/** Returns true for a configuration of Talos Linux, which reads the seed's `user-data` without cloud-init. */
export const isTalosConfig = (text: string): boolean =>
  !/^\s*#(!|cloud-)/.test(text) && /^(version|apiVersion): *["']?v1alpha1\b/m.test(text);

/** Returns a fatal problem for a recognized mistake, and otherwise a warning. No message quotes the data. */
export const checkHeaderlessData = (bytes: Buffer): Problem => {
  const mistake = findMistake(bytes);
  if (mistake !== null) return { code: 'USER_DATA_INVALID', message: `The user data ${mistake}.`, isFatal: true };
  return {
    code: 'USER_DATA_OPAQUE',
    message:
      'The user data has no header such as "#cloud-config" or "#!", so cloud-init ignores it. The guest receives the data unchanged, for another program to read.',
  };
};

const findMistake = (bytes: Buffer): string | null => {
  const text = bytes.toString();
  const [firstLine = ''] = text.trimStart().slice(0, 64).toLowerCase().split(/\r?\n/);
  if (/^(efbbbf|fffe|feff)(00)?(23|7b)/.test(bytes.toString('hex', 0, 4)))
    return `starts with a byte order mark (BOM), ${IGNORED}. Save the file as UTF-8 without BOM`;
  if (/^variant: *["']?(fcos|flatcar|openshift|r4e|fiot|rhcos)\b/m.test(text))
    return 'is a Butane file, which a guest cannot read. Convert it with "butane --strict FILE > config.ign", and pass that Ignition file';
  if (/^\s*\{/.test(text) && /"ignition"\s*:/.test(text) && !isJson(text))
    return 'looks like an Ignition configuration, but is not valid JSON. Check it with "ignition-validate"';
  if (/^[A-Za-z\d+/\r\n]{16,}=*\s*$/.test(text) && isEncodedUserData(Buffer.from(text, 'base64')))
    return 'is encoded in Base64, which the guest does not decode. Pass the decoded file, or use userDataBase64 (user_data_base64 in OpenTofu)';
  if (/^#+ *template *: *jinja/.test(firstLine))
    return `has a misspelled header, ${IGNORED}. The first line must be exactly "## template: jinja"`;
  if (/^content-type: *multipart\//.test(firstLine))
    return `has no header "MIME-Version: 1.0" in its first 4 KiB, ${IGNORED}`;
  if (editDistance(firstLine.trim(), '#cloud-config') <= 2 || /^#cloud-config/m.test(text))
    return `has no header, or a misspelled one, ${IGNORED}. The first line must be exactly "#cloud-config"`;
  if (CLOUD_CONFIG_KEY.exec(text.replace(/^(#.*|---)?\r?\n/gm, ''))?.index === 0)
    return `has no header, ${IGNORED}. Start the first line with "#cloud-config"`;
  return null;
};

const isEncodedUserData = (decoded: Buffer): boolean =>
  decoded.toString('hex', 0, 3) === '1f8b08' ||
  /^(#!\/|#cloud-|#include|## template|content-type:|mime-version:|version:|\{\s*")/i.test(
    decoded.toString('utf8', 0, 32),
  );

const isJson = (text: string): boolean => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};
