/** Test helpers that build a UEFI guest and inspect firmware volumes. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { findUefiFirmware, listUefiFirmware } from '../firmware/descriptors';
import { readSmallVolume } from '../firmware/small-volume';
import { findSwtpm } from '../firmware/swtpm';
import { readTpmArchive } from '../firmware/tpm-archive';
import { listUefiVariables } from '../firmware/variable-store';
import { TINY_GREETING } from '../tiny-guest';

export const hasOvmf = findUefiFirmware(listUefiFirmware(), { arch: 'x86_64', secureBoot: true }) !== undefined;
export const hasSwtpm = findSwtpm(process.env.PATH ?? '') !== undefined;
if (!hasOvmf || !hasSwtpm)
  process.stderr.write('UEFI or TPM tests are skipped (apt install --no-install-recommends ovmf swtpm).\n');

const tools = { img: 'qemu-img', scratch: tmpdir(), signal: new AbortController().signal };

/** Returns an unsigned x86-64 UEFI application that prints `TINY_GREETING` on the serial port and then halts. */
const buildUefiApplication = (): Buffer => {
  const file = Buffer.alloc(0x2000);
  // Offsets from Microsoft's "PE Format". The only section is at 0x1000, both in the file and in memory.
  const fields: readonly (readonly [offset: number, value: number])[] = [
    [0x00, 0x5a4d], // "MZ"
    [0x3c, 0x40], // The offset of the PE signature
    [0x40, 0x4550], // "PE"
    [0x44, 0x0001_8664], // x86-64, one section
    [0x54, 0x0022_00f0], // The size of the optional header, and the flags of an executable
    [0x58, 0x020b], // PE32+
    [0x68, 0x1000], // The entry point
    [0x78, 0x1000], // The section alignment
    [0x7c, 0x1000], // The file alignment
    [0x90, 0x2000], // The image size
    [0x94, 0x1000], // The size of the headers
    [0x9c, 10], // The subsystem "EFI application"
    [0xc4, 16], // The number of data directories
    ...[0x150, 0x154, 0x158, 0x15c].map((offset) => [offset, 0x1000] as const), // The section's sizes and addresses
    [0x16c, 0x6000_0020], // The section holds readable, executable code
  ];
  for (const [offset, value] of fields) file.writeUInt32LE(value, offset);
  // mov dx, 0x3f8; then "mov al, BYTE; out dx, al" for each byte; then cli; hlt.
  const print = [...Buffer.from(`${TINY_GREETING}\r\n`)].flatMap((byte) => [0xb0, byte, 0xee]);
  file.set([0x66, 0xba, 0xf8, 0x03, ...print, 0xfa, 0xf4], 0x1000);
  return file;
};

const withTemporaryDir = async <T>(use: (dir: string) => Promise<T> | T): Promise<T> => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-firmware-'));
  try {
    return await use(dir);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
};

/** Writes a qcow2 disk with a FAT file system that holds one file. */
export const writeFatDisk = (path: string, name: string, content: Buffer | string): Promise<void> =>
  withTemporaryDir((dir) => {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), content);
    execFileSync(tools.img, ['convert', '-f', 'raw', '-O', 'qcow2', `fat:${dir}`, path]);
  });

/** Writes a qcow2 disk that boots only with UEFI and without Secure Boot. The guest prints `TINY_GREETING`. */
export const writeUefiGuest = (path: string): Promise<void> =>
  writeFatDisk(path, 'EFI/BOOT/BOOTX64.EFI', buildUefiApplication());

/** Returns the value of a variable in a `firmwareVars` volume, or undefined if the variable does not exist. */
export const readUefiVariable = async (path: string, name: string): Promise<Buffer | undefined> =>
  listUefiVariables(await readSmallVolume(tools, { path, format: 'qcow2' })).find((variable) => variable.name === name)
    ?.data;

/** TPM2_ReadClock, and the offset of `resetCount` in its response (TPM 2.0 Library, part 3, section 29.1). */
const READ_CLOCK = { command: Buffer.from('80010000000a00000181', 'hex'), resetCountOffset: 26 };

/** Asks the TPM in a `tpmState` volume how often a guest has booted with it. The volume is not changed. */
export const readTpmBootCount = async (path: string): Promise<number> => {
  const { state } = await readTpmArchive(tools, { path, format: 'qcow2' });
  if (state === null) return 0;
  return withTemporaryDir(async (dir) => {
    writeFileSync(join(dir, 'tpm2-00.permall'), Buffer.from(state, 'base64'));
    // This function's own start of the TPM is also counted.
    return (await runTpm(`dir=${dir}`, [READ_CLOCK.command])).readUInt32BE(READ_CLOCK.resetCountOffset) - 1;
  });
};

/**
 * Starts a TPM, sends it commands, and returns the last response. Throws if a command fails.
 *
 * @param state - The value of swtpm's option `--tpmstate`.
 */
export const runTpm = async (state: string, commands: readonly Buffer[] = [READ_CLOCK.command]): Promise<Buffer> => {
  const args = ['chardev', '--tpm2', '--fd', '3', '--tpmstate', state, '--flags', 'not-need-init,startup-clear'];
  const swtpm = spawn('swtpm', args, { stdio: ['ignore', 'ignore', 'inherit', 'pipe'] });
  const exited = once(swtpm, 'exit');
  try {
    const channel = swtpm.stdio[3] as Socket;
    let response: Buffer = Buffer.alloc(0);
    for (const command of commands) {
      channel.write(command);
      [response] = (await once(channel, 'data')) as [Buffer];
      if (response.readUInt32BE(6) !== 0) throw new Error(`the TPM responded with ${response.toString('hex')}`);
    }
    return response;
  } finally {
    swtpm.kill('SIGKILL');
    await exited;
  }
};
