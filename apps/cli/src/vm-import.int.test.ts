/** Tests `quorate vm import` against an in-process replica that is also a node and runs QEMU. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { ListFilesOutputSchema } from '@quorate/core/api/files';
import { ListVmsOutputSchema, VmConsoleLogSchema, vmKind } from '@quorate/core/api/vms';
import { buildOvf } from '@quorate/core/ova/testing/ovf-fixtures';
import { createApiHelpers, POLL_OPTIONS } from '@quorate/daemon/main/testing/api-helpers';
import { createLocalReplica, type LocalReplica } from '@quorate/daemon/main/testing/local-replica';
import { buildOva } from '@quorate/daemon/modules/compute/vms/testing/build-ova';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const MIB = 2 ** 20;
const MAC = '00:50:56:01:02:03';
let replica: LocalReplica;
let dir: string;
const { query, waitForReadyNodes } = createApiHelpers(() => replica);

const importVm = (file: string, ...options: string[]) =>
  runCommand(['--socket', join(replica.dataDir, 's'), 'vm', 'import', join(dir, file), ...options], { now: Date.now });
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

    expect(await importVm('erp.ova', '--network', 'DMZ=none', '--start')).toMatchObject({ status: 0 });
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
    expect((await importVm('erp.ova', '--name', 'twin')).err).toContain(`has the MAC address ${MAC}`);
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
    expect(await importVm('office.ovf')).toMatchObject({ status: 0, out: expect.stringContaining('no checksum') });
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
    expect(await importVm('uefi.ova', '--start')).toMatchObject({ status: 0 });
    const vm = await query(vmKind.resourceSchema, 'vms.get', { name: 'uefi' });
    expect(vm).toMatchObject({ spec: { firmware: 'uefi', secureBoot: true, tpm: true }, status: { state: 'running' } });
    expect((await readState()).volumes.filter((name) => name.startsWith('uefi-'))).toHaveLength(3);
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
