/**
 * Checks the readers of a VM import against other implementations of their formats: libvirt, and dissect.archive.
 *
 * @module-tag extended
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { chmodSync, createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { parseLibvirtDomain } from '@quorate/core/vm-import/libvirt';
import { buildVma } from '@quorate/core/vm-import/testing/build-vma';
import { buildDomain, buildDomainDisk, DOMAIN_UUID } from '@quorate/core/vm-import/testing/libvirt-fixtures';
import { openVma } from '@quorate/core/vm-import/vma';
import type { Md5 } from '@quorate/core/vm-import/vma-header';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasOvmf } from '../testing/firmware';
import { TEST_SEARCH_PATH } from '../testing/installed';

const CLUSTER = 65_536;
const NOBODY = 65_534;
const PATH = [join(import.meta.dirname, '../../../../.quorate/tools/bin'), TEST_SEARCH_PATH].join(delimiter);
const md5: Md5 = (parts) => parts.reduce((hash, part) => hash.update(part), createHash('md5')).digest();
const isInstalled = (program: string): boolean => spawnSync(program, ['--help'], { env: { PATH } }).status === 0;

const createDir = (): string => {
  const dir = mkdtempSync(join(tmpdir(), 'readers-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
};

/** Defines a domain with libvirt's QEMU driver, which runs inside `virsh`, and returns the XML that libvirt stores. */
const normalize = (xml: string): string => {
  const dir = createDir();
  chmodSync(dir, 0o777);
  writeFileSync(join(dir, 'domain.xml'), xml, { mode: 0o644 });
  // As root, the driver would require libvirt's system user.
  const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};
  const args = ['--quiet', '--connect', `qemu:///embed?root=${dir}/root`, 'define domain.xml; dumpxml --inactive shop'];
  return execFileSync('virsh', args, { ...user, cwd: dir, env: { HOME: dir, PATH: '/usr/bin' }, encoding: 'utf8' });
};

describe.skipIf(!isInstalled('vma-extract'))('VMA files', () => {
  it('are extracted to the same disks by vma-extract and by openVma', async () => {
    const system = randomBytes(130 * CLUSTER);
    for (let block = 0; block < 2_000; block += 1 + (block % 5)) system.fill(0, block * 4_096, (block + 1) * 4_096);
    const devices = [
      { name: 'drive-efidisk0', content: randomBytes(540_672) },
      { name: 'drive-scsi0', content: system.fill(0, 10 * CLUSTER, 80 * CLUSTER) },
    ];
    const config = `name: shop\n#${'x'.repeat(1_000)}\n`;
    const dir = createDir();
    const file = join(dir, 'backup.vma');
    const arrange = <T extends { index: number }>(all: Iterable<T>) =>
      [...all].sort((a, b) => (a.index % 7) - (b.index % 7));
    writeFileSync(file, buildVma({ config, devices, arrange }, md5));
    execFileSync('vma-extract', ['--output', dir, file], { env: { PATH }, stdio: 'pipe' });
    expect(readFileSync(join(dir, 'qemu-server.conf'), 'utf8')).toBe(config);

    const { header, writes } = await openVma(createReadStream(file), md5);
    const contents = new Map(header.devices.map(({ name, sizeBytes }) => [name, Buffer.alloc(sizeBytes)]));
    for await (const { device, offset, data } of writes) contents.get(device.name)?.set(data, offset);
    for (const { name, content } of devices) {
      // vma-extract pads a device to whole clusters.
      expect(readFileSync(join(dir, name)).subarray(0, content.length).equals(content)).toBe(true);
      expect(contents.get(name)?.equals(content)).toBe(true);
    }
  });
});

describe.skipIf(!isInstalled('virsh') || !hasOvmf)('domains that libvirt has normalized', () => {
  it('have the devices of their definition, and list only what Quorate lacks', () => {
    const devices = `${buildDomainDisk('sdb', 'scsi', "<boot order='1'/>")}${buildDomainDisk('sda', 'scsi')}
      ${buildDomainDisk('vda', 'virtio', '<serial>DATA</serial>')}<controller type='scsi' model='virtio-scsi'/>
      <disk type='file' device='cdrom'><target dev='sdc' bus='sata'/><boot order='2'/></disk>
      <interface type='bridge'><mac address='52:54:00:aa:00:01'/><source bridge='br0'/><model type='virtio'/></interface>
      <serial type='pty'/><graphics type='vnc' passwd='hunter2'/><sound model='ich9'/>
      <channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
      <rng model='virtio'><backend model='random'>/dev/urandom</backend></rng>`;
    const os = `<loader readonly='yes' secure='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.ms.fd</loader>
      <nvram template='/usr/share/OVMF/OVMF_VARS_4M.ms.fd'>/nvram/shop.fd</nvram>`;
    const extra = "<features><acpi/><smm state='on'/></features>";
    const { hardware, parts } = parseLibvirtDomain(normalize(buildDomain({ devices, os, extra })));
    expect(hardware).toMatchObject({
      ...{ name: 'shop', cpus: 2, memoryBytes: 2 ** 30, smbiosUuid: DOMAIN_UUID, chipset: 'q35', cdromBootPosition: 2 },
      ...{ firmware: 'uefi', secureBoot: true, isWindows: false, notes: [] },
      disks: [
        { name: 'sda', bus: 'virtio-scsi', serial: 'drive-scsi0-0-0-0', bootPosition: null },
        { name: 'sdb', bus: 'virtio-scsi', serial: 'drive-scsi0-0-0-1', bootPosition: 1 },
        { name: 'vda', bus: 'virtio', serial: 'DATA' },
      ],
      nics: [{ network: 'br0', mac: '52:54:00:aa:00:01', model: 'virtio' }],
    });
    expect(parts.at(-1)).toMatchObject({ id: 'nvram', location: { path: '/nvram/shop.fd' } });
    // Newer versions of libvirt add the chipset's watchdog.
    const kinds = hardware.omitted.map((entry) => entry.split(' ')[0]).filter((kind) => kind !== 'watchdog');
    expect(kinds).toEqual(['cpu', 'on_crash', 'graphics', 'sound', 'video', 'address']);
  });

  it('have the defaults that the reader assumes for a short definition', () => {
    const devices = `${buildDomainDisk('hdb', 'ide')}${buildDomainDisk('hda', 'ide')}${buildDomainDisk('sda', 'scsi')}`;
    const xml = buildDomain({ devices }).replace("'q35'", "'pc'").replace("'GiB'>1", "'MB'>500");
    const read = (text: string) => ({ ...parseLibvirtDomain(text).hardware, omitted: [] });
    expect(read(normalize(xml))).toEqual(read(xml));
  });
});
