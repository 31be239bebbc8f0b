// Imports the state that real OVMF and real swtpm have written, and reads it back with them.

import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasOvmf, hasSwtpm, runTpm } from '../testing/firmware';
import { createTestLauncher, installedQemu, TEST_SEARCH_PATH } from '../testing/installed';
import { listUefiFirmware, requireUefiFirmware } from './descriptors';
import { convertImportedFirmware } from './imported-state';
import { canLoadSwtpmState, requireSwtpm } from './swtpm';
import { listUefiVariables, withSecureBoot } from './variable-store';

const X86 = { arch: 'x86_64', secureBoot: false } as const;
const EXTENDED = { tags: ['extended'], timeout: 300_000 };
const GUID = '-guid 7c1f5a52-3d0e-4b7a-9c41-52b6e0a8d913';
/** Commands of TPM 2.0 Library, part 3, for the NV index 0x1500016 of four bytes, with the owner's empty password. */
const NV = {
  define: Buffer.from(
    '80020000002d0000012a40000001000000094000000900000000000000000e01500016000b0002000200000004',
    'hex',
  ),
  write: Buffer.from('800200000027000001374000000101500016000000094000000900000000000004c0ffee420000', 'hex'),
  read: Buffer.from('8002000000230000014e40000001015000160000000940000009000000000000040000', 'hex'),
};
const launcher = await createTestLauncher();

