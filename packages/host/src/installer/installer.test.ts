import { AppError } from '@quorate/core/errors/app-error';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { describe, expect, it } from 'vitest';
import { renderHostFiles } from './configure';
import { getPartitionPath, planPartitions, type TargetDisk } from './disks';
import { askForInstallation } from './questions';
import { type Hardware, planInstallation } from './settings';

const PASSWORD = 'a long test password';
const SSH_KEY = `ssh-ed25519 ${btoa(`\0\0\0\x0bssh-ed25519\0\0\0\x20${'k'.repeat(32)}`)} test`;

const toDisk = (letter: string, { size = 500e9, ...fields }: Partial<TargetDisk> & { size?: number } = {}) =>
  ({
    device: { kname: `/dev/sd${letter}`, id: `SERIAL-${letter}`, wwn: `0x5${letter}`, model: 'SSD', size },
    ...{ sectorBytes: 512, contents: [], confirmation: null, hasInstallation: false, problem: null, fingerprint: 'f' },
    ...fields,
  }) as TargetDisk;

const toNic = (number: number, state: HostLink['state']): HostLink => ({
  ...{ name: `eno${number}`, type: 'ethernet', macAddress: `52:54:00:00:00:0${number}`, state, speedMbps: null },
  ...{ driver: 'igb', mtu: 1500, maxMtu: 9000, master: null, addresses: [], dynamicAddresses: [], routes: [] },
  ...{ dns: [], searchDomains: [], ntp: [], networkFile: null, permanentMacAddress: `52:54:00:00:00:0${number}` },
});

const hardware: Hardware = {
  disks: [
    toDisk('a'),
    toDisk('b', { contents: ['xfs "\x1b[2Jdata"'], confirmation: 'SERIAL-b' }),
    toDisk('c', { contents: ['an installation'], confirmation: 'quorate-1234abcd', hasInstallation: true }),
    toDisk('d', { sectorBytes: 4096 }),
    toDisk('e', { problem: 'is the installation medium' }),
  ],
  links: [toNic(1, 'no-carrier'), toNic(2, 'up')],
  serialConsole: 'ttyS1',
};
const network = { interfaces: ['eno1'], address: '192.0.2.11/24', gateway: '192.0.2.1', dns: ['192.0.2.53'] };
const settings = { disks: ['SERIAL-a'], hostname: 'host-1', network, root: { ssh_keys: [SSH_KEY] } };
const plan = (changes: object = {}) => planInstallation({ ...settings, ...changes }, hardware);

describe('the settings of an installation', () => {
  it.each([
    [{ disks: ['SERIAL-x'] }, 'no disk "SERIAL-x"; its disks are: SERIAL-a (/dev/sda)'],
    [{ disks: [1234] }, 'disks.0 must be text'],
    [{ disks: ['SERIAL-a', '/dev/sda'] }, 'two different disks'],
    [{ disks: ['SERIAL-a', '0x5d'] }, 'the same sector size'],
    [{ disks: ['/dev/sde'] }, 'is the installation medium'],
    [{ hostname: 'host.example.com' }, 'without a domain'],
    [{ hostname: 'localhost' }, 'must not be "localhost"'],
    [{ hostname: undefined }, 'hostname is missing'],
    [{ host_name: 'a' }, 'host_name'],
    [{ network: { ...network, interfaces: ['eth0'] } }, 'no NIC "eth0"; its NICs are: eno1 (52:54:00:00:00:01)'],
    [{ network: { ...network, interfaces: ['eno1', '52:54:00:00:00:01'] } }, 'listed twice'],
    [{ network: { ...network, address: '192.0.2.11' } }, 'with a prefix length'],
    [{ network: { ...network, address: '192.0.2.255/24' } }, 'is not a host address'],
    [{ network: { ...network, gateway: '2001:db8::1' } }, 'the same IP version'],
    [{ network: { ...network, mtu: 9216 } }, 'eno1 supports an MTU of at most 9000'],
    [{ network: { ...network, address: 'dhcp' } }, 'requires a static address'],
    [{ network: { ...network, bond_mode: '802.3ad' } }, 'at least two interfaces'],
    [{ network: { ...network, ntp: ['a b'] } }, 'must be a host name'],
    [{ root: {} }, 'must have a password'],
    [{ root: { password: 'short' } }, 'at least 12 characters'],
    [{ root: { password: `${PASSWORD}\nother:x` } }, 'control characters'],
    [{ root: { password_hash: '$6$truncated' } }, 'openssl passwd -6'],
    [{ root: { ssh_keys: [SSH_KEY.slice(0, 40)] } }, 'truncated'],
    [{ invitation: 'qri_abcdefghijklmnop' }, 'checksum does not match'],
  ])('rejects %j', (changes, message) => {
    expect(() => plan(changes)).toThrow(message);
  });

  it('erases data only if the disk is confirmed', () => {
    expect(() => plan({ disks: ['SERIAL-a', 'SERIAL-b'], erase: ['SERIAL-a'] })).toThrow(
      'SERIAL-b (/dev/sdb) contains',
    );
    expect(plan({ disks: ['SERIAL-a', 'SERIAL-b'], erase: ['SERIAL-b'] }).disks).toHaveLength(2);
  });

  it('does not let the answer file that installed a host erase it again', () => {
    expect(() => plan({ disks: ['SERIAL-c'], erase: ['SERIAL-c'] })).toThrow('contains an installation');
    expect(plan({ disks: ['SERIAL-c'], erase: ['quorate-1234abcd'] }).disks).toHaveLength(1);
  });
});

