import { describe, expect, it } from 'vitest';
import { GIB, MIB } from '../units';
import { parseOvf } from './ovf';
import { buildItem, buildOvf } from './testing/ovf-fixtures';

const VIRTUALBOX = `<Envelope ovf:version="2.0">
<References><File ovf:href="win-disk001.vmdk" ovf:id="file1"/></References>
<DiskSection><Disk ovf:capacity="8589934592" ovf:diskId="vmdisk1" ovf:fileRef="file1"/></DiskSection>
<VirtualSystem ovf:id="Office PC">
  <OperatingSystemSection ovf:id="102"><vbox:OSType>Windows11_64</vbox:OSType></OperatingSystemSection>
  <VirtualHardwareSection>
    ${buildItem({ InstanceID: 1, ResourceType: 3, VirtualQuantity: 2 })}
    ${buildItem({ AllocationUnits: 'MegaBytes', InstanceID: 2, ResourceType: 4, VirtualQuantity: 4096 })}
    ${buildItem({ Description: 'Sound Card', InstanceID: 3, ResourceSubType: 'ensoniq1371', ResourceType: 35 })}
    <StorageItem>
      <sasd:HostResource>/disk/vmdisk1</sasd:HostResource><sasd:ResourceType>17</sasd:ResourceType>
    </StorageItem>
    <EthernetPortItem>
      <epasd:Connection>NAT</epasd:Connection><epasd:ResourceType>10</epasd:ResourceType>
    </EthernetPortItem>
  </VirtualHardwareSection>
  <vbox:Machine><Hardware>
    <Firmware type="EFI"/><TrustedPlatformModule type="v2_0"/>
    <Network>
      <Adapter slot="0" enabled="false" MACAddress="080027000001"/>
      <Adapter slot="1" enabled="true" MACAddress="080027ABCDEF"><NAT><Forwarding hostport="22"/></NAT></Adapter>
    </Network>
  </Hardware></vbox:Machine>
</VirtualSystem></Envelope>`;

const BEFORE_OVF_1 = `<ovf:Envelope ovf:version="0.9">
<ovf:References><ovf:File ovf:href="old.vmdk" ovf:id="f"/></ovf:References>
<ovf:Section xsi:type="ovf:DiskSection_Type"><ovf:Disk ovf:capacity="512" ovf:diskId="d" ovf:fileRef="f"/></ovf:Section>
<ovf:Content ovf:id="old" xsi:type="ovf:VirtualSystem_Type">
  <ovf:Section ovf:id="69" xsi:type="ovf:OperatingSystemSection_Type"/>
  <ovf:Section xsi:type="ovf:VirtualHardwareSection_Type">
    ${buildItem({ InstanceId: 7, ResourceType: 17, HostResource: 'ovf://disk/d' })}
  </ovf:Section>
</ovf:Content></ovf:Envelope>`;