const createDir = (): string => {
  const dir = mkdtempSync(join(tmpdir(), 'imported-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
};

const whileRunning = async <T>(child: ChildProcess, use: () => Promise<T>): Promise<T> => {
  const exited = once(child, 'exit');
  try {
    return await use();
  } finally {
    child.kill('SIGKILL');
    await exited;
  }
};

/** Types a command into the shell of a firmware, and waits until the firmware has printed `expected`. */
const runUefiShell = (flash: { readonly code: string; readonly store: string }, command: string, expected: RegExp) => {
  const qemu = spawn('qemu-system-x86_64', [
    // terminology-ignore: QEMU names the option.
    ...['-machine', 'q35', '-m', '128', '-nodefaults', '-display', 'none', '-serial', 'stdio'],
    ...['-drive', `if=pflash,format=raw,readonly=on,file.locking=off,file.filename=${flash.code}`],
    ...['-drive', `if=pflash,format=raw,file=${flash.store}`],
  ]);
  let output = '';
  qemu.stdout.on('data', (chunk) => {
    output += String(chunk);
  });
  const type = async (text: string, response: RegExp) => {
    output = '';
    qemu.stdin.write(text);
    await expect.poll(() => output, { timeout: 120_000 }).toMatch(response);
  };
  return whileRunning(qemu, async () => {
    await type('', /to skip/);
    await type(' ', /Shell>/);
    await type(`${command}\r`, expected);
  });
};

describe.skipIf(!hasSwtpm)('imported TPM state', () => {
  const importState = (raw: Buffer) =>
    convertImportedFirmware('tpmState', raw, {
      ...X86,
      canLoadTpmState: (state) =>
        canLoadSwtpmState(
          { launcher, id: randomUUID(), dir: createDir() },
          { program: requireSwtpm(TEST_SEARCH_PATH), state },
          new AbortController().signal,
        ),
    });

  it.each([
    ['the volume of Proxmox VE', 'backend-uri=file://DIR/volume', 'volume'],
    ['the directory of libvirt', 'dir=DIR', 'tpm2-00.permall'],
  ])('keeps an NV index from %s', async (_, option, file) => {
    const source = createDir();
    writeFileSync(join(source, 'volume'), Buffer.alloc(4 * MIB));
    await runTpm(option.replace('DIR', source), [NV.define, NV.write]);
    const { content, note } = await importState(readFileSync(join(source, file)));
    expect(note).toBeNull();
    const target = createDir();
    writeFileSync(join(target, 'tpm2-00.permall'), JSON.parse(String(content)).state, 'base64');
    expect((await runTpm(`dir=${target}`, [NV.read])).toString('hex')).toContain('c0ffee42');
  });

  it('keeps a state that it cannot test, and says so', async () => {
    const dir = createDir();
    await runTpm(`dir=${dir}`);
    const raw = readFileSync(join(dir, 'tpm2-00.permall'));
    const canLoadTpmState = () => Promise.reject(new Error('swtpm did not start'));
    const { content, note } = await convertImportedFirmware('tpmState', raw, { ...X86, canLoadTpmState });
    expect(JSON.parse(String(content)).state).toBe(raw.toString('base64'));
    expect(note).toContain('could not be tested');
  });

  it('reports a state that it cannot use', async () => {
    const dir = createDir();
    await runTpm(`dir=${dir}`, [NV.define]);
    const state = readFileSync(join(dir, 'tpm2-00.permall'));
    for (const [raw, reason] of [
      [Buffer.alloc(4 * MIB), 'never been started'],
      [state.subarray(0, -1), 'incomplete'],
      [Buffer.from(state).fill(1, 5, 6), 'encrypted'],
      [Buffer.from(state).fill(0x7f, 16, 40), 'cannot load it'],
    ] as const)
      expect(await importState(raw)).toEqual({ content: null, note: expect.stringContaining(reason) });
  });
});

describe.skipIf(installedQemu === null || !hasOvmf)('imported UEFI variables', () => {
  const getFirmware = (secureBoot: boolean) => requireUefiFirmware(listUefiFirmware(), { ...X86, secureBoot });

  it('keeps a variable from a padded store of another size', EXTENDED, async () => {
    const store = join(createDir(), 'store');
    // Debian 13 no longer has the build of 2 MiB, which is the type "2m" of Proxmox VE.
    const small = { code: '/usr/share/OVMF/OVMF_CODE.fd', template: '/usr/share/OVMF/OVMF_VARS.fd' };
    const source = existsSync(small.code) ? small : getFirmware(false);
    copyFileSync(source.template, store);
    await runUefiShell({ code: source.code, store }, `setvar Marker ${GUID} -nv -bs =c0ffee42`, /\n.*Shell>/s);
    const padded = Buffer.concat([readFileSync(store)], 4 * MIB);
    const { content, ...result } = await convertImportedFirmware('firmwareVars', padded, X86);
    expect(result).toEqual({ note: null, secureBoot: false });
    expect(content?.length).toBe(getFirmware(false).storeBytes);
    writeFileSync(store, content ?? '');
    await runUefiShell({ code: getFirmware(false).code, store }, `setvar Marker ${GUID}`, /C0 FF EE 42/);
  });

  it('keeps the keys, and reports whether the variables enforce Secure Boot', async () => {
    const enrolled = readFileSync(getFirmware(true).template);
    const describeAll = (store: Buffer) =>
      listUefiVariables(store).map(({ name, data }) => name + data.toString('hex'));
    const { content, secureBoot } = await convertImportedFirmware('firmwareVars', enrolled, X86);
    expect(secureBoot).toBe(true);
    expect(describeAll(content ?? Buffer.alloc(0))).toEqual(describeAll(enrolled));
    const turnedOff = withSecureBoot(enrolled, false) ?? enrolled;
    expect(await convertImportedFirmware('firmwareVars', turnedOff, X86)).toMatchObject({ secureBoot: false });
  });

  it('reports a store that it cannot use', async () => {
    const corrupt = readFileSync(getFirmware(true).template);
    const dataSizeField = (listUefiVariables(corrupt).at(-1)?.offset ?? 0) + 40;
    corrupt.writeUInt32LE(0xffff_fff0, dataSizeField);
    for (const [raw, reason] of [
      [Buffer.alloc(0), 'unknown format'],
      [Buffer.alloc(MIB, 0xff), 'unknown format'],
      [corrupt, 'is corrupt'],
    ] as const)
      expect(await convertImportedFirmware('firmwareVars', raw, X86)).toEqual({
        content: null,
        note: expect.stringContaining(reason),
      });
  });
});
