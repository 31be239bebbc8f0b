import { describe, expect, it } from 'vitest';
import { CPU_LEVELS, type SomeVmSettings } from '../vms/vm-settings';
import { findMissingCapabilities, getRequiredCapabilities } from './capabilities';
import { chooseVmSettings, validateVmSettings } from './hardware-rules';

const x86 = (levels: number) => ({
  name: `v${levels}`,
  capabilities: ['hardware-2', 'native-x86_64', 'emulate-x86_64', ...CPU_LEVELS.slice(0, levels)],
});
const arm = { name: 'arm', capabilities: ['hardware-2', 'native-aarch64', 'emulate-aarch64', 'uefi-aarch64'] };
const choose = (requested: SomeVmSettings, nodes = [x86(4)], image: SomeVmSettings = {}) =>
  chooseVmSettings({ requested, image, nodes });

describe('the settings of a new VM', () => {
  it.each([
    [[x86(4), x86(4)], 'x86-64-v3'],
    [[x86(4), x86(2)], 'x86-64-v2'],
    [[x86(3), x86(1)], 'x86-64-v1'],
    [[x86(3), arm], 'x86-64-v3'],
  ])('have the highest CPU level up to v3 that all x86 nodes support (case %#)', (nodes, cpuModel) => {
    expect(choose({}, nodes)).toMatchObject({ cpuModel, arch: 'x86_64', hardwareVersion: 2, onPanic: 'restart' });
  });

  it('do not depend on one untrusted node', () => {
    const trust = (node: typeof arm) => ({ ...node, isTrusted: true });
    expect(choose({}, [trust(x86(3)), x86(1)]).cpuModel).toBe('x86-64-v3');
    expect(choose({}, [trust(x86(3)), x86(2), x86(1)]).cpuModel).toBe('x86-64-v2');
    expect(choose({}, [x86(3), x86(3), trust(x86(1))]).cpuModel).toBe('x86-64-v1');
    expect(choose({}, [trust(arm), x86(3)]).arch).toBe('aarch64');
  });

  it('follow the image, unless the request overrides it', () => {
    expect(choose({}, undefined, { firmware: 'uefi' }).firmware).toBe('uefi');
    expect(choose({ firmware: 'bios' }, undefined, { firmware: 'uefi' }).firmware).toBe('bios');
    expect(choose({ secureBoot: true }, undefined, { firmware: 'bios' }).firmware).toBe('uefi');
  });

  it('are those of an ARM VM if all nodes are ARM hosts, or if the image is for ARM', () => {
    const expected = { arch: 'aarch64', firmware: 'uefi', cpuModel: 'host' };
    expect(choose({}, [arm])).toMatchObject(expected);
    expect(choose({}, [x86(3)], { arch: 'aarch64' })).toMatchObject(expected);
  });
});

describe('validating settings', () => {
  it.each<[SomeVmSettings, string]>([
    [{ secureBoot: true }, 'Secure Boot requires UEFI'],
    [{ bootOrder: ['disk', 'disk'] }, 'lists a device twice'],
    [{ emulate: true, cpuModel: 'x86-64-v4' }, 'cannot emulate'],
    [{ arch: 'aarch64' }, 'requires UEFI'],
    [{ arch: 'aarch64', firmware: 'uefi', profile: 'windows' }, 'not available for aarch64'],
    [{ arch: 'aarch64', firmware: 'uefi', cpuModel: 'x86-64-v2' }, 'not available for aarch64'],
  ])('rejects %j', (settings, message) => {
    expect(() => validateVmSettings(settings)).toThrow(message);
  });
});

describe('the capabilities that a VM requires', () => {
  const findMissing = (node: { name: string; capabilities?: string[] }, settings: SomeVmSettings) =>
    findMissingCapabilities(node, getRequiredCapabilities(settings));

  it('name every missing package with its install command', () => {
    expect(findMissing(x86(3), { firmware: 'uefi', tpm: true })).toMatch(
      /^v3 .*"apt install ovmf".*"apt install swtpm"/,
    );
  });

  it('keep a VM on its architecture and CPU level, unless the VM is emulated', () => {
    expect(findMissing(x86(2), { cpuModel: 'x86-64-v3' })).toContain('does not support the CPU model x86-64-v3');
    expect(findMissing(arm, {})).toContain('--emulate');
    expect(findMissing(arm, { emulate: true })).toContain('apt install qemu-system-x86');
    expect(findMissing(arm, { arch: 'aarch64', firmware: 'uefi' })).toBeNull();
    expect(findMissing(x86(2), { emulate: true, cpuModel: 'x86-64-v3' })).toBeNull();
  });

  it('include its hardware version', () => {
    const node = { name: 'n1', capabilities: ['hardware-3', 'native-x86_64'] };
    expect(findMissing(node, { hardwareVersion: 2 })).toBe('n1 does not support hardware version 2');
  });
});
