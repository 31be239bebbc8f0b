import { describe, expect, it } from 'vitest';
import { possibleMemorySizes } from './guest-memory';
import { decodeHardware, describeHardware, encodeHardware, isSameHardware } from './vm-hardware';

const hardware = { cpus: 2, memoryBytes: 512 * 2 ** 20, diskCount: 1, nicCount: 3, isoImage: 'debian-12' };

describe('the hardware of a memory snapshot', () => {
  it('is read and written in the format of 0.3.2', () => {
    const stored = 'processors: 2, memory: 512 MiB, disks: 1, network cards: 3, ISO: debian-12';
    expect(decodeHardware(stored)).toEqual(hardware);
    expect(encodeHardware(hardware)).toBe(stored);
    expect(decodeHardware('2 vCPUs')).toBeNull();
  });

  it.each(possibleMemorySizes(hardware.memoryBytes))(
    'stores a memory size of %i bytes exactly and treats it as 512 MiB',
    (memoryBytes) => {
      const actual = { ...hardware, memoryBytes };
      expect(decodeHardware(encodeHardware(actual))).toEqual(actual);
      expect(isSameHardware(actual, hardware)).toBe(true);
      expect(describeHardware(actual)).toBe('vCPUs: 2, memory: 512 MiB, disks: 1, NICs: 3, ISO: debian-12');
    },
  );

  it.each([{ cpus: 1 }, { memoryBytes: 513 * 2 ** 20 }, { diskCount: 2 }, { nicCount: 0 }, { isoImage: 'none' }])(
    'differs after the change %o',
    (change) => {
      expect(isSameHardware({ ...hardware, ...change }, hardware)).toBe(false);
    },
  );
});
