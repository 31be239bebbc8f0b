/**
 * A minimal boot-sector guest for a first VM and for tests. It prints a greeting on the serial port and the screen,
 * echoes input, and powers off on the ACPI power button. These capital letters are commands:
 * - C increments a counter that exists only in memory, and prints "count 1".
 * - W writes the counter to the disk, and prints "disk 1".
 * - D reads the counter from the disk, and prints "disk 1".
 * - R resets, O powers off, and P panics.
 * - I ignores the power button until the next boot, and prints "ignoring".
 */

/** The first line that the guest prints on each boot. */
export const TINY_GREETING = 'Hello from the tiny guest of Quorate.';

/** The output of `as --32` for tiny-guest.s, without the trailing zeros and the boot signature. */
const CODE = [
  'fafc31c08ed88ec08ed0bc007c88162b7d31ed66c7063000147d0000e42124efe621baf903b001eeb2fcb00beeb80001e87a00fbbe2c7de84900ba0006edf6c4017550bafd03eca8',
  '017405b2f8eceb0db401cd167503f4ebe130e4cd16683a7c3c43744e3c5774523c4474563c4f74233c5074283c49742b3c5274123c0d757bbe967dac84c07405e87000ebf6c3b0fe',
  'e664c3ba0406b80020effaf4ba0505b001eec331c0e80500beb37debd6ba0206efc34589ebbe997deb25892e0080b443eb02b44230c0be1b7dc64402018a162b7dcd13bea67d72ab',
  '8b1e0080bea07de8a1ff89d8bb0a00e80200eb9431d2f7f35285c07403e8f4ff5804306088c1bafd03eca82074fb88c8b2f8eeb40ebb0700cd1061c350b020e62058cf1000010000',
  '80000001000000000000000048656c6c6f2066726f6d207468652074696e79206775657374206f662051756f726174652e0d0a547970652c206f723a2043296f756e742057297269',
  '746520442969736b20522965736574204f296666205029616e6963204929676e6f72652074686520627574746f6e0d0a00636f756e7420006469736b20006469736b206572726f72',
  '0d0a0069676e6f72696e670d0a',
].join('');

/** Returns a 1 MiB raw disk image with the guest in its first sector. The firmware does not boot much smaller disks. */
export const tinyGuestImage = (): Buffer => {
  const image = Buffer.alloc(2 ** 20);
  image.write(CODE, 'hex');
  image.writeUInt16LE(0xaa55, 510);
  return image;
};
