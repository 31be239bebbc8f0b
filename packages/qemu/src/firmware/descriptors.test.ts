import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findUefiFirmware, listUefiFirmware, requireUefiFirmware } from './descriptors';

const ENROLLED = ['secure-boot', 'enrolled-keys'];

it('chooses firmware by its descriptor, and names the package if none fits', () => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-descriptors-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const dirs = ['usr', 'etc'].map((name) => join(root, name));
  for (const dir of dirs) mkdirSync(dir);
  const add = (name: string, { features = [] as string[], device = 'flash', storeBytes = 4 } = {}) => {
    const file = (suffix: string) => ({ filename: join(root, name + suffix), format: 'raw' });
    writeFileSync(file('.code').filename, '');
    writeFileSync(file('.vars').filename, Buffer.alloc(storeBytes));
    const mapping = { device, executable: file('.code'), 'nvram-template': file('.vars') };
    const targets = [{ architecture: 'x86_64', machines: ['pc-q35-*'] }];
    writeFileSync(
      join(root, 'usr', `${name}.json`),
      JSON.stringify({ 'interface-types': ['uefi'], mapping, targets, features }),
    );
  };
  const request = { arch: 'x86_64', secureBoot: false } as const;
  expect(() => requireUefiFirmware(listUefiFirmware(dirs), request)).toThrow(
    expect.objectContaining({ code: 'QEMU_MISSING', hint: expect.stringContaining('ovmf') }),
  );

  add('10-stateless', { device: 'memory', features: ENROLLED });
  add('20-hidden');
  writeFileSync(join(root, 'etc', '20-hidden.json'), '');
  add('30-not-shipped');
  rmSync(join(root, '30-not-shipped.code'));
  add('40-without-keys', { features: ['secure-boot'] });
  add('50-enrolled', { features: ENROLLED });
  add('60-plain');
  add('70-small', { storeBytes: 2 });
  const installed = listUefiFirmware(dirs);
  expect(findUefiFirmware(installed, request)?.code).toContain('60-plain');
  expect(findUefiFirmware(installed, { ...request, secureBoot: true })?.code).toContain('50-enrolled');
  expect(findUefiFirmware(installed, { ...request, storeBytes: 2 })?.code).toContain('70-small');
  expect(findUefiFirmware(installed, { ...request, arch: 'aarch64' })).toBeUndefined();
  expect(() => requireUefiFirmware(installed, { ...request, storeBytes: 3 })).toThrow('variable store of 3 bytes');
});
