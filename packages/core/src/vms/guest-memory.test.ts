import { expect, it } from 'vitest';
import { GIB } from '../units';
import { bootMemoryBytes, mustPauseToMigrate, possibleMemorySizes, withoutPadding } from './guest-memory';

it.each([
  ['tcg', '7.2.22', GIB + 8_192],
  ['tcg', '8.2.0', GIB + 8_192],
  ['tcg', '9.0.0', GIB],
  ['tcg', '10.0.13', GIB],
  ['kvm', '7.2.22', GIB],
] as const)(
  'a VM with 1 GiB boots under %s with QEMU %s with %i bytes, and needs no pause to migrate',
  (accel, version, expected) => {
    const bytes = bootMemoryBytes({ accel, version }, { memoryBytes: GIB });
    expect([bytes, mustPauseToMigrate({ accel, version }, bytes), withoutPadding(bytes)]).toEqual([
      expected,
      false,
      GIB,
    ]);
    expect(possibleMemorySizes(GIB)).toContain(bytes);
    expect(bootMemoryBytes({ accel, version }, { memoryBytes: bytes })).toBe(bytes);
  },
);

it('a VM with Secure Boot boots without padding, and is paused to migrate', () => {
  const emulator = { accel: 'tcg', version: '7.2.22' } as const;
  const bytes = bootMemoryBytes(emulator, { memoryBytes: GIB, secureBoot: true });
  expect([bytes, mustPauseToMigrate(emulator, bytes)]).toEqual([GIB, true]);
});
