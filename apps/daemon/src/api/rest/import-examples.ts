import type { ExportedHardware } from '@quorate/core/api/vm-import';

const HARDWARE: ExportedHardware = {
  ...{ format: 'libvirt', name: 'erp', description: '', labels: {}, cpus: 1, memoryBytes: 2 ** 28, isWindows: false },
  ...{ arch: 'x86_64', chipset: 'q35', firmware: 'bios', secureBoot: false, tpm: false, smbiosUuid: null },
  disks: [{ name: 'vda', part: 'vda', capacityBytes: 2 ** 30, bus: 'virtio', serial: null, bootPosition: 1 }],
  nics: [{ network: 'br0', vlan: null, mac: null, model: 'virtio', isConnected: true, bootPosition: null }],
  ...{ settings: {}, cdromBootPosition: null, firmwareParts: { firmwareVars: null, tpmState: null } },
  ...{ omitted: [], notes: [] },
};
const IMPORT_BODY = JSON.stringify({
  name: 'erp',
  network: 'office',
  hardware: HARDWARE,
  parts: [{ id: 'vda', format: 'raw', sizeBytes: 2 ** 30 }],
});

/** The example request bodies of the routes for VM imports, for the API reference. */
export const IMPORT_EXAMPLES = {
  'vms.import': IMPORT_BODY,
  'vms.planImport': IMPORT_BODY,
  'vms.decompressImport': '{"content":"H4sIAAAAAAACAwvzdWQAALXvAl4EAAAA"}',
};
