import { formatSetting } from '@quorate/core/config/setting-labels';
import { expect, it } from 'vitest';
import { fromFieldText, toFieldText } from './setting-fields';

it.each([
  ['files.quota_bytes', '34359738368', '32 GiB'],
  ['vms.cpu_overcommit_ratio', '0', 'No limit'],
  ['vms.memory_overcommit_ratio', '1.5', '1.5 × host memory'],
  ['files.backup', 'true', 'Yes'],
])('shows %s = %s as %s', (key, value, text) => expect(formatSetting(key, value)).toBe(text));

it.each(['0', '1000', '34359738368'])('does not change the size %s in its input', (bytes) => {
  expect(fromFieldText('files.quota_bytes', toFieldText('files.quota_bytes', bytes))).toBe(bytes);
});

it.each([
  ['vms.quota_memory_bytes', '10', String(10 * 2 ** 30)],
  ['vms.quota_memory_bytes', '512 MiB', String(512 * 2 ** 20)],
  ['kv.quota_bytes', '1.5', String(1.5 * 2 ** 20)],
  ['vms.quota_memory_bytes', '1,5GiB', String(1.5 * 2 ** 30)],
  ['vms.quota_memory_bytes', '1,500', null],
  ['vms.quota_count', '10', '10'],
])('reads %s = %s in the unit of its label', (key, text, value) => expect(fromFieldText(key, text)).toBe(value));
