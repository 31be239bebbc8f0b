/**
 * Tests PCI and USB passthrough on a real host with an emulated IOMMU, the packaged agent and the host service. The
 * VM's own disk is empty, so the `tiny` guest can only have booted from the device.
 */
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ListHostDevicesOutputSchema } from '@quorate/core/api/host-devices';
import { ListHostDisksOutputSchema } from '@quorate/core/api/host-disks';
import { MIN_DISK_BYTES } from '@quorate/core/hosts/disks';
import { openQmp } from '@quorate/qemu/qmp';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { STEP_TIMEOUT_MS } from '../harness/real-hosts/host-shell';
import type { RealNode } from '../harness/real-hosts/roles';
import { useRealHosts } from '../harness/real-hosts/use-real-hosts';
import { expectSuccess } from '../harness/run-command';

const NVME = '0000:00:10.0';
const NIC = '0000:00:12.0';
const USB_ID = '46f4:0001';
const RECORDS_FILE = '/var/lib/quorate-host/devices/known-disks.json';
const DRIVES = ['nvme', 'stick', 'twin'];
const USB_DISK = { driver: 'usb-storage', id: 'stick', bus: 'xhci.0', drive: 'stick' };

const buildHardware = (dir: string): string[] => [
  ...['-machine', 'kernel-irqchip=split', '-device', 'intel-iommu,intremap=on,caching-mode=on'],
  ...DRIVES.flatMap((name) => ['-blockdev', `driver=file,node-name=${name},filename=${dir}/${name}.raw`]),
  ...['-device', 'nvme,addr=0x10,drive=nvme,serial=guest', '-device', 'qemu-xhci,addr=0x11,id=xhci'],
  ...['-device', 'e1000e,addr=0x12,mac=52:54:00:12:34:99,romfile='],
  ...['-device', JSON.stringify({ ...USB_DISK, port: '1' }), '-qmp', `unix:${dir}/qmp,server=on,wait=off`],
];

