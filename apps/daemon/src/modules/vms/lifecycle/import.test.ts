import type { ImportPart } from '@quorate/core/vms/vm-import-calls';
import { expect, it } from 'vitest';
import { estimateImportSpace } from './import';

const NAS = { name: 'nas', type: 'dir' } as const;
const CEPH = { name: 'ceph', type: 'rbd' } as const;
const toPart = (format: ImportPart['format'], storedBytes: number) => ({
  id: 'a',
  format,
  sizeBytes: 999,
  storedBytes,
});

it.each(['raw', 'vma'] as const)('needs no temporary space for the format %s', (format) => {
  expect(estimateImportSpace([toPart(format, 10)], NAS)).toEqual([{ name: 'nas', bytes: 10 }]);
  expect(estimateImportSpace([toPart(format, 10)], CEPH)).toEqual([{ name: 'ceph', bytes: 10 }]);
});

it('counts an image and its conversion, together with the disks that were received before', () => {
  const large = toPart('qcow2', 100);
  const small = toPart(null, 10);
  expect(estimateImportSpace([large, small], NAS)).toEqual([{ name: 'nas', bytes: 200 }]);
  expect(estimateImportSpace([small, large], NAS)).toEqual([{ name: 'nas', bytes: 210 }]);
});

it("converts the images for a Ceph pool in the node's local pool", () => {
  expect(estimateImportSpace([toPart('raw', 500), toPart('vmdk', 100), toPart(null, 10)], CEPH)).toEqual([
    { name: 'ceph', bytes: 610 },
    { name: 'local', bytes: 200 },
  ]);
});