describe('parseOvf', () => {
  it('reads an export of VMware', () => {
    const disks = [{ file: 'a.vmdk', capacityBytes: GIB }, { capacityBytes: 2 * GIB }];
    const nics = [{ network: 'VM Network', mac: '00:50:56:AA:00:01' }, { network: 'DMZ' }];
    const vm = parseOvf(
      buildOvf({ cpus: 4, memoryMib: 512, firmware: 'uefi', secureBoot: true, tpm: true, disks, nics }),
    );
    expect(vm).toMatchObject({ cpus: 4, memoryBytes: 512 * MIB, firmware: 'uefi', secureBoot: true, tpm: true });
    expect(vm).toMatchObject({ name: 'appliance', isWindows: false, arch: 'x86_64' });
    expect(vm.disks).toMatchObject([
      { part: 'a.vmdk', capacityBytes: GIB, bus: 'scsi' },
      { part: null, capacityBytes: 2 * GIB },
    ]);
    expect(vm.nics.map(({ mac }) => mac)).toEqual(['00:50:56:aa:00:01', null]);
    expect(vm.nics[0]?.model).toBe('vmxnet3');
    expect(vm.omitted).toEqual([]);
  });

  it('reads an export of VirtualBox in OVF 2.0', () => {
    const vm = parseOvf(VIRTUALBOX);
    expect(vm).toMatchObject({ cpus: 2, memoryBytes: 4 * GIB, isWindows: true, firmware: 'uefi', tpm: true });
    expect(vm.disks).toMatchObject([{ part: 'win-disk001.vmdk', capacityBytes: 8 * GIB }]);
    expect(vm.nics).toMatchObject([{ network: 'NAT', mac: '08:00:27:ab:cd:ef' }]);
    expect(vm.omitted).toEqual(['Item (Sound Card, ensoniq1371)', 'Network: Adapter NAT']);
  });

  it('reads the format from before OVF 1.0, and reports the defaults that it uses', () => {
    const vm = parseOvf(BEFORE_OVF_1);
    expect(vm).toMatchObject({ name: 'old', isWindows: true, cpus: 1, memoryBytes: GIB, firmware: 'bios' });
    expect(vm.disks).toMatchObject([{ part: 'old.vmdk', capacityBytes: 512 }]);
    expect(vm.notes.join(' ')).toMatch(/number of CPUs.*memory size/);
  });

  it.each([
    ['byte * 2 ^ 20', 64 * MIB],
    ['byte*2^30', 64 * GIB],
    ['GigaBytes', 64 * GIB],
    ['GB', 64 * GIB],
    ['', 64 * MIB],
  ])('understands the memory unit "%s"', (unit, bytes) => {
    expect(parseOvf(buildOvf().replace('byte * 2^20', unit)).memoryBytes).toBe(bytes);
  });

  it('does not take Darwin for Windows, and ignores Secure Boot without UEFI', () => {
    const vm = parseOvf(buildOvf({ osType: 'darwin19_64Guest', secureBoot: true }));
    expect(vm).toMatchObject({ isWindows: false, secureBoot: false });
  });

  it('uses one deployment option, and ignores minimums and maximums', () => {
    const hardware = [
      buildItem({ InstanceID: 1, ResourceType: 3, VirtualQuantity: 99 }, 'ovf:bound="max"'),
      buildItem({ InstanceID: 2, ResourceType: 4, VirtualQuantity: 256 }, 'ovf:configuration="medium large"'),
      buildItem({ InstanceID: 9, ResourceType: 10, Connection: 'Extra' }, 'ovf:configuration="large"'),
    ].join('');
    const options = `<DeploymentOptionSection><Configuration ovf:id="small"/><Configuration ovf:id="large"/>
      <Configuration ovf:id="medium" ovf:default="true"/></DeploymentOptionSection>`;
    const text = buildOvf({ hardware }).replace('<VirtualSystem', `${options}<VirtualSystem`);
    const summarize = (option?: string) => {
      const { cpus, memoryBytes, nics } = parseOvf(text, { configuration: option });
      return [cpus, memoryBytes / MIB, nics.length];
    };
    expect([summarize(), summarize('small'), summarize('large')]).toEqual([
      [1, 256, 1],
      [1, 64, 1],
      [1, 256, 2],
    ]);
    expect(() => parseOvf(text, { configuration: 'huge' })).toThrow('no deployment option named huge');
  });

  it('orders the disks of a controller by their address', () => {
    const disks = ['data.vmdk', 'boot.vmdk'].map((file) => ({ file, capacityBytes: MIB }));
    const text = buildOvf({ disks }).replace('AddressOnParent>0<', 'AddressOnParent>5<');
    expect(parseOvf(text).disks.map(({ part }) => part)).toEqual(['boot.vmdk', 'data.vmdk']);
  });

  it('takes the capacity of a disk from a property', () => {
    const text = buildOvf({ disks: [{ capacityBytes: 7 }] })
      .replace('capacity="7"', `capacity="$\{size}" ovf:capacityAllocationUnits="byte * 2^30"`)
      .replace('</VirtualSystem>', '<ProductSection><Property ovf:key="size" ovf:value="3"/></ProductSection>$&');
    expect(parseOvf(text).disks).toMatchObject([{ part: null, capacityBytes: 3 * GIB }]);
    expect(parseOvf(text).omitted).toEqual(['Property (size)']);
  });

  it('reads the boot order of VMware, which can name the second disk', () => {
    const disks = ['data.vmdk', 'boot.vmdk'].map((file) => ({ file, capacityBytes: MIB }));
    const order = `<vmw:BootOrderSection vmw:instanceId="101" vmw:type="disk"><Info>Boot</Info></vmw:BootOrderSection>
      <vmw:BootOrderSection vmw:type="floppy"/><vmw:BootOrderSection vmw:instanceId="200" vmw:type="net"/>`;
    const vm = parseOvf(buildOvf({ disks }).replace('</VirtualSystem>', `${order}$&`));
    expect([...vm.disks, ...vm.nics].map(({ bootPosition }) => bootPosition)).toEqual([null, 0, 1]);
    expect(vm.omitted).toEqual(['vmw:BootOrderSection (floppy)']);
  });

  it.each([
    ['vmx-11', '42010203-0405-0607-0809-0a0b0c0d0e0f'],
    ['vmx-19', '03020142-0504-0706-0809-0a0b0c0d0e0f'],
  ])('reads the UUID that a guest of %s sees', (version, uuid) => {
    const hardware = `<System><vssd:VirtualSystemType>${version}</vssd:VirtualSystemType></System>
      <vmw:ExtraConfig vmw:key="uuid.bios" vmw:value="42 01 02 03 04 05 06 07-08 09 0a 0b 0c 0d 0e 0f"/>`;
    expect(parseOvf(buildOvf({ hardware })).smbiosUuid).toBe(uuid);
  });

  it("orders VMware's NICs as the guest finds them, or calls the order a guess", () => {
    const slots = [192, 224, 256, 1_184];
    const text = buildOvf({ nics: slots.map((slot) => ({ network: String(slot) })) });
    expect(parseOvf(text).notes.join()).toContain('order of the NICs is a guess');
    const setting = '$&<vmw:Config vmw:key="slotInfo.pciSlotNumber" vmw:value="$1"/>';
    const { nics } = parseOvf(text.replace(/>(\d+)<\/rasd:Connection>/g, setting));
    expect(nics.map(({ network }) => network)).toEqual(['1184', '192', '224', '256']);
  });

  it('reads the clock and the cable of VirtualBox, and the start order', () => {
    expect(parseOvf(VIRTUALBOX).settings).toEqual({ clock: 'local' });
    const text = VIRTUALBOX.replace('<Network>', '<RTC localOrUTC="UTC"/>$&')
      .replace('slot="1"', '$& cable="false"')
      .replace(
        '</Envelope>',
        '<StartupSection><Item ovf:id="Office PC" ovf:order="2" ovf:startDelay="45"/></StartupSection>$&',
      );
    expect(parseOvf(text)).toMatchObject({
      settings: { clock: 'utc', startOrder: 2, startDelay: 45 },
      nics: [{ isConnected: false }],
    });
  });

  it.each([
    ['winNetStandardGuest', true, false],
    ['WindowsXP_64', true, false],
    ['windows9_64Guest', false, false],
    ['otherGuest64', false, true],
  ])('knows what the type %s says about the guest', (osType, lacksAhciDriver, isOsGuessed) => {
    expect(parseOvf(buildOvf({ osType }))).toMatchObject({ lacksAhciDriver, isOsGuessed });
  });

  it('reads one VM of several', () => {
    const other = /<VirtualSystem .*<\/VirtualSystem>/s.exec(buildOvf({ name: 'db', cpus: 3 }))?.[0];
    const text = buildOvf().replace(
      /<VirtualSystem .*<\/VirtualSystem>/s,
      `<VirtualSystemCollection>$&${other}</VirtualSystemCollection>`,
    );
    expect(parseOvf(text, { sourceVm: 'db' })).toMatchObject({
      name: 'db',
      cpus: 3,
      omitted: ['VirtualSystem (appliance)'],
    });
    expect(() => parseOvf(text, { sourceVm: 'web' })).toThrow('no VM named web');
  });

  it('lists unknown elements and the keys of properties, but never their values', () => {
    const hardware = '<vmw:ExtraConfig vmw:key="RemoteDisplay.vnc.password" vmw:value="hunter2"/>';
    const sections = `<ProductSection><Property ovf:key="root" ovf:password="true" ovf:value="hunter2"/></ProductSection>
      <x:FutureSection>hunter2</x:FutureSection>`;
    const text = buildOvf({ hardware })
      .replace('</VirtualSystem>', `${sections}$&`)
      .replace('<rasd:VirtualQuantity>64', '<rasd:Reservation>64</rasd:Reservation>$&');
    const vm = parseOvf(text);
    expect(vm.omitted).toEqual([
      'Item: rasd:Reservation',
      'Property (root)',
      'x:FutureSection',
      'vmw:ExtraConfig (RemoteDisplay.vnc.password)',
    ]);
    expect(JSON.stringify(vm)).not.toContain('hunter2');
  });

  it.each([
    ['a URL', 'disk0.vmdk', 'https://user:secret@example.net/d.vmdk', 'by URL (https://example.net/d.vmdk)'],
    ['a path', 'disk0.vmdk', '../other.vmdk', 'outside its directory'],
    ['chunks', 'ovf:id="file0"', '$& ovf:chunkSize="100"', 'split into chunks'],
    ['a second VM', '</Envelope>', '<VirtualSystem ovf:id="db"/>$&', '2 VMs (appliance, db)'],
    ['a DTD', '<Envelope', '<!DOCTYPE Envelope [<!ENTITY name "value">]>$&', 'document type declaration'],
    ['an entity', 'VM Network', '&name;', 'not valid XML'],
    ['deep nesting', '</Envelope>', `${'<a>'.repeat(40)}${'</a>'.repeat(40)}$&`, 'nested'],
    ['a missing end', '</Envelope>', '', 'not valid XML'],
    ['an undefined disk', 'ovf:/disk/disk0', 'ovf:/disk/other', 'does not define the disk'],
    ['an invalid quantity', 'Quantity>64<', 'Quantity>many<', 'invalid memory size'],
  ])('rejects a descriptor with %s', (...[, search, replacement, message]) => {
    expect(() => parseOvf(buildOvf().replace(search, replacement))).toThrow(
      expect.objectContaining({ code: 'OVA_INVALID', message: expect.stringContaining(message) }),
    );
  });
});
