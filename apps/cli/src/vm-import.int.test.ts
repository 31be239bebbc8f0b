/** Tests `quorate vm import` against an in-process replica that is also a node and runs QEMU. */

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import {
  closeSync,
  constants,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { ListFilesOutputSchema } from '@quorate/core/api/files';
import { VmImportStatusSchema } from '@quorate/core/api/vm-import';
import { ListVmsOutputSchema, VmConsoleLogSchema, vmKind } from '@quorate/core/api/vms';
import { layOutTar } from '@quorate/core/ova/tar';
import { buildOvf } from '@quorate/core/ova/testing/ovf-fixtures';
import { MIB } from '@quorate/core/units';
import { buildVma, type VmaFixture } from '@quorate/core/vm-import/testing/build-vma';
import { buildDomain } from '@quorate/core/vm-import/testing/libvirt-fixtures';
import { createApiHelpers, POLL_OPTIONS } from '@quorate/daemon/main/testing/api-helpers';
import { createLocalReplica, type LocalReplica } from '@quorate/daemon/main/testing/local-replica';
import { buildOva } from '@quorate/daemon/modules/vms/testing/build-ova';
import { findUefiFirmware, listUefiFirmware, requireUefiFirmware } from '@quorate/qemu/firmware/descriptors';
import { readSeed } from '@quorate/qemu/seed';
import { hasOvmf, hasSwtpm, readTpmBootCount, runTpm } from '@quorate/qemu/testing/firmware';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

const MAC = '00:50:56:01:02:03';
let replica: LocalReplica;
let dir: string;
const { query, waitForReadyNodes } = createApiHelpers(() => replica);

const quorate = (args: readonly string[], options: CommandOptions = {}) =>
  runCommand(['--socket', join(replica.dataDir, 's'), ...args], { now: Date.now, ...options });
const importVm = (file: string, ...options: string[]) => quorate(['vm', 'import', join(dir, file), ...options]);
const importStream = (content: Uint8Array, ...options: string[]) =>
  quorate(['vm', 'import', '-', ...options], { openInput: () => Readable.from([content]) });
const getVm = (name: string) => query(vmKind.resourceSchema, 'vms.get', { name });
const expectDisk = async (name: string, slot: number, file: string) => {
  const volume = join(getPoolDir(), (await getVm(name)).status.disks[slot]?.volume ?? '');
  execFileSync('qemu-img', ['compare', '-U', '-f', 'raw', '-F', 'qcow2', join(dir, file), volume]);
};
/** Builds a backup whose second disk is larger than the start that the preview reads, also when it is compressed. */
const buildBackup = (config = '', moreDevices: VmaFixture['devices'] = []) =>
  buildVma(
    {
      config: `name: shop\nmemory: 32\nscsihw: virtio-scsi-single\nscsi0: local:vm-1-disk-0,size=2M\nvirtio1: local:vm-1-disk-1,size=2M\n${config}`,
      devices: [
        { name: 'drive-scsi0', content: readFileSync(join(dir, 'boot.raw')) },
        { name: 'drive-virtio1', content: readFileSync(join(dir, 'random.raw')) },
        ...moreDevices,
      ],
    },
    (parts) => parts.reduce((hash, part) => hash.update(part), createHash('md5')).digest(),
  );
const buildDisk = (name: string, file: string, format: string) =>
  `<disk type='file' device='disk'><driver type='${format}'/><source file='${file}'/><target dev='${name}' bus='virtio'/></disk>`;
const getPoolDir = () => join(replica.dataDir, 'node', 'pools', 'local');
const readState = async () => ({
  vms: (await query(ListVmsOutputSchema, 'vms.list', {})).items.map(({ metadata }) => metadata.fullName),
  files: (await query(ListFilesOutputSchema, 'files.list')).files.map(({ name }) => name),
  volumes: readdirSync(getPoolDir()).filter((name) => name !== '.quorate-pool'),
});

describe.skipIf(installedQemu === null)('quorate vm import', () => {
  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'ova-'));
    writeFileSync(join(dir, 'boot.raw'), Buffer.concat([tinyGuestImage()], 2 * MIB));
    writeFileSync(join(dir, 'data.raw'), Buffer.alloc(MIB, 'data'));
    writeFileSync(join(dir, 'random.raw'), randomBytes(2 * MIB));
    await buildOva(join(dir, 'erp.ova'), {
      name: 'ERP Server',
      cpus: 2,
      memoryMib: 32,
      algorithm: 'sha1',
      disks: [
        { image: join(dir, 'boot.raw') },
        { image: join(dir, 'data.raw'), isGzip: true },
        { emptyBytes: 5 * MIB },
      ],
      nics: [{ network: 'VM Network', mac: MAC }, { network: 'DMZ' }],
    });
    replica = await createLocalReplica('127.0.143.7', 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' } });
    await waitForReadyNodes(1);
  }, 100_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
    rmSync(dir, { recursive: true, force: true });
  });

  it('previews an import, and creates a VM that boots and leaves no file or image behind', async () => {
    const preview = await importVm('erp.ova', '--dry-run');
    expect(preview).toMatchObject({
      status: 0,
      out: expect.stringMatching(/erp-server.*emulated SCSI controller.*dry run/s),
    });
    expect(await readState()).toMatchObject({ vms: [], files: [] });

    expect(await importVm('erp.ova', '--network', 'DMZ=none', '--source-is-off', '--start')).toMatchObject({
      status: 0,
    });
    const vm = await query(vmKind.resourceSchema, 'vms.get', { name: 'erp-server' });
    expect(vm.spec).toMatchObject({
      cpus: 2,
      memory: '32MiB',
      profile: 'linux',
      nics: [{ mac: MAC, model: 'vmxnet3' }],
    });
    expect(vm.status.disks).toMatchObject([2, 1, 5].map((mib) => ({ sizeBytes: mib * MIB, image: null, bus: 'scsi' })));
    const volumes = vm.status.disks.map(({ volume }) => volume);
    expect(await readState()).toEqual({ vms: ['erp-server'], files: [], volumes });
    execFileSync('qemu-img', ['compare', '-U', join(dir, 'data.raw'), join(getPoolDir(), volumes[1] ?? '')]);
    const readLog = async () => (await query(VmConsoleLogSchema, 'vms.consoleLog', { name: 'erp-server' })).text;
    await expect.poll(readLog, POLL_OPTIONS).toContain(TINY_GREETING);
  });

  it('rejects a MAC address that is in use and an unknown source network before the upload', async () => {
    const before = await readState();
    expect((await importVm('erp.ova', '--name', 'twin')).err).toContain(
      `VM erp-server already has the MAC address ${MAC}`,
    );
    expect((await importVm('erp.ova', '--dry-run')).err).toMatch(/already exists.*trial copy/s);
    expect((await importVm('erp.ova', '--name', 'twin', '--network', 'LAN=default')).err).toContain('"VM Network"');
    expect(await readState()).toEqual(before);
  });

  it('leaves nothing behind if the second disk does not match the manifest', async () => {
    const before = await readState();
    const archive = readFileSync(join(dir, 'erp.ova'));
    const position = archive.lastIndexOf('disk1.vmdk.gz') + 600;
    archive.writeUInt8(archive.readUInt8(position) ^ 1, position);
    writeFileSync(join(dir, 'corrupt.ova'), archive);
    const { status, err } = await importVm('corrupt.ova', '--name', 'corrupt', '--no-keep-macs');
    expect({ status, err }).toEqual({ status: 65, err: expect.stringContaining('disk1.vmdk.gz does not match') });
    expect(await readState()).toEqual(before);
  });

  it('imports a descriptor with a raw disk next to it, and corrects the declared size', {
    tags: ['extended'],
  }, async () => {
    const disks = [{ file: 'boot.raw', capacityBytes: MIB }];
    writeFileSync(join(dir, 'office.ovf'), buildOvf({ name: 'office', osType: 'windows9_64Guest', disks }));
    const result = await importVm('office.ovf', '--no-boot-test');
    expect(result).toMatchObject({ status: 0, err: expect.stringContaining('no checksum') });
    expect(result.out).toContain('Disks: 2 MiB');
    const vm = await query(vmKind.resourceSchema, 'vms.get', { name: 'office' });
    expect(vm).toMatchObject({
      spec: { profile: 'windows' },
      status: { state: 'stopped', disks: [{ sizeBytes: 2 * MIB }] },
    });
    const volume = join(getPoolDir(), vm.status.disks[0]?.volume ?? '');
    execFileSync('qemu-img', ['compare', '-F', 'qcow2', join(dir, 'boot.raw'), volume]);
  });

  it('gives a UEFI guest its variable store and a TPM', { tags: ['extended'] }, async ({ skip }) => {
    const disks = [{ image: join(dir, 'boot.raw') }];
    await buildOva(join(dir, 'uefi.ova'), { name: 'uefi', firmware: 'uefi', secureBoot: true, tpm: true, disks });
    const preview = await importVm('uefi.ova', '--dry-run');
    skip(/ovmf|swtpm/i.test(preview.err), 'OVMF or swtpm is not installed');
    expect(await importVm('uefi.ova', '--source-is-off', '--start', '--no-boot-test')).toMatchObject({ status: 0 });
    const vm = await query(vmKind.resourceSchema, 'vms.get', { name: 'uefi' });
    expect(vm).toMatchObject({ spec: { firmware: 'uefi', secureBoot: true, tpm: true }, status: { state: 'running' } });
    expect((await readState()).volumes.filter((name) => name.startsWith('uefi-'))).toHaveLength(3);
  });

  it.skipIf(!hasOvmf || !hasSwtpm)(
    'keeps UEFI variables and TPM state, unless swtpm rejects the state',
    {
      tags: ['extended'],
    },
    async () => {
      await runTpm(`backend-uri=file://${join(dir, 'tpm.raw')}`);
      const state = readFileSync(join(dir, 'tpm.raw'));
      const { template } = requireUefiFirmware(listUefiFirmware(), { arch: 'x86_64', secureBoot: true });
      const importWith = async (name: string, tpmState: Buffer) => {
        const backup = buildBackup('bios: ovmf\nefidisk0: local:vars\ntpmstate0: local:tpm,version=v2.0', [
          { name: 'drive-efidisk0', content: readFileSync(template), sizeBytes: 4 * MIB },
          { name: 'drive-tpmstate0-backup', content: tpmState, sizeBytes: 4 * MIB },
        ]);
        const { status, out, err } = await importStream(backup, '--name', name, '--no-boot-test');
        expect(status, err).toBe(0);
        const volume = (await readState()).volumes.find((file) => file.startsWith(name) && file.endsWith('-tpm.qcow2'));
        return { output: out + err, boots: await readTpmBootCount(join(getPoolDir(), volume ?? '')) };
      };
      expect(await importWith('kept', state)).toMatchObject({ boots: 1 });
      // The keys are in the variables, although the configuration does not say so.
      expect((await getVm('kept')).spec).toMatchObject({ secureBoot: true, tpm: true });
      const stateOffset = state.readUInt32LE(12);
      const replaced = await importWith('replaced', state.fill(0x7f, stateOffset + 16, stateOffset + 40));
      expect(replaced).toEqual({ boots: 0, output: expect.stringContaining('The TPM state is not imported') });
    },
  );

  it('gives a disk the capacity that the descriptor declares', { tags: ['extended'] }, async () => {
    const disks = [{ file: 'boot.raw', capacityBytes: 1_024 * MIB }];
    writeFileSync(join(dir, 'grown.ovf'), buildOvf({ name: 'grown', disks }));
    expect((await importVm('grown.ovf', '--no-boot-test')).out).toContain('Disks: 1 GiB');
    const volume = join(getPoolDir(), (await getVm('grown')).status.disks[0]?.volume ?? '');
    expect(execFileSync('qemu-img', ['info', volume]).toString()).toContain('virtual size: 1 GiB');
  });

  it('imports a compressed backup from standard input, which cannot start until it is confirmed', async () => {
    const imported = await importStream(gzipSync(buildBackup('hookscript: local:snippets/hook.sh\ncpu: kvm64')));
    expect(imported).toMatchObject({
      status: 0,
      out: expect.stringMatching(/Boot test passed.*import --confirm shop/s),
    });
    expect(imported.err).toMatch(/Not carried over.*hookscript.*gets the CPU model \w/s);
    await expectDisk('shop', 0, 'boot.raw');
    await expectDisk('shop', 1, 'random.raw');

    const manifest = (await quorate(['export', 'vm', 'shop'])).out.replace(
      'powerState: stopped',
      'powerState: running',
    );
    writeFileSync(join(dir, 'shop.yaml'), manifest);
    for (const start of [
      ['vm', 'start', 'shop'],
      ['apply', '-f', join(dir, 'shop.yaml'), '--yes'],
    ]) {
      const { status, out, err } = await quorate(start);
      expect(out + err).toContain('until you confirm that its source is off');
      expect(status).not.toBe(0);
    }
    expect((await quorate(['vm', 'show', 'shop'])).out).toMatch(/Import .*Boot test passed.*import --confirm shop/);
    expect(await quorate(['vm', 'import', '--confirm', 'shop'])).toMatchObject({ status: 0 });
    expect(await quorate(['vm', 'start', 'shop'])).toMatchObject({ status: 0 });
  });

  it('writes a seed, and keeps a link state, a WWN and the clock, which can then be changed', async () => {
    const backup = buildBackup(`localtime: 1\nide2: local:vm-1-cloudinit,media=cdrom
scsi1: local:vm-1-disk-2,backup=0,size=3M,wwn=0x5000c500a1b2c3d5
net0: virtio=BC:24:11:00:00:31,bridge=other,link_down=1\nipconfig0: ip=198.51.100.9/24,gw=198.51.100.1`);
    const { status, err } = await importStream(backup, '--name', 'seeded');
    expect({ status, err }).toEqual({ status: 0, err: expect.stringMatching(/link down.*ip=198\.51\.100\.9/s) });
    expect((await getVm('seeded')).spec).toMatchObject({
      clock: 'local',
      disks: [{}, { size: '3MiB', wwn: '5000c500a1b2c3d5', backup: false }, {}],
      nics: [{ linkDown: true }],
    });
    const path = join(getPoolDir(), (await readState()).volumes.find((name) => /^seeded-.*seed/.test(name)) ?? '');
    expect(
      await readSeed({ img: 'qemu-img', path, format: 'raw', scratch: dir }, AbortSignal.timeout(60_000)),
    ).toMatchObject({
      hasExistingGuest: true,
      network: expect.stringContaining('bc:24:11:00:00:31'),
    });

    const manifest = (await quorate(['export', 'vm', 'seeded'])).out.replace('linkDown: true', 'linkDown: false');
    writeFileSync(join(dir, 'seeded.yaml'), manifest.replace('c3d5', 'c3d6'));
    expect(await quorate(['apply', '-f', join(dir, 'seeded.yaml'), '--yes'])).toMatchObject({ status: 0 });
    expect((await getVm('seeded')).spec.nics[0]?.linkDown).toBeUndefined();
    expect((await quorate('vm nic set seeded 0 --link down'.split(' '))).out).toContain('link down');
    await quorate('vm disk set seeded 1 --sector-format 4kn'.split(' '));
    expect((await quorate(['vm', 'show', 'seeded'])).out).toContain('4096-byte sectors, WWN 5000c500a1b2c3d6');
    await quorate('vm disk set seeded 1 --wwn none'.split(' '));
    expect((await quorate(['vm', 'show', 'seeded'])).out).not.toContain('WWN');
  });

  it('rejects a start without the confirmation before the upload', async () => {
    const { err } = await importStream(buildBackup(), '--name', 'eager', '--start');
    expect(err).toContain('add --source-is-off');
  });

  it.for(['cat', 'gzip', 'zstd', 'lzop'])(
    'imports a backup through %s, and leaves nothing behind if it is truncated or corrupt',
    { tags: ['extended'] },
    async (program, { skip }) => {
      skip(spawnSync(program, ['--version']).error !== undefined, `${program} is not installed`);
      const archive = execFileSync(program, { input: buildBackup(), maxBuffer: 8 * MIB });
      const before = await readState();
      const rejected = { status: 65, err: expect.stringMatching(/truncated|corrupt/) };
      expect(await importStream(archive.subarray(0, -3), '--name', 'cut')).toMatchObject(rejected);
      // Only a compressor has a checksum of the data.
      const flipped = archive.map((byte, index) => (index === archive.length - 9_000 ? byte ^ 1 : byte));
      if (program !== 'cat') expect(await importStream(flipped, '--name', 'cut')).toMatchObject(rejected);
      expect(await readState()).toEqual(before);
      writeFileSync(join(dir, `${program}.vma`), archive);
      expect(await importVm(`${program}.vma`, '--name', program, '--no-boot-test')).toMatchObject({ status: 0 });
      await expectDisk(program, 1, 'random.raw');
    },
  );

  it('uploads the files of a libvirt domain only after approval, and keeps a VM that does not boot', async () => {
    execFileSync('qemu-img', ['convert', '-O', 'qcow2', 'random.raw', 'random.qcow2'], { cwd: dir });
    execFileSync('qemu-img', ['create', '-qf', 'qcow2', '-b', 'random.raw', '-F', 'raw', 'top.qcow2'], { cwd: dir });
    const devices = buildDisk('vda', join(dir, 'data.raw'), 'raw') + buildDisk('vdb', join(dir, 'top.qcow2'), 'qcow2');
    writeFileSync(join(dir, 'domain.xml'), buildDomain({ devices }));
    const options = ['--name', 'domain', '--memory', '32M', '--path', `vdb=${join(dir, 'random.qcow2')}`];
    expect((await importVm('domain.xml', '--name', 'domain')).err).toContain('qemu-img convert -O qcow2');
    const unapproved = await importVm('domain.xml', ...options);
    expect(unapproved.err).toMatch(/vda: .*data\.raw.*requires confirmation/s);
    expect((await readState()).vms).not.toContain('domain');

    const imported = await importVm('domain.xml', ...options, '--yes');
    expect(imported).toMatchObject({
      status: 65,
      out: expect.stringContaining('Boot test failed'),
      err: expect.stringMatching(/IMPORT_BOOT_TEST_FAILED: VM domain was imported and exists.*quorate vm delete/s),
    });
    await expectDisk('domain', 0, 'data.raw');
    await expectDisk('domain', 1, 'random.raw');
  });

  it('imports UEFI variables, which decide about Secure Boot', { tags: ['extended'], timeout: 180_000 }, async ({
    skip,
  }) => {
    const firmware = findUefiFirmware(listUefiFirmware(), { arch: 'x86_64', secureBoot: false });
    skip(
      firmware === undefined || spawnSync('swtpm', ['--version']).error !== undefined,
      'OVMF or swtpm is not installed',
    );
    const config = 'bios: ovmf\nefidisk0: local:efi,efitype=4m,pre-enrolled-keys=1\ntpmstate0: local:tpm,version=v2.0';
    const backup = buildBackup(config, [
      { name: 'drive-efidisk0', content: readFileSync(firmware?.template ?? '') },
      { name: 'drive-tpmstate0-backup', content: Buffer.alloc(4 * MIB) },
    ]);
    const { status, out, err } = await importStream(backup, '--name', 'efi', '--memory', '256M');
    expect({ status, err }).toEqual({ status: 65, err: expect.stringContaining('UEFI, Secure Boot, TPM') });
    // The tiny guest boots only with BIOS.
    expect(out).toContain('the firmware found no bootable disk');
    expect(out).toContain('Secure Boot is off');
    expect(out).toContain('The TPM state is not imported');
    expect((await getVm('efi')).spec).toMatchObject({ firmware: 'uefi', secureBoot: false, tpm: true });
    const result = await importStream(backup, '--name', 'efi-json', '--no-boot-test', '--json');
    expect(JSON.parse(result.out)).toMatchObject({ firmware: 'uefi', secureBoot: false, memoryBytes: 32 * MIB });
  });

  it('imports only the chosen VM of an OVA file, and reports its new MAC address', { tags: ['extended'] }, async () => {
    writeFileSync(join(dir, 'back.raw'), Buffer.concat([tinyGuestImage(), randomBytes(MIB)], 2 * MIB));
    const disks = ['boot.raw', 'back.raw'].map((file) => ({ file, capacityBytes: 2 * MIB }));
    const system = /<VirtualSystem .*<\/VirtualSystem>/s;
    const buildSystem = (name: string, disk: number) =>
      system.exec(buildOvf({ name, cpus: disk + 1 }))?.[0].replace('/disk/disk0', `/disk/disk${disk}`);
    const systems = `<VirtualSystemCollection>${buildSystem('front', 0)}${buildSystem('back', 1)}</VirtualSystemCollection>`;
    writeFileSync(join(dir, 'pair.ovf'), buildOvf({ disks }).replace(system, systems));
    execFileSync('tar', ['-cf', 'pair.ova', 'pair.ovf', 'boot.raw', 'back.raw'], { cwd: dir });
    expect((await importVm('pair.ova')).err).toContain('Choose a VM with --vm: front, back');
    const { out, err } = await importVm('pair.ova', '--vm', 'back', '--no-boot-test', '--json');
    expect(err).toBe('');
    const nics = [{ from: 'VM Network', mac: (await getVm('back')).status.nics[0]?.mac }];
    expect(JSON.parse(out)).toMatchObject({ name: 'back', cpus: 2, disks: [{ sizeBytes: 2 * MIB }], nics });
    await expectDisk('back', 0, 'back.raw');
    expect((await readState()).vms).not.toContain('front');
  });

  it('imports an OVA file whose disk is too large for an octal tar header', { tags: ['extended'] }, async () => {
    const sizeBytes = 17 * 1_024 * MIB;
    const ovf = buildOvf({ name: 'huge', disks: [{ file: 'huge.raw', capacityBytes: sizeBytes }] });
    const data = readFileSync(join(dir, 'random.raw'));
    const writeAt = (file: string, content: Uint8Array, position: number) => {
      const descriptor = openSync(join(dir, file), constants.O_WRONLY | constants.O_CREAT);
      writeSync(descriptor, content, 0, content.length, position);
      closeSync(descriptor);
    };
    const writeDisk = (file: string, position: number) => {
      writeAt(file, tinyGuestImage(), position);
      writeAt(file, data, position + sizeBytes - data.length);
    };
    writeDisk('huge.raw', 0);
    // The archive is sparse, and its descriptor follows the disk.
    let position = 0;
    for (const piece of layOutTar([
      { name: 'huge.raw', sizeBytes },
      { name: 'huge.ovf', sizeBytes: ovf.length },
    ])) {
      if (piece instanceof Uint8Array) writeAt('huge.ova', piece, position);
      else if (piece.name === 'huge.raw') writeDisk('huge.ova', position);
      else writeAt('huge.ova', Buffer.from(ovf), position);
      position += piece instanceof Uint8Array ? piece.length : piece.sizeBytes;
    }
    expect(execFileSync('tar', ['-tvf', join(dir, 'huge.ova')]).toString()).toContain(` ${sizeBytes} `);
    const { status, out, err } = await importVm('huge.ova', '--no-boot-test');
    expect({ status, out }, err).toEqual({ status: 0, out: expect.stringContaining('Disks: 17') });
    await expectDisk('huge', 0, 'huge.raw');
  });

  it('resumes when the same command runs again, and only then', { tags: ['extended'] }, async () => {
    writeFileSync(join(dir, 'large.raw'), randomBytes(100 * MIB));
    writeFileSync(join(dir, 'large.xml'), buildDomain({ devices: buildDisk('vda', 'large.raw', 'raw') }));
    const args = ['vm', 'import', join(dir, 'large.xml'), '--name', 'large', '--no-boot-test', '--yes'];
    const interrupt = new AbortController();
    const first = quorate(args, { signal: interrupt.signal });
    const readStatus = () => query(VmImportStatusSchema, 'vms.importStatus', { name: 'large' }).catch(() => null);
    const hasData = async () => {
      const position = (await readStatus())?.position;
      return position?.state === 'receiving' && position.offset > 0;
    };
    await expect.poll(hasData, { ...POLL_OPTIONS, interval: 5 }).toBe(true);
    interrupt.abort();
    expect((await first).err).toContain('run the same command again');
    expect((await quorate([...args, '--cpus', '1'])).err).toContain('already being imported');
    expect(await quorate(args)).toMatchObject({ status: 0, err: expect.stringContaining('resuming') });
    await expectDisk('large', 0, 'large.raw');
  });

  it.each(['pax', 'gnu', 'ustar'])('reads long paths in the %s format of tar', async (format) => {
    const folder = `${format}-${'x'.repeat(100)}`;
    mkdirSync(join(dir, folder));
    execFileSync('tar', ['-xf', '../erp.ova'], { cwd: join(dir, folder) });
    const files = readdirSync(join(dir, folder)).map((file) => join(folder, file));
    execFileSync('tar', [`--format=${format}`, '-cf', 'long.ova', ...files], { cwd: dir });
    expect(await importVm('long.ova', '--name', 'long', '--no-keep-macs', '--dry-run')).toMatchObject({ status: 0 });
  });
});