describe('passthrough on a real host', { timeout: 3 * STEP_TIMEOUT_MS }, () => {
  const getHosts = useRealHosts('passthrough', { block: 186, story: true });
  let host: RealNode;
  let dir: string;
  beforeAll(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'quorate-passthrough-'));
    for (const name of DRIVES) writeFileSync(path.join(dir, `${name}.raw`), tinyGuestImage());
    // The host would not offer a smaller disk for a pool.
    for (const name of DRIVES) truncateSync(path.join(dir, `${name}.raw`), MIN_DISK_BYTES);
  });
  afterAll(() => rmSync(dir, { recursive: true, force: true }));

  const replica = () => getHosts().cluster.replica(0);
  const tryCli = (command: string) => replica().quorate(command.split(' '), { timeoutMs: STEP_TIMEOUT_MS });
  const cli = async (command: string): Promise<string> => expectSuccess(command, await tryCli(command)).stdout;
  const readError = async (command: string) => (await tryCli(command)).stderr.replaceAll(/\s+/g, ' ');
  const queryHost = (procedure: string) => replica().query(procedure, { name: 'h1' }, { timeoutMs: STEP_TIMEOUT_MS });
  const list = async () => ListHostDevicesOutputSchema.parse(await queryHost('hostDevices.list'));
  const getVm = (name: string) => createVmHelpers(replica()).vm(name);
  const type = async (name: string, keys: string, until: string) =>
    host.typeInGuest((await getVm(name)).metadata.id, keys, until);
  const waitForBoots = async (name: string, count: number) => {
    const command = `grep -ac '${TINY_GREETING}' ${host.getVmDir((await getVm(name)).metadata.id)}/console.log || true`;
    await getHosts().waitFor(async () => Number(await host.run(command)) >= count, `boot ${count} of VM ${name}`);
  };
  const waitForDriver = (driver: string) =>
    getHosts().waitFor(
      async () => (await host.run(`readlink /sys/bus/pci/devices/${NVME}/driver || true`)).endsWith(`/${driver}`),
      `the driver ${driver}`,
    );
  const waitForMissingCheck = (isFailing: boolean) =>
    getHosts().waitFor(async () => {
      const status = JSON.stringify(await replica().query('cluster.status', undefined));
      return status.includes('HOST_DEVICE_MISSING') === isFailing;
    }, 'the health check HOST_DEVICE_MISSING');
  const changeHardware = async (command: string, args: Record<string, unknown>): Promise<void> => {
    const qmp = openQmp(connect(path.join(dir, 'qmp')));
    await qmp.run(command, args).finally(qmp.close);
  };

  it("lists the hardware, and rejects the host's own disk, NIC and watchdog", async () => {
    await getHosts().cluster.bootstrap();
    const kernelArgs = ['intel_iommu=on', 'module_blacklist=e1000e'];
    host = await getHosts().addNode('h1', { qemuArgs: buildHardware(dir), kernelArgs });
    await getHosts().waitFor(async () => (await list()).devices.some(({ id }) => id === USB_ID), 'the USB disk');
    const { pciProblem, devices } = await list();
    expect(pciProblem).toBeNull();
    expect(devices.find(({ address }) => address === NVME)).toMatchObject({ driver: 'nvme', problem: null });
    for (const reason of ['holds the operating system', 'network interface eth0', 'watchdog']) {
      const address = devices.find(({ problem }) => problem?.includes(reason))?.address;
      expect(await readError(`host device create own --map h1=${address}`)).toContain(reason);
    }
  });

  it('records the slot and the serial number of a card without a driver', async () => {
    await cli(`host device create nic --map h1=${NIC}`);
    // QEMU derives the Device Serial Number of this model from the MAC address.
    expect(JSON.parse(await host.run(`cat ${RECORDS_FILE}`)).mappings).toMatchObject([
      { location: '\\_SB_.PCI0/12.0=0x10d3', serial: '525400ffff123499' },
    ]);
    await cli('host device delete nic --yes');
  });

  it('boots a guest from an NVMe drive, which the guest writes to', async () => {
    await cli(`host device create ssd --map h1=${NVME} --grant default --yes`);
    await cli('vm create pci --memory 32M --disk 16M --network none --device ssd,boot');
    await waitForBoots('pci', 1);
    await type('pci', 'CW', 'disk 1');
    await waitForDriver('vfio-pci');
    expect((await list()).devices.find(({ address }) => address === NVME)).toMatchObject({ vm: 'pci', device: 'ssd' });
    expect(await readError('vm create second --memory 32M --disk 16M --network none --device ssd')).toContain(
      'too few',
    );
  });

  it('returns the drive to the host after QEMU was killed while the agent was down', async () => {
    const { pid } = (await getVm('pci')).status;
    await host.run(`systemctl stop quorate-agent; systemctl restart quorate-host; kill -9 ${pid}`);
    await host.run('systemctl start quorate-agent');
    await waitForDriver('nvme');
    await getHosts().waitFor(async () => (await getVm('pci')).status.state === 'crashed', 'the crash to be reported');
  });

  it('does not start the VM while the host uses the drive', async () => {
    await host.run(
      'modprobe loop; udevadm settle; until [ -b /dev/nvme0n1 ]; do sleep 1; done; losetup /dev/loop0 /dev/nvme0n1',
    );
    expect(await readError('vm start pci')).toContain('/dev/loop0');
    await host.run('losetup --detach /dev/loop0');
    await waitForBoots('pci', 2);
    await type('pci', 'D', 'disk 1');
    await cli('vm stop --force pci');
    await waitForDriver('nvme');
  });

  it('does not erase the drive of the stopped VM', async () => {
    await host.run('until [ -b /dev/nvme0n1 ]; do sleep 1; done; udevadm settle');
    const { disks } = ListHostDisksOutputSchema.parse(await queryHost('hostDisks.list'));
    const drive = disks.find((disk) => disk.path === '/dev/nvme0n1');
    expect(drive).toMatchObject({ use: { kind: 'reserved' }, fingerprint: null });
    const selection = `--disk ${drive?.id}@${'0'.repeat(32)} --yes`;
    expect(await readError(`host disk create-pool h1 one ${selection}`)).toContain('is reserved for VM pci');
    expect(await host.run(`cat ${RECORDS_FILE}`)).toMatch(/ guest"/);
  });

  it('stops an idle RAID array on the drive when the VM starts', async () => {
    // This format keeps the superblock at the end of the drive, so the guest's first sectors do not change.
    await host.run(
      'mdadm --create /dev/md9 --run --force --assume-clean -e 1.0 -l 1 -n 1 /dev/nvme0n1; udevadm settle',
    );
    expect(await host.run('cat /proc/mdstat')).toContain('nvme0n1');
    await cli('vm start pci');
    await waitForBoots('pci', 3);
    expect(await host.run('cat /proc/mdstat')).not.toContain('md9');
    await cli('vm stop --force pci');
    await waitForDriver('nvme');
  });

  it('boots a guest from a USB disk, and again after the disk was moved to another port', async () => {
    await cli(`host device create stick --map h1=${USB_ID} --grant default --yes`);
    await cli('vm create usb --memory 32M --disk 16M --network none --device stick,boot');
    await waitForBoots('usb', 1);
    await type('usb', 'CW', 'disk 1');
    const { pid } = (await getVm('usb')).status;
    const waitForDetail = (isSet: boolean) =>
      getHosts().waitFor(async () => ((await getVm('usb')).status.detail !== null) === isSet, 'the status of the VM');

    await changeHardware('device_del', { id: USB_DISK.id });
    await waitForDetail(true);
    await waitForMissingCheck(true);
    await changeHardware('device_add', { ...USB_DISK, port: '2' });
    await waitForDetail(false);
    // The firmware looks for USB disks only during a boot.
    await cli('vm reboot --force usb');
    await waitForBoots('usb', 2);
    await type('usb', 'D', 'disk 1');
    expect((await getVm('usb')).status.pid).toBe(pid);
    await waitForMissingCheck(false);
  });

  it('returns the USB disk to the host after QEMU was killed', async () => {
    await host.run(`kill -9 ${(await getVm('usb')).status.pid}`);
    await getHosts().waitFor(async () => {
      const stick = (await list()).devices.find(({ id }) => id === USB_ID);
      return stick?.vm === null && stick.driver === 'usb-storage';
    }, "the host's driver");
    expect(await host.run('find /dev/bus/usb -type c ! -user root')).toBe('');
  });

  it('does not start a VM with an identical disk that has taken the port of its own disk', async () => {
    await cli('vm delete usb --yes');
    await cli('host device delete stick --yes');
    const listPorts = async () =>
      (await list()).devices.filter(({ id }) => id === USB_ID).map(({ address }) => address);
    const countDisks = async () => Number(await host.run('lsblk -dno TRAN | grep -c usb || true'));
    const replug = async (plugged: readonly string[], drives: readonly string[]) => {
      for (const id of plugged) await changeHardware('device_del', { id });
      await getHosts().waitFor(async () => (await listPorts()).length === 0, 'the USB disks to disappear');
      for (const [index, id] of drives.entries())
        await changeHardware('device_add', { ...USB_DISK, id, drive: id, serial: id, port: `${index + 1}` });
      await getHosts().waitFor(async () => (await countDisks()) === 2, 'both USB disks');
    };
    await replug(['stick'], ['stick', 'twin']);
    const [first, second] = await listPorts();
    await cli(`host device create stick --map h1=${first} --grant default --yes`);
    await cli('vm create usb --memory 32M --disk 16M --network none --device stick,boot --no-start');
    await replug(['stick', 'twin'], ['twin', 'stick']);
    await waitForMissingCheck(true);
    expect(await readError('vm start usb')).toContain(`its disks are now at ${second}`);
    const { disks } = ListHostDisksOutputSchema.parse(await queryHost('hostDisks.list'));
    expect(disks.find(({ id }) => id.includes('stick'))?.use).toMatchObject({ kind: 'reserved' });

    await cli('vm stop --force usb');
    await cli('vm set usb --device none');
    await cli(`host device set stick --map h1=${second}`);
    await cli('vm set usb --device stick,boot');
    await cli('vm start usb');
    await waitForBoots('usb', 1);
    await type('usb', 'D', 'disk 1');
    await waitForMissingCheck(false);
  });
});
