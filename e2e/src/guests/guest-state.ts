/** The places where the Debian guest stores a word that must follow its VM. */
import { expect } from 'vitest';
import type { GuestState } from './live-operations';

/** The GUID is arbitrary. */
const UEFI_VARIABLE = '/sys/firmware/efi/efivars/Drill-6b1f5d2e-8c47-4a39-9e0b-3d7a52c4f816';
/** An index in the range that the TCG's registry of reserved handles assigns to the TPM's owner. */
const TPM_INDEX = '0x1800001';
const MOUNT_DATA_DISK = 'mountpoint -q /data || mount LABEL=data /data';

/** A file on each of the two disks. Writes stay in the page cache, and reads bypass it. */
export const DISK_STATE: GuestState = {
  // Overwriting a file would make ext4 write it back at once.
  write: (guest, word) => guest.run(`rm -f /word /data/word; echo ${word} | tee /word /data/word`),
  expectWord: async (guest, word) => {
    const words = await guest.run(
      `${MOUNT_DATA_DISK}; for file in /word /data/word; do dd if=$file iflag=direct bs=4K status=none; done`,
    );
    expect(words).toBe(`${word}\n${word}`);
  },
};

/** The files of `DISK_STATE`, a non-volatile UEFI variable and an NV index of the TPM. */
export const DISK_AND_FIRMWARE_STATE: GuestState = {
  write: async (guest, word) => {
    // The first four bytes are the variable's attributes: non-volatile, and accessible at boot and at run time.
    await guest.run(
      [
        `if [ -e ${UEFI_VARIABLE} ]; then chattr -i ${UEFI_VARIABLE}; else tpm2_nvdefine --size=4 ${TPM_INDEX}; fi`,
        `printf '\\007\\000\\000\\000${word}' | dd of=${UEFI_VARIABLE} bs=8 iflag=fullblock conv=notrunc status=none`,
        `printf ${word} | tpm2_nvwrite --input=- ${TPM_INDEX}`,
      ].join('\n'),
    );
    await DISK_STATE.write(guest, word);
  },
  expectWord: async (guest, word) => {
    const words = await guest.run(`cat ${UEFI_VARIABLE} | tail -c 4; echo; tpm2_nvread --size=4 ${TPM_INDEX}`);
    expect(words).toBe(`${word}\n${word}`);
    await DISK_STATE.expectWord(guest, word);
  },
};
