import { expect, it } from 'vitest';
import { toQemuError } from './qemu-error';
import { isTransientError } from './transient-error';

it.each([
  ["Could not open 'rbd:vms/a': error connecting: Connection timed out", true],
  ['error opening pool vms: Connection timed out', true],
  ['error reading header from a: Input/output error', true],
  ['error while writing at byte 0: Cannot send after transport endpoint shutdown', true],
  ['error opening pool vms: No such file or directory', false],
  ['error connecting: Permission denied', false],
  ["Parameter 'driver' is missing", false],
])('decides whether to retry after "%s"', (message, isRetried) => {
  expect(isTransientError(toQemuError(message))).toBe(isRetried);
});
