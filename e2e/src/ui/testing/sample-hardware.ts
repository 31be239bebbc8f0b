/** Gives two sample VMs of the fake replica several disks and NICs. */
import type { Vm } from '@quorate/core/api/vms';
import type { FakeReplicaOptions } from '@quorate/daemon/fake-replica';

type VmService = Parameters<NonNullable<FakeReplicaOptions['services']>>[0]['vms'];

const buildDisk = (vmName: string, slot: number): Vm['status']['disks'][number] => ({
  slot,
  pool: 'local',
  volume: `${vmName}-00000000-disk${slot}.qcow2`,
  serial: `quorate-disk${slot}`,
  bus: 'virtio',
  isPending: false,
  sizeBytes: (slot + 1) * 10 * 2 ** 30,
  image: slot === 0 ? 'debian-13' : null,
});

const addHardware = (vm: Vm): Vm => {
  const { name } = vm.metadata;
  if (name !== 'db1' && name !== 'old') return vm;
  const nic = { model: 'virtio', address: null, forwards: [] } satisfies Partial<Vm['status']['nics'][number]>;
  const guestAddresses = ['192.0.2.17', '2001:db8:1234:5678:5054:ff:fe00:102'];
  const status: Vm['status'] = {
    ...vm.status,
    hasGuestAgent: vm.status.state === 'running',
    // Slot 1 is unused, so the slot of the second attached disk differs from its index.
    disks: [buildDisk(name, 0), { ...buildDisk(name, 2), limits: { bytesPerSecond: 50 * 2 ** 20, iops: 500 } }],
    unusedDisks: [buildDisk(name, 1)],
    nics: [
      {
        ...nic,
        slot: 0,
        guestAddresses: [],
        network: 'default',
        mac: '52:54:00:00:01:01',
        address: '10.0.2.16',
        ipv6Address: 'fd12:3456:789a:1:5054:ff:fe00:101',
        dnsName: `${name}.default.internal`,
      },
      { ...nic, slot: 1, network: 'office', mac: '52:54:00:00:01:02', vlan: 20, rateLimitMbps: 100, guestAddresses },
    ],
  };
  return { ...vm, spec: { ...vm.spec, hardwareVersion: 2, firmware: 'uefi', cpuModel: 'x86-64-v3' }, status };
};

/**
 * Wraps the fake VM service. The running VM `db1` and the stopped VM `old` always have disks 0 and 2, an unused disk 1,
 * a NIC on an overlay network and a NIC on a bridge.
 */
export const withSampleHardware = (vms: VmService): VmService => ({
  ...vms,
  get: (...args) => vms.get(...args).then(addHardware),
  list: (...args) => vms.list(...args).then((all) => ({ ...all, items: all.items.map(addHardware) })),
  watch: async function* (...args) {
    for await (const message of vms.watch(...args)) yield { ...message, changed: message.changed.map(addHardware) };
  },
});
