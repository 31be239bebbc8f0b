import { expect, it } from 'vitest';
import { formatSetting, fromFieldText, toFieldText } from './setting-fields';

it.each([
  ['files.quota_bytes', '34359738368', '32 GiB'],
  ['vms.cpu_overcommit_ratio', '0', 'No limit'],
  ['vms.memory_overcommit_ratio', '1.5', '1.5 × host memory'],
  ['files.backup', 'true', 'Yes'],
])('shows %s = %s as %s', (key, value, text) => expect(formatSetting(key, value)).toBe(text));

it.each(['0', '1000', '34359738368'])('does not change the size %s in its input', (bytes) => {
  expect(fromFieldText('files.quota_bytes', toFieldText('files.quota_bytes', bytes))).toBe(bytes);
});
