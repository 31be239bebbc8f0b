import { describe, expect, it } from 'vitest';
import { validateDisks } from './plan-disks';

const LONG_SERIAL = 'x'.repeat(21);

describe('validateDisks', () => {
  it('rejects a sector format or a WWN that the bus lacks, and a repeated WWN', () => {
    const disk = { bus: 'scsi', sectorFormat: '4kn', wwn: '5000c500a1b2c3d5' } as const;
    expect(() => validateDisks({}, [disk])).not.toThrow();
    expect(() => validateDisks({}, [{ ...disk, bus: 'sata' }])).toThrow('4096-byte sectors');
    expect(() => validateDisks({}, [{ ...disk, bus: 'virtio' }])).toThrow('has a WWN');
    expect(() => validateDisks({}, [disk, disk])).toThrow('the same WWN');
  });

  it('accepts a long serial number only on SCSI, which aarch64 also has', () => {
    expect(() => validateDisks({ arch: 'aarch64' }, [{ bus: 'scsi', serial: LONG_SERIAL }])).not.toThrow();
    expect(() => validateDisks({}, [{ serial: LONG_SERIAL }])).toThrow('a VirtIO disk allows 20');
    expect(() => validateDisks({ profile: 'windows' }, [{ serial: LONG_SERIAL }])).toThrow('a SATA disk allows 20');
  });

  it('rejects a serial number that another disk has, also by default', () => {
    expect(() => validateDisks({}, [{ serial: 'a' }, { slot: 4, serial: 'a' }])).toThrow('disks 0 and 4 have the same');
    expect(() => validateDisks({}, [{ serial: 'quorate-disk1' }, {}])).toThrow('disks 0 and 1 have the same');
  });
});