describe('the partitions', () => {
  it.each([
    [[32e9], [10, 10, 9]],
    [
      [480e9, 500e9],
      [32, 55, 359],
    ],
    [[8e12], [32, 256, 7161]],
  ])('divides disks of %j bytes into %j GiB for the system, etcd and VMs', (sizes, expected) => {
    const partitions = planPartitions(sizes.map((size) => toDisk('a', { size })));
    expect(partitions.slice(2).map(({ sizeMiB }) => Math.floor(sizeMiB / 1024))).toEqual(expected);
  });

  it('names the partitions of SCSI and NVMe disks', () => {
    expect(['/dev/sda', '/dev/nvme0n1'].map((disk) => getPartitionPath(disk, 3))).toEqual([
      '/dev/sda3',
      '/dev/nvme0n1p3',
    ]);
  });
});

describe("the host's files", () => {
  const render = (changes: object, kernelCommandLine = 'boot=live ---\n') =>
    renderHostFiles(plan(changes), [], { kernelCommandLine, isUefi: false });

  it('puts the bridge on a VLAN of a bond, with the MAC address of the first NIC', () => {
    const files = render({
      network: {
        interfaces: ['eno2', 'eno1'],
        bond_mode: '802.3ad',
        bond_lacp_rate: 'fast',
        vlan: 20,
        mtu: 9000,
        address: 'dhcp',
      },
    });
    const read = (name: string) => files[`/etc/systemd/network/05-quorate-${name}`]?.text;
    expect(read('eno1.network')).toContain('Bond=bond0');
    expect(read('eno1.network')).toMatch(/PermanentMACAddress=52:54:00:00:00:01.*MTUBytes=9000/s);
    expect(read('bond0.netdev')).toContain('LACPTransmitRate=fast');
    expect(read('bond0.netdev')).toContain('Mode=802.3ad');
    expect(read('bond0.network')).toContain('VLAN=vlan20');
    expect(read('vlan20.network')).toContain('Bridge=br0');
    expect(read('br0.network')).toMatch(/MACAddress=52:54:00:00:00:02.*DHCP=ipv4/s);
  });

  it('names the replica after the host, and makes it a node', () => {
    const { text, mode } = render({})['/etc/quorate/quorate.yaml'] ?? {};
    expect([text, mode]).toEqual([expect.stringContaining('name: "host-1"\nnode:\n  enabled: true'), 0o600]);
  });

  it('keeps the serial console and the plain kernel parameters after "---"', () => {
    const { text } =
      render({}, 'boot=live quiet --- nomodeset a=$(id) pci=noaer\n')['/etc/default/grub.d/quorate.cfg'] ?? {};
    expect(text).toContain(
      '"$GRUB_CMDLINE_LINUX systemd.ssh_auto=0 sysctl.kernel.panic=10 console=ttyS1,115200 console=tty0 nomodeset pci=noaer"',
    );
    expect(text).toContain('serial --unit=1');
    expect(render({ serial_console: 'none' })['/etc/default/grub.d/quorate.cfg']?.text).not.toMatch(/ttyS|serial/);
  });
});

describe('the questions', () => {
  /** Enters the lines in order, and then presses Ctrl-C. */
  const converse = async (entries: readonly string[]) => {
    const remaining = [...entries];
    let transcript = '';
    const result = await askForInstallation(
      {
        print: (text) => {
          transcript += `${text}\n`;
        },
        readLine: async (prompt, { isSecret }) => {
          const line = remaining.shift();
          if (line === undefined) throw new AppError('CANCELLED', { message: 'canceled' });
          transcript += `${prompt}${isSecret ? '' : line}\n`;
          return line;
        },
      },
      hardware,
    ).catch((error: AppError) => error.code);
    return { result, transcript, remaining };
  };

  it('asks again after each wrong entry, and shows no secret and no control sequence of a disk', async () => {
    const { result, transcript, remaining } = await converse([
      ...['', '9', '/dev/sde', '1 4', '1 2', 'Host 1', 'host-1', 'eth9', '1,2', 'lacp', '802.3ad', '5000', 'x', ''],
      ...['9216', '9000', '192.0.2.11', '192.0.2.11/24', '192.0.2.255', '198.51.100.1', 'dns', ''],
      ...['', '', 'short', PASSWORD, 'other', PASSWORD, PASSWORD, 'key', '', 'qri_x', ''],
      ...['yes', 'SERIAL-b', '', 'install'],
    ]);
    expect(remaining).toEqual([]);
    expect(result).toMatchObject({
      disks: hardware.disks.slice(0, 2),
      hostname: 'host-1',
      network: {
        interfaces: [{}, {}, { mode: '802.3ad' }, { addresses: ['192.0.2.11/24'], mtu: 9000, dns: ['198.51.100.1'] }],
      },
      root: { password: { text: PASSWORD, isHash: false }, sshKeys: [] },
      invitation: null,
    });
    expect(transcript.match(/^Error: /gm)).toHaveLength(20);
    expect(transcript).toContain('Warning: The gateway 198.51.100.1 is not in a subnet');
    expect(transcript).toMatch(/WILL BE ERASED.*\n.*sda.*\n.*is blank\n.*sdb.*\n.*contains xfs/);
    expect(transcript).toContain('bond0 (802.3ad), br0');
    expect(transcript).toContain('Warning: /dev/sdc has another installation');
    expect(transcript).not.toContain(PASSWORD);
    expect(transcript).not.toContain('\x1b');
  });

  it('suggests the connected NIC and DHCP, and returns nothing without the confirmation', async () => {
    const entries = ['1', 'host-1', '', '', '', '', '', SSH_KEY, ''];
    expect((await converse([...entries, 'y'])).result).toBe('CANCELLED');
    expect((await converse([...entries, 'install'])).result).toMatchObject({
      network: { interfaces: [{ name: 'eno2' }, { name: 'br0', dhcp: true }] },
    });
  });
});
